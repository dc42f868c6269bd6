package quorum

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestLostEntriesAfterTheMark: a voter has crashed, so its state file knows few of the entries that
// it has confirmed. It does not start without one of those, also not at a second attempt.
func TestLostEntriesAfterTheMark(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, n *node, segments []string){
		"a corrupt entry":    func(t *testing.T, n *node, segments []string) { corruptTopicIn(t, n, segments, 4) },
		"the first segment":  func(t *testing.T, n *node, segments []string) { remove(t, n.fs, segments[0]) },
		"the second segment": func(t *testing.T, n *node, segments []string) { truncate(t, n.fs, segments[1], 0) },
		// For these two only the metadata log is the proof.
		"the last entry":   func(t *testing.T, n *node, segments []string) { corruptTopicIn(t, n, segments, 19) },
		"the last segment": func(t *testing.T, n *node, segments []string) { remove(t, n.fs, segments[len(segments)-1]) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1)
				c.log = LogOptions{SegmentBytes: 1200}
				c.startAll()
				n := c.nodes[0]
				for i := range 20 {
					if c.propose(i); i == 2 {
						c.converge()
						n.stop() // which moves the mark
						n.start()
					}
				}
				time.Sleep(time.Second)
				crashed := n.fs.Crash(1, nil)
				c.stopAll()
				n.fs = crashed
				damage(t, n, filesOf(n, metadataDir+"/"+raftDir, ".log"))
				for range 2 {
					err := n.open()
					if err == nil {
						n.stop()
					}
					if !errors.Is(err, errLostEntries) {
						t.Errorf("opened with %v, want an error for lost entries", err)
					}
				}
			})
		})
	}
}
