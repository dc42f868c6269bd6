//go:build slow

package sim

import (
	"context"
	"io"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/objstore"
	"ottla/internal/tiered"
	"ottla/test/testenv"
)

// A mountPoint is one machine's view of a shared store, or of the empty directory below it.
type mountPoint struct {
	shared, below objstore.Store
	unmounted     atomic.Bool
	flap          atomic.Bool // it is unmounted while the records of the next segment are written
}

func (m *mountPoint) now() objstore.Store {
	if m.unmounted.Load() {
		return m.below
	}
	return m.shared
}

func (m *mountPoint) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if strings.HasSuffix(name, tiered.LogSuffix) && m.flap.Swap(false) {
		return m.below.Put(ctx, name, data, size)
	}
	return m.now().Put(ctx, name, data, size)
}

func (m *mountPoint) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	return m.now().Get(ctx, name, off, n)
}

func (m *mountPoint) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	return m.now().List(ctx, prefix)
}

func (m *mountPoint) Delete(ctx context.Context, name string) error { return m.now().Delete(ctx, name) }

// TestUnmountedStoreTakesNoCopies: the store is not mounted at the leader of a partition that has
// no copies yet. All records can be read, from the store, once it is back.
func TestUnmountedStoreTakesNoCopies(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, x := range []struct {
		name                string
		brokers             int
		first, restart, gap bool
	}{
		{name: "while running", brokers: 3},
		{name: "at a restart", brokers: 3, restart: true},
		{name: "at the first start", brokers: 3, first: true},
		{name: "at a restart of a lone broker", brokers: 1, restart: true},
		{name: "during a copy", brokers: 1, gap: true},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &mountPoint{shared: memoryStore(), below: memoryStore()}
				w := newRemoteWorld(t, 1, x.brokers, m)
				t.Cleanup(w.stopAll)
				leader := w.brokers()[0]
				start := func(n *node, store objstore.Store) {
					w.store = store
					if err := n.start(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				m.unmounted.Store(x.first)
				start(w.controllers()[0], nil)
				start(leader, m)
				for _, n := range w.brokers()[1:] {
					start(n, m.shared)
				}
				time.Sleep(5 * time.Second)
				m.unmounted.Store(!x.gap)
				m.flap.Store(x.gap)
				if x.restart {
					leader.stop()
					start(leader, m)
				}
				w.createReplicated("r", 1, 1)
				w.reassign("r", []int32{int32(leader.id)})
				w.awaitReassigned("r")
				w.change(remoteTopic...)
				w.writeNumbered(0, 20)
				if copies := segmentsIn(t, m.below); len(copies) > 0 && !x.gap {
					t.Fatalf("the directory below the mount point has %q", copies)
				}
				if want := "mount"; !strings.Contains(w.log.String(), want) {
					t.Errorf("no warning says %q:\n%s", want, w.log.String())
				}
				m.unmounted.Store(false)
				time.Sleep(10 * time.Second)
				if here := leader.offset("r", -4); here != 20 {
					t.Errorf("with the store back, the disk still has records from %d on", here)
				}
				w.readNumbered(0, 20)
			})
		})
	}
}
