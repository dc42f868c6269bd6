//go:build slow

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/observe/health"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

// loseSegment removes the files of the segment with an index in partition 0 of topic r.
func (n *node) loseSegment(index int) {
	const dir = "/data/r-0"
	entries, err := n.fs.ReadDir(dir)
	var bases []int64
	for _, e := range entries {
		if base, suffix, _ := segment.ParseName(e.Name()); suffix == segment.LogSuffix {
			bases = append(bases, base)
		}
	}
	if err := errors.Join(err, segment.Files{FS: n.fs, Dir: dir, Base: bases[index]}.Remove(), n.fs.SyncDir(dir)); err != nil {
		n.w.t.Fatal(err)
	}
}

// startReplicasWithSegments starts brokers that all have topic r, with several segments.
func startReplicasWithSegments(t *testing.T, brokers, minISR int) (w *world, values []string) {
	w = startRemoteWorld(t, brokers, nil, "remote.log.storage.system.enable=false")
	w.createReplicated("r", int16(brokers), minISR, "internal.segment.bytes=2000")
	values = valuesOf("v", 30)
	w.writeValues(values)
	w.awaitInSync("r", brokers)
	time.Sleep(2 * time.Second)
	return w, values
}

// TestLostSegmentIsRepaired: all brokers stop cleanly, and the last one, which would lead next,
// loses a segment. With min.insync.replicas=1 it is the only candidate. Consumers skip no record,
// and the replica gets all of them back.
func TestLostSegmentIsRepaired(t *testing.T) {
	t.Parallel()
	for _, minISR := range []int{1, 2} {
		for _, index := range []int{0, 2} {
			t.Run(fmt.Sprintf("minISR=%d,segment=%d", minISR, index), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, values := startReplicasWithSegments(t, 3, minISR)
					for _, n := range w.brokers() {
						n.stop()
					}
					damaged, others := w.brokers()[2], w.brokers()[:2]
					damaged.loseSegment(index)
					w.startThese(damaged)
					time.Sleep(5 * time.Second)
					if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
						t.Errorf("while the intact replicas are down, the leader is %d (%v)", p.Leader, err)
					}
					w.startThese(others...)
					for _, when := range []string{"with all brokers", "as the last broker"} {
						if got := w.committedUpTo(values[len(values)-1]); !slices.Equal(got, values) {
							t.Fatalf("%s: read %d of %d records", when, len(got), len(values))
						}
						if others[0].process != nil {
							w.awaitInSync("r", 3)
						}
						for _, n := range others {
							n.stop()
						}
					}
				})
			})
		}
	}
}

// TestSegmentThatAllReplicasHaveLost: the loss is reported, and the other records are served.
func TestSegmentThatAllReplicasHaveLost(t *testing.T) {
	t.Parallel()
	for _, brokers := range []int{1, 2} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, values := startReplicasWithSegments(t, brokers, 1)
				for _, n := range w.brokers() {
					n.stop()
					n.loseSegment(0)
				}
				w.startThese(w.brokers()...)
				time.Sleep(2 * time.Minute)
				w.awaitInSync("r", brokers)
				got := w.committedUpTo(values[len(values)-1])
				if lost := len(values) - len(got); lost < 1 || lost > 10 || !slices.Equal(got, values[lost:]) {
					t.Errorf("read %d of %d records", len(got), len(values))
				}
				leader := w.nodes[w.partitionOf("r").Leader-1]
				if problems := kinds(leader.process.Problems()); !strings.Contains(problems, string(health.IncompleteLeader)) {
					t.Errorf("the leader's problems are %q", problems)
				}
			})
		})
	}
}

// TestGapAwaitsAbsentReplica: a replica with a gap is elected, and the intact one stays away for
// long. A third replica that has lost its disk must not copy the gap meanwhile.
func TestGapAwaitsAbsentReplica(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, values := startReplicasWithSegments(t, 3, 1)
		for _, n := range w.brokers() {
			n.stop()
		}
		intact, emptied, damaged := w.brokers()[0], w.brokers()[1], w.brokers()[2]
		emptied.loseDirectory("/data/r-0")
		damaged.loseSegment(1)
		w.startThese(damaged, emptied)
		time.Sleep(time.Minute)
		const unclean = 1
		if err := w.tryElect(damaged, "r", unclean); err != nil { // no timeout elects an incomplete log
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if leader := w.partitionOf("r").Leader; int(leader) != damaged.id {
			t.Fatalf("the leader is %d", leader)
		}
		w.startThese(intact)
		time.Sleep(2 * time.Minute)
		w.awaitInSync("r", 3)
		intact.stop()
		damaged.stop()
		if got := w.committedUpTo(values[len(values)-1]); !slices.Equal(got, values) {
			t.Errorf("the new replica has %d of %d records", len(got), len(values))
		}
	})
}
