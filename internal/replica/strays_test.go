package replica

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// partitionDirs lists the directories in /d that are or were a partition's.
func (f *fixture) partitionDirs() (names []string) {
	f.t.Helper()
	entries, err := f.fs.ReadDir("/d")
	f.ok(err)
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// A start that ends before it has opened a partition is no evidence that nobody needs it.
func TestStartThatEndsEarlySetsNothingAside(t *testing.T) {
	for name, interrupt := range map[string]func(*fixture){
		"stopped":         func(f *fixture) { f.set.stop() },
		"its disk failed": func(f *fixture) { f.set.DirFailed("/d", syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				f := newFixture(t, mem, nil, "/d")
				f.append(f.lead([]int32{1}, []int32{1}), "x")
				f.close(true)

				f = newFixture(t, mem, nil, "/d")
				begin := make(chan struct{})
				f.set.placement.dirs[0].do(func() { <-begin }) // the disk is busy with something else
				f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1}, []int32{1}))
				aside := make(chan error, 1)
				go func() { aside <- f.set.SetStraysAside(context.Background()) }()
				synctest.Wait()
				interrupt(f)
				close(begin)
				if err := <-aside; err != nil && !errors.Is(err, ErrClosed) {
					t.Error(err)
				}
				synctest.Wait()
				if got := f.partitionDirs(); len(got) != 1 || got[0] != "a-0" {
					t.Fatalf("the directory now holds %v", got)
				}
				f.close(false)

				f = newFixture(t, mem, nil, "/d")
				f.apply(topic(topicA, "a"), partition(topicA, 1, 2, []int32{1}, []int32{1}))
				f.sees(f.ready(topicA), ReadUncommitted, "x")
			})
		})
	}
}

// Of a partition that lies in two directories the one is served that the metadata names, and the
// other is set aside.
func TestPartitionInTwoDirectories(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	f.close(true)
	f = newFixture(t, mem, nil, "/e")
	f.append(f.lead([]int32{1}, []int32{1}), "y")
	f.close(true)

	f = newFixture(t, mem, nil, "/d", "/e")
	f.apply(topic(topicA, "a"), inDirectory(partition(topicA, 1, 1, []int32{1}, []int32{1}), f.dirs[1].ID()))
	f.sees(f.ready(topicA), ReadUncommitted, "y")
	f.ok(f.set.SetStraysAside(context.Background()))
	if got := f.partitionDirs(); len(got) != 1 || !strings.HasPrefix(got[0], "a-0.") {
		t.Errorf("the directory now holds %v", got)
	}
}

// A replica was removed and added again on another disk, and the process ended before the first
// copy was deleted and before the metadata named the directory. The later log is served. The other
// becomes a stray with the change of the metadata that decides it.
func TestSecondCopyWithoutAssignedDirectory(t *testing.T) {
	for name, decide := range map[string]func(*fixture, *records.PartitionChangeRecord){
		"the directory is named": func(f *fixture, r *records.PartitionChangeRecord) {
			r.Directories = []uuid.UUID{f.dirs[1].ID()}
		},
		"the replica is removed": func(_ *fixture, r *records.PartitionChangeRecord) {
			r.Replicas, r.ISR, r.Leader, r.Directories = []int32{2}, []int32{2}, 2, []uuid.UUID{{}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				f := newFixture(t, mem, nil, "/d")
				f.append(f.lead([]int32{1}, []int32{1}), "x")
				f.close(true)
				f = newFixture(t, mem, nil, "/e")
				p := f.lead([]int32{1}, []int32{1})
				f.append(p, "x")
				f.append(p, "y")
				f.close(true)

				f = newFixture(t, mem, nil, "/d", "/e")
				f.sees(f.lead([]int32{1}, []int32{1}), ReadUncommitted, "x", "y")
				f.ok(f.set.SetStraysAside(t.Context()))
				if got := f.partitionDirs(); len(got) != 1 || got[0] != "a-0" {
					t.Fatalf("before the change, the directory holds %v", got)
				}
				f.apply(change(topicA, func(r *records.PartitionChangeRecord) { decide(f, r) }))
				synctest.Wait()
				if got := f.partitionDirs(); len(got) != 1 || !strings.HasSuffix(got[0], "-stray") {
					t.Errorf("after the change, the directory holds %v", got)
				}
			})
		})
	}
}

// A partition that the metadata gives to another broker, or to none, is set aside.
func TestPartitionOfAnotherBroker(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	b := uuid.UUID{0: 8, 15: 1}
	f.apply(topic(b, "b"), partition(b, 1, 0, []int32{1}, []int32{1}))
	f.append(f.ready(b), "x")
	f.close(true)

	f = newFixture(t, mem, nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 2, 1, []int32{2}, []int32{2}))
	f.ok(f.set.SetStraysAside(context.Background()))
	got := f.partitionDirs()
	if len(got) != 2 || !strings.HasPrefix(got[0], "a-0.") || !strings.HasPrefix(got[1], "b-0.") {
		t.Errorf("the directory now holds %v", got)
	}
}

// A replica was moved to a disk that was lost before its old place was removed. It is made anew,
// and the old place is set aside, from where it can be adopted.
func TestOldPlaceOfLostReplica(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	f.close(true)
	f.ok(vfs.WriteFileAtomic(mem, "/d/a-0/ottla-moved-to", []byte(uuid.Random().String()+"\n")))

	f = newFixture(t, mem, nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 2, 1, []int32{2, 1}, []int32{2}))
	if end := f.ready(topicA).LogEndOffset(); end != 0 {
		t.Errorf("the replica made anew ends at %d", end)
	}
	f.close(true)
	aside, err := storage.ListSetAside(mem, "/d")
	if f.ok(err); len(aside) != 1 {
		t.Fatalf("set aside are %+v", aside)
	}
	f.ok(aside[0].Adopt(mem))

	f = newFixture(t, mem, nil, "/d")
	f.sees(f.lead([]int32{1}, []int32{1}), ReadUncommitted, "x")
}

// A replica was moved and written to, and the process ended before its old place was removed. The
// new place is served, and the old one goes.
func TestOldPlaceOfMovedReplica(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/e")
	p := f.lead([]int32{1}, []int32{1})
	f.append(p, "x")
	f.append(p, "y")
	to := f.set.placement.dirs[0].id
	f.close(true)
	f = newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	f.close(true)
	f.ok(vfs.WriteFileAtomic(mem, "/d/a-0/ottla-moved-to", []byte(to.String()+"\n")))

	f = newFixture(t, mem, nil, "/d", "/e")
	if end := f.lead([]int32{1}, []int32{1}).LogEndOffset(); end != 2 {
		t.Errorf("the replica ends at %d, want 2", end)
	}
	if _, err := mem.Stat("/d/a-0"); err == nil {
		t.Error("the old place is still there")
	}
}
