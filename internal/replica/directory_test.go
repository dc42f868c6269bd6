package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// Many replicas are created without an fsync. If nobody writes to them, they are made durable after
// the next look at retention, with one sync of the log directory for all.
func TestMakingCostsNoSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		f := newFixture(t, mem, nil, "/d")
		synctest.Wait()
		var syncs, ofDir atomic.Int32
		mem.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
				syncs.Add(1)
			}
			if op.Kind == vfs.OpSyncDir && op.Path == "/d" {
				ofDir.Add(1)
			}
			return nil
		})
		const topics = 20
		for i := range byte(topics) {
			id := uuid.UUID{0: 8, 15: i}
			f.apply(topic(id, fmt.Sprint("t", i)), partition(id, 1, 3, []int32{1}, []int32{1}))
			f.ready(id)
		}
		if n := syncs.Load(); n > 0 {
			t.Errorf("making %d replicas took %d fsyncs", topics, n)
		}
		time.Sleep(5*time.Minute - time.Second)
		ofDir.Store(0)
		time.Sleep(3 * time.Second)
		if n := ofDir.Load(); n != 2 { // once for the journal, and once for all logs
			t.Errorf("the log directory was synced %d times", n)
		}
		f.close(false)
		d, err := storage.OpenDir(t.Context(), storage.DirOptions{FS: mem.Crash(0, nil), Path: "/d", NodeID: 1})
		f.ok(err)
		logs, err := d.Load(t.Context())
		f.ok(err)
		if len(logs) != topics {
			t.Errorf("a power cut left %d of %d logs", len(logs), topics)
		}
		for _, l := range logs {
			if l.TopicID() != f.image.TopicByName(l.Topic()).ID {
				t.Errorf("%s is of topic %s", l.Topic(), l.TopicID())
			}
		}
		f.ok(d.Close(context.Background(), 0, false))
	})
}

// If a topic is deleted before its replica was opened, the old log is set aside by the
// next topic of that name.
func TestDeletedBeforeOpened(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	f.close(true)
	f = newFixture(t, mem, nil, "/d")
	thaw := make(chan struct{})
	mem.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpMkdir && op.Path == "/d/busy-0" {
			<-thaw
		}
		return nil
	})
	ids := []uuid.UUID{{0: 8, 15: 1}, {0: 8, 15: 2}, {0: 8, 15: 3}}
	f.apply(topic(ids[0], "busy"), partition(ids[0], 1, 0, []int32{1}, []int32{1}))
	f.apply(topic(ids[1], "a"), partition(ids[1], 1, 0, []int32{1}, []int32{1}))
	f.apply(&records.RemoveTopicRecord{TopicID: ids[1]})
	close(thaw)
	f.apply(topic(ids[2], "a"), partition(ids[2], 1, 0, []int32{1}, []int32{1}))
	p := f.ready(ids[2])
	f.append(p, "y")
	f.sees(p, ReadUncommitted, "y")
}

func TestTopicDeletedAndMadeAnew(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1}, []int32{1})
	f.append(p, "x")
	again := uuid.UUID{0: 8, 15: 1}
	f.apply(&records.RemoveTopicRecord{TopicID: topicA})
	f.apply(topic(again, "a"), partition(again, 1, 0, []int32{1}, []int32{1}))
	if _, err := f.set.Get(topicA, 0); !errors.Is(err, ErrUnknownPartition) {
		t.Errorf("the old id: %v", err)
	}
	b, h := batch(1, "y")
	if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1}); !errors.Is(err, ErrUnknownPartition) {
		t.Errorf("append to a deleted partition: %v", err)
	}
	next := f.ready(again)
	if got, err := f.set.GetByName("a", 0); got != next || err != nil {
		t.Errorf("by name: %v, %v", got, err)
	}
	f.sees(next, ReadUncommitted)
	f.append(next, "z")
	f.sees(next, ReadUncommitted, "z")
}

func TestStrays(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	f.close(true)

	// The metadata has a topic of that name with another id, and no topic b.
	f = newFixture(t, mem, nil, "/d")
	again := uuid.UUID{0: 8, 15: 1}
	f.apply(topic(again, "a"), partition(again, 1, 0, []int32{1}, []int32{1}))
	f.sees(f.ready(again), ReadUncommitted)
	f.close(true)

	f = newFixture(t, mem, nil, "/d")
	f.apply()
	f.ok(f.set.SetStraysAside(context.Background()))
	entries, err := mem.ReadDir("/d")
	f.ok(err)
	strays := 0
	for _, e := range entries {
		if e.Name() == "a-0" {
			t.Error("a stray is in place")
		}
		if filepath.Ext(e.Name()) != "" && e.IsDir() {
			strays++
		}
	}
	if strays != 2 {
		t.Errorf("%d strays are kept, want 2", strays)
	}
}

func TestDirFailure(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d1", "/d2")
	other := uuid.UUID{0: 8, 15: 1}
	p := f.lead([]int32{1}, []int32{1})
	f.apply(topic(other, "b"), partition(other, 1, 0, []int32{1}, []int32{1}))
	q := f.ready(other)
	if p.DirID() == q.DirID() {
		t.Fatal("both replicas are in one directory")
	}
	failed := errors.New("the disk is broken")
	bad := p.dir.Load().path
	mem.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && filepath.Dir(filepath.Dir(op.Path)) == bad {
			return failed
		}
		return nil
	})
	b, h := batch(1, "x")
	if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1}); !errors.Is(err, failed) {
		t.Errorf("append to a broken disk: %v", err)
	}
	if id := <-f.failed; id != p.DirID() {
		t.Errorf("directory %s failed, want %s", id, p.DirID())
	}
	var offline *OfflineError
	if _, err := p.Read(ReadOptions{LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.As(err, &offline) || offline.Dir != bad {
		t.Errorf("read of an offline partition: %v", err)
	}
	f.append(q, "y")
	f.sees(q, ReadUncommitted, "y")
	infos := f.set.DescribeDirs(nil)
	for _, info := range infos {
		if (info.Err != nil) != (info.ID == p.DirID()) {
			t.Errorf("directory %s: %v", info.Path, info.Err)
		}
		if info.ID == q.DirID() && (len(info.Replicas) != 1 || info.Replicas[0].Bytes == 0) {
			t.Errorf("directory %s: %+v", info.Path, info)
		}
	}
	// A new topic goes to the directory that works.
	third := uuid.UUID{0: 9, 15: 1}
	f.apply(topic(third, "c"), partition(third, 1, 0, []int32{1}, []int32{1}))
	if r := f.ready(third); r.DirID() != q.DirID() {
		t.Error("a replica was placed on a broken disk")
	}
}

// A replica whose disk has failed at the start is offline. If it were created anew on another disk
// it would lead without its records.
func TestDirBrokenAtStart(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d1", "/d2")
	f.append(f.lead([]int32{1}, []int32{1}), "x")
	bad := f.ready(topicA).dir.Load().path
	f.close(true)

	f = newFixture(t, mem, func(*Options) {
		mem.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpReadDir && op.Path == bad {
				return errors.New("the disk is broken")
			}
			return nil
		})
	}, "/d1", "/d2")
	<-f.failed
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1}, []int32{1}))
	p, err := f.set.Get(topicA, 0)
	f.ok(err)
	var offline *OfflineError
	if err := p.Ready(context.Background()); !errors.As(err, &offline) {
		t.Errorf("ready: %v", err)
	}
	other := uuid.UUID{0: 8, 15: 1}
	f.apply(topic(other, "b"), partition(other, 1, 0, []int32{1}, []int32{1}))
	f.append(f.ready(other), "y") // it is new, so nothing can be lost
}

// Settings that change while a replica's log is made, or put in place in another directory, are in
// force for that log.
func TestSettingsChangeWhileLogIsOpened(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d1", "/d2")
	changed := make(chan struct{})
	changeAt := func(kind vfs.OpKind, path string, retention time.Duration) {
		var once sync.Once
		mem.Inject(func(op vfs.Op) error {
			if op.Kind == kind && op.Path == path {
				once.Do(func() {
					f.config.Log.Retention = retention
					f.set.configureTopic("a", f.set.Image())
					changed <- struct{}{}
				})
			}
			return nil
		})
	}
	changeAt(vfs.OpMkdir, "/d1/a-0", time.Hour)
	f.apply(topic(topicA, "a"), partition(topicA, 1, 0, []int32{1}, []int32{1}))
	<-changed
	if got := f.ready(topicA).view.Load().log.Config().Retention; got != time.Hour {
		t.Errorf("a new log keeps records for %v, want 1h", got)
	}
	changeAt(vfs.OpReadDir, "/d2/a-0", time.Minute) // which opens the copy
	f.ok(f.set.Move("a", 0, "/d2"))
	<-changed
	if got := f.ready(topicA).view.Load().log.Config().Retention; got != time.Minute {
		t.Errorf("a log that was moved keeps records for %v, want 1m", got)
	}
}

// crowdedFS has one directory on a disk of which 95 % are used.
type crowdedFS struct {
	vfs.FS
	dir string
}

func (c crowdedFS) Space(dir string) (total, free uint64, err error) {
	if dir == c.dir {
		return 100 << 30, 5 << 30, nil
	}
	return c.FS.Space(dir)
}

// A disk that is nearly full gets no new replicas while another has room, however few it has.
func TestCrowdedDir(t *testing.T) {
	f := newFixture(t, crowdedFS{vfs.NewMem(), "/d1"}, nil, "/d1", "/d2")
	for i := range byte(3) {
		id := uuid.UUID{0: 8, 15: i}
		f.apply(topic(id, fmt.Sprint("t", i)), partition(id, 1, 0, []int32{1}, []int32{1}))
		if path := f.ready(id).dir.Load().path; path != "/d2" {
			t.Errorf("replica %d is in %s", i, path)
		}
	}
}
