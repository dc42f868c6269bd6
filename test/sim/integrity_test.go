//go:build slow

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/observe/health"
	"ottla/internal/storage"
)

const integrityRecords = 12

func recordName(i int) string { return fmt.Sprintf("record-%02d", i) }

// writeHalfSegments writes the records [from, to) to topic r, two in each segment.
func (w *world) writeHalfSegments(topic uuid.UUID, from, to int) {
	for i := from; i < to; i++ {
		w.write("r", topic, recordName(i)+strings.Repeat("x", 800))
	}
}

// startWithSmallSegments returns a cluster whose topic r has integrityRecords, and has been
// scrubbed. The next scrub is in two days.
func startWithSmallSegments(t *testing.T, replicas int) (*world, uuid.UUID) {
	w := startWorld(t, 1, 1, replicas)
	topic := w.createReplicated("r", int16(replicas), min(replicas, 2), "internal.segment.bytes=2000", "retention.ms=-1")
	w.awaitInSync("r", replicas)
	w.writeHalfSegments(topic, 0, integrityRecords)
	time.Sleep(3 * time.Minute)
	return w, topic
}

// expectRecords checks that each broker serves the records below end, except those that are lost.
func (w *world) expectRecords(topic uuid.UUID, end int, lost ...int) {
	w.t.Helper()
	var want []string
	for i := range end {
		if !slices.Contains(lost, i) {
			want = append(want, recordName(i))
		}
	}
	for _, n := range w.brokers() {
		got := n.readAll(topic, int64(end))
		for i := range got {
			got[i] = strings.TrimRight(got[i], "x")
		}
		if !slices.Equal(got, want) {
			w.t.Errorf("node %d serves %q, want %q; its problems are %q", n.id, got, want, kinds(n.process.Problems()))
		}
	}
}

// corruptRecords returns the severity and the text of the node's problem with corrupt records.
func (n *node) corruptRecords() string {
	for _, p := range n.process.Problems() {
		if p.Kind == health.CorruptRecords {
			return fmt.Sprintf("%s: %s", p.Severity, p.Means)
		}
	}
	return ""
}

// TestCorruptionUnderRunningLeader: one byte changes on the leader's disk. A follower that was away
// needs that batch, and the third replica has it intact.
func TestCorruptionUnderRunningLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, topic := startWithSmallSegments(t, 3)
		defer w.stopAll()
		leader, follower := w.leaderAndFollower("r")
		follower.stop()
		w.writeHalfSegments(topic, integrityRecords, 2*integrityRecords)
		leader.corruptRecord(recordName(16))
		w.startThese(follower)
		time.Sleep(15 * time.Second)
		if isr := w.partitionOf("r").ISR; len(isr) < 3 || leader.corruptRecords() != "" {
			t.Errorf("the ISR is %v, and the leader reports %q", isr, leader.corruptRecords())
		}
		w.expectRecords(topic, 2*integrityRecords)
	})
}

// TestFollowerKeepsTheOnlyCopy: a follower has lost the segment of records 2 and 3, and the leader
// has a corrupt record that nothing has met yet. Only a record without an intact copy is lost.
func TestFollowerKeepsTheOnlyCopy(t *testing.T) {
	t.Parallel()
	for corrupt, lost := range map[int][]int{6: nil, 2: {2}, 3: {3}} {
		t.Run(recordName(corrupt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, topic := startWithSmallSegments(t, 2)
				defer w.stopAll()
				leader, follower := w.leaderAndFollower("r")
				follower.stop()
				leader.stop()
				leader.corruptRecord(recordName(corrupt))
				follower.loseSegment(1)
				w.startThese(leader)
				w.startThese(follower)
				time.Sleep(time.Minute)
				w.expectRecords(topic, integrityRecords, lost...)
				want := ""
				if lost != nil {
					want = fmt.Sprintf("critical: No replica and no object store has an intact copy of r-0 (offsets %d to %[1]d)", corrupt)
				}
				for _, n := range w.brokers() {
					if got := n.corruptRecords(); !strings.HasPrefix(got, want) || want == "" && got != "" {
						t.Errorf("node %d reports %q, want %q", n.id, got, want)
					}
				}
			})
		})
	}
}

// TestLossIsReportedUntilItEnds: a lone replica skips a corrupt record. Health says so, also after
// restarts, until an operator accepts the loss or the record's segment is deleted.
func TestLossIsReportedUntilItEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*world, *node){
		"accepted": func(w *world, n *node) {
			losses, err := storage.ListLosses(n.fs, "/data")
			if err != nil || len(losses) != 1 || losses[0].Accept(n.fs) != nil {
				w.t.Fatalf("the losses are %+v, %v", losses, err)
			}
		},
		"trimmed": func(_ *world, n *node) {
			req := kmsg.NewPtrDeleteRecordsRequest()
			req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "r", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 6}}}}
			req.TimeoutMillis = 10_000
			mustAsk[*kmsg.DeleteRecordsResponse](n, req)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, topic := startWithSmallSegments(t, 1)
				defer w.stopAll()
				n := w.brokers()[0]
				n.stop()
				n.corruptRecord(recordName(4))
				w.startThese(n)
				w.expectRecords(topic, integrityRecords, 4)
				for _, stop := range []func(){n.stop, n.kill, n.stop} {
					time.Sleep(time.Minute)
					if got := n.corruptRecords(); !strings.HasPrefix(got, "critical") || !strings.Contains(got, "r-0 (offsets 4 to 4)") {
						t.Fatalf("health reports %q", got)
					}
					stop()
					w.startThese(n)
				}
				time.Sleep(time.Minute)
				end(w, n)
				for range 2 {
					time.Sleep(time.Minute)
					if problems := kinds(n.process.Problems()); problems != "" {
						t.Errorf("health still reports %q", problems)
					}
					n.stop()
					w.startThese(n)
				}
			})
		})
	}
}

// TestRepairFromObjectStore: the only replica has a corrupt record whose segment is in the store.
func TestRepairFromObjectStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, memoryStore(), "rlmm.config.remote.log.metadata.topic.min.isr=1")
		topic := w.createReplicated("r", 1, 1, "internal.segment.bytes=2000", "retention.ms=-1", "remote.storage.enable=true")
		w.writeHalfSegments(topic, 0, integrityRecords)
		time.Sleep(3 * time.Minute)
		n := w.brokers()[0]
		n.stop()
		n.corruptRecord(recordName(4))
		w.startThese(n)
		w.expectRecords(topic, integrityRecords)
		if got := n.corruptRecords(); got != "" {
			t.Errorf("health reports %q", got)
		}
	})
}
