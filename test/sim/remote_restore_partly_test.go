package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/objstore"
	"ottla/internal/tiered"
)

// A slowDeleter takes five seconds to delete the records of a segment.
type slowDeleter struct{ objstore.Store }

func (s slowDeleter) Delete(ctx context.Context, name string) error {
	if strings.HasSuffix(name, tiered.LogSuffix) {
		time.Sleep(5 * time.Second)
	}
	return s.Store.Delete(ctx, name)
}

// TestRestoredWhileCleared: a topic is deleted by mistake, and restored while its segments are
// being deleted. It keeps those that were left.
func TestRestoredWhileCleared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, slowDeleter{memoryStore()})
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 28) // 7 in a segment
		w.deleteTopic("r")
		time.Sleep(7 * time.Second) // the grace time, and a part of the first deletion
		w.restore("r", 1)
		time.Sleep(30 * time.Second)
		if start := w.leaderOf("r").offset("r", -2); start > 7 {
			t.Fatalf("the log begins at %d, and the store has %q", start, segmentsIn(t, w.store))
		}
		w.readNumbered(7, 28)
	})
}

// TestRestoredByLeaderWithEmptyStore: the leader of a restored partition has nothing mounted where
// the store should be. The partition waits for that.
func TestRestoredByLeaderWithEmptyStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := memoryStore()
		loseRecords(t, 1, store, 0, 20)
		w := newRemoteWorld(t, 2, 1, memoryStore())
		w.startAll()
		defer w.stopAll()
		w.store = store // for whoever starts from now on
		w.restore("r", 1)
		time.Sleep(10 * time.Second)
		w.brokers()[0].stop()
		w.startAll()
		w.writeSoon(20)
		if end := w.leaderOf("r").offset("r", -1); end != 21 {
			t.Fatalf("the log ends at %d", end)
		}
		w.readNumbered(0, 21)
	})
}

// TestRestoredWithoutMarker: the store has lost the segment with the marker that aborted a
// transaction. Readers of committed records do not get its record, and get the producer's next one.
func TestRestoredWithoutMarker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := restoreAfter(t, func(lost *world) {
			cl := lost.client(kgo.TransactionalID("aborting"))
			defer cl.Close()
			for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
				lost.writeWithin(cl, fmt.Sprint("committed: ", end), valuesOf("beside", 8), end)
				lost.writeValues(valuesOf("behind", 8))
			}
		}, func(store objstore.Store) {
			if err := store.Delete(t.Context(), segmentsIn(t, store)[1]); err != nil {
				t.Fatal(err)
			}
		})
		w.writeValues([]string{"last"})
		got := slices.DeleteFunc(w.committedUpTo("last"), func(v string) bool { return len(v) >= 200 })
		if want := []string{"committed: true", "last"}; !slices.Equal(got, want) {
			t.Errorf("the reader gets %q, want %q", got, want)
		}
	})
}

// TestCopiedWhileCleared: it takes long to delete the segments of a deleted topic. Those of another
// are copied meanwhile.
func TestCopiedWhileCleared(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, slowDeleter{memoryStore()})
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeValues(valuesOf("old", 28))
		time.Sleep(5 * time.Second)
		w.deleteTopic("r")
		time.Sleep(2 * time.Second)
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeValues(valuesOf("new", 10))
		time.Sleep(8 * time.Second)
		if here := w.leaderOf("r").offset("r", -4); here != 10 {
			t.Errorf("the disk has the records from offset %d on", here)
		}
		w.awaitSegments(2)
	})
}
