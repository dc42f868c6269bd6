package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestNewReplicaOfShortenedRemoteTopic: the first records of a topic are deleted, as retention does
// it, and then a new replica takes over. It has all others, also those in remote storage only.
func TestNewReplicaOfShortenedRemoteTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRemoteWorld(t, 1, 2, memoryStore())
		w.startAll()
		defer w.stopAll()
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 40)
		first := w.leaderOf("r")
		w.deleteRecords(first, "r", 10)
		second := w.brokers()[1-slices.Index(w.brokers(), first)]
		w.reassign("r", []int32{int32(second.id)})
		w.awaitReassigned("r")
		time.Sleep(10 * time.Second)
		if start := second.offset("r", -2); start != 10 {
			t.Fatalf("the log begins at %d, and the store has %q", start, segmentsIn(t, w.store))
		}
		w.readNumbered(10, 40)
	})
}
