package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestRetention: snapshots, and the segments of the log that they cover, are kept as long as
// metadata.max.retention.bytes and .ms say, and the newest two in any case. A snapshot is taken
// each hour, five in all.
func TestRetention(t *testing.T) {
	const taken = 5
	for _, test := range []struct {
		name string
		log  LogOptions
		kept int
	}{
		{"without limits", LogOptions{MaxBytes: -1, MaxAge: -1}, taken},
		{"defaults", LogOptions{}, taken},
		{"by size", LogOptions{MaxBytes: 1, MaxAge: -1}, 2},
		{"by age", LogOptions{MaxBytes: -1, MaxAge: 150 * time.Minute}, 3},
		{"by either", LogOptions{MaxBytes: 1 << 20, MaxAge: 59 * time.Minute}, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 1)
				c.log = test.log
				c.log.SegmentBytes = 100 // a batch in each
				n := c.nodes[0]
				n.start()
				began := time.Now()
				for i := range taken {
					time.Sleep(time.Until(began.Add(time.Duration(i) * time.Hour)))
					c.propose(i)
					saveTopics(t, n, i+1)
				}
				check := func(when string) {
					t.Helper()
					snapshots, log := n.voter.log.view().snapshots, n.voter.log.log
					if len(snapshots) != test.kept {
						t.Fatalf("%s: the snapshots are %v, want %d of them", when, snapshots, test.kept)
					}
					start := snapshots[0].EndOffset
					if test.kept == taken {
						start = 0
					}
					entries, err := n.fs.ReadDir("/data/__cluster_metadata-0")
					if err != nil {
						t.Fatal(err)
					}
					files, first := 0, ""
					for _, e := range entries {
						if strings.HasSuffix(e.Name(), checkpointSuffix) {
							files++
						} else if first == "" && strings.HasSuffix(e.Name(), ".log") {
							first = e.Name()
						}
					}
					if want := fmt.Sprintf("%020d.log", start); log.StartOffset() != start || first != want {
						t.Errorf("%s: the log begins at %d in %s, want %d in %s", when, log.StartOffset(), first, start, want)
					}
					if files != test.kept {
						t.Errorf("%s: there are %d snapshots on the disk, want %d", when, files, test.kept)
					}
					if got := topics(t, n.voter); !slices.Equal(got, topicNames(taken)) {
						t.Errorf("%s: topics %v", when, got)
					}
				}
				check("at the end")
				n.stop()
				n.start()
				defer n.stop()
				c.leader(-1)
				check("after a restart")
			})
		})
	}
}

// TestQuarantineAge: a start removes the quarantined files of both logs that are too old, and so
// does a snapshot.
func TestQuarantineAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.log.QuarantineAge = time.Hour
		n := c.nodes[0]
		n.start()
		c.propose(0)
		n.stop()
		wantKept := map[string]bool{}
		for _, dir := range []string{"/data/__cluster_metadata-0", "/data/__cluster_metadata-0/" + raftDir} {
			for age, kept := range map[time.Duration]bool{59 * time.Minute: true, 61 * time.Minute: false} {
				path := fmt.Sprintf("%s/%020d.log.0.%d.quarantine", dir, 0, time.Now().Add(-age).UnixMilli())
				f, err := n.fs.Create(path)
				if err != nil {
					t.Fatal(err)
				}
				if err := f.Close(); err != nil {
					t.Fatal(err)
				}
				wantKept[path] = kept
			}
		}
		n.start()
		defer n.stop()
		c.leader(-1)
		for path, want := range wantKept {
			if _, err := n.fs.Stat(path); (err == nil) != want {
				t.Errorf("%s: kept is %v, want %v", path, err == nil, want)
			}
		}
		time.Sleep(2 * time.Minute)
		c.propose(1)
		saveTopics(t, n, 2)
		for path := range wantKept {
			if _, err := n.fs.Stat(path); err == nil {
				t.Errorf("%s is kept after a snapshot", path)
			}
		}
	})
}

// TestLeaderOutlivesItsRecord: a follower starts with a log that begins behind the record that
// names the leader. It still learns who leads, so that its broker can register. The follower has
// deleted the record, or it got a snapshot in its place.
func TestLeaderOutlivesItsRecord(t *testing.T) {
	for name, fetched := range map[string]bool{"deleted": false, "fetched": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1)
				c.log = LogOptions{SegmentBytes: 100, MaxBytes: 1, MaxAge: -1}
				if fetched { // as after a migration: one inherits, and the others get its snapshot
					for _, n := range c.nodes {
						(&kraftLog{epoch: 1, entries: []kraftEntry{{1, -1}}}).write(t, n.fs, c.set)
					}
				}
				c.startAll()
				defer c.stopAll()
				leader := c.awaitAllVote()
				_, epoch := leader.voter.Leader()
				n := c.nodes[(leader.id+1)%3]
				for i := range 3 {
					c.propose(i)
					c.converge()
					if !fetched {
						saveTopics(t, n, i+1)
					}
				}
				n.stop()
				n.start()
				if n.voter.log.log.StartOffset() == 0 {
					t.Fatal("the log still has its beginning")
				}
				time.Sleep(time.Second)
				if id, e := n.voter.Leader(); id != leader.id || e != epoch {
					t.Errorf("it takes node %d for the leader, in epoch %d; want %d in %d", id, e, leader.id, epoch)
				}
				if at, _ := n.voter.LeaderEndpoint(); at != leader.endpoints()[0] {
					t.Errorf("it looks for the leader at %v, want %v", at, leader.endpoints()[0])
				}
			})
		})
	}
}
