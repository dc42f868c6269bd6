//go:build slow

package system

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing/iotest"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/storage"
	"ottla/internal/tiered"
)

// The faults of the object store, as one machine sees it.
const (
	storeDown       = iota // every call fails
	storeFull              // Put fails
	storeFlaky             // calls are slow, fail before or after they act, or return bad data
	storeUnmounted         // calls reach an empty directory under the mount point
	storeSlowDelete        // deleting the records of a segment takes slowCall
	storeSlow              // a call that begins now takes slowCall
	storeUnreadable        // reading the records of a segment fails
	storeHungReads         // reading them waits
	storeFaults
)

var storeFaultNames = []string{
	storeDown: "down", storeFull: "full", storeFlaky: "flaky", storeUnmounted: "unmounted", storeSlowDelete: "slow-delete", storeSlow: "slow",
	storeUnreadable: "unreadable", storeHungReads: "hung-reads",
}

const slowCall = 5 * time.Second

var errStore = errors.New("injected failure of the object store")

func storeOn(disk *vfs.Mem) objstore.Store { return objstore.NewDirectory(disk, "/cold") }

// A sharedStore is the object store: a directory on a file server.
type sharedStore struct {
	mu    sync.Mutex
	disk  *vfs.Mem
	store objstore.Store
}

func newSharedStore() *sharedStore {
	disk := vfs.NewMem()
	return &sharedStore{disk: disk, store: storeOn(disk)}
}

func (s *sharedStore) get() objstore.Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store
}

// cutPowerOfStore has the file server lose all that is not synced.
func cutPowerOfStore(r *run, _ step) {
	s := r.store
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk = s.disk.Crash(0, nil)
	s.store = storeOn(s.disk)
}

func drawClearCache(d *draw) string { return when(d.tiered, "node="+d.nodeOrGroup()) }

// clearCache removes the cache of remote records from running nodes, as an operator may who needs
// the space.
func clearCache(r *run, s step) {
	for _, m := range r.targets(s, "node") {
		var disk *vfs.Mem
		m.update(func() { disk = m.disk })
		for _, dir := range m.logDirs() {
			_ = disk.RemoveAll(path.Join(dir, storage.RemoteCacheDir)) // the disk may have a fault
		}
	}
}

// A mountedStore is the cluster's object store as one process sees it.
type mountedStore struct {
	machine    *machine
	process    *process
	mountPoint objstore.Store

	mu  sync.Mutex
	rng *rand.Rand
}

func newMountedStore(m *machine, p *process) *mountedStore {
	return &mountedStore{machine: m, process: p, mountPoint: storeOn(vfs.NewMem()), rng: rand.New(rand.NewPCG(uint64(m.id), 0))}
}

// reach returns the store that a call gets to. The call is to misbehave if flaky is set.
func (s *mountedStore) reach(ctx context.Context) (store objstore.Store, flaky bool, err error) {
	faults, err := s.machine.proceed(s.process)
	if err == nil && faults.store[storeSlow] > 0 {
		if err := sleep.For(ctx, slowCall); err != nil {
			return nil, false, err
		}
		faults, err = s.machine.proceed(s.process)
	}
	if err == nil && faults.store[storeFlaky] > 0 {
		if sleep.For(ctx, time.Duration(1+s.intN(300))*time.Millisecond) != nil || s.intN(10) == 0 {
			return nil, false, errStore
		}
		flaky = s.intN(10) == 0
		faults, err = s.machine.proceed(s.process)
	}
	switch {
	case err != nil:
		return nil, false, err
	case faults.store[storeDown] > 0:
		return nil, false, errStore
	case faults.store[storeUnmounted] > 0:
		return s.mountPoint, flaky, nil
	}
	return s.machine.cluster.store.get(), flaky, nil
}

func (s *mountedStore) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

func (s *mountedStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	store, flaky, err := s.reach(ctx)
	if err != nil {
		return err
	}
	if faults, err := s.machine.proceed(s.process); err != nil || faults.store[storeFull] > 0 {
		return errStore
	}
	if err := store.Put(ctx, name, data, size); err != nil || !flaky {
		return err
	}
	return errStore
}

// beforeReadingRecords applies the faults that concern only the records of segments.
func (s *mountedStore) beforeReadingRecords(ctx context.Context) error {
	for {
		faults, err := s.machine.proceed(s.process)
		if err == nil && faults.store[storeUnreadable] > 0 {
			return errStore
		}
		if err != nil || faults.store[storeHungReads] == 0 {
			return err
		}
		if err := sleep.For(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}

func (s *mountedStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if strings.HasSuffix(name, tiered.LogSuffix) {
		if err := s.beforeReadingRecords(ctx); err != nil {
			return nil, err
		}
	}
	store, flaky, err := s.reach(ctx)
	if err != nil {
		return nil, err
	}
	body, err := store.Get(ctx, name, off, n)
	if err != nil || !flaky {
		return body, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil || s.intN(4) > 0 {
		return io.NopCloser(io.MultiReader(bytes.NewReader(data[:len(data)/2]), iotest.ErrReader(errStore))), nil
	}
	data[s.intN(len(data))] ^= 1 << s.intN(8)
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (s *mountedStore) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	store, _, err := s.reach(ctx)
	if err != nil {
		return func(yield func(objstore.Object, error) bool) { yield(objstore.Object{}, err) }
	}
	return store.List(ctx, prefix)
}

func (s *mountedStore) Delete(ctx context.Context, name string) error {
	if faults, _ := s.machine.proceed(s.process); faults.store[storeSlowDelete] > 0 && strings.HasSuffix(name, tiered.LogSuffix) {
		if err := sleep.For(ctx, slowCall); err != nil {
			return err
		}
	}
	store, _, err := s.reach(ctx)
	if err != nil {
		return err
	}
	return store.Delete(ctx, name)
}
