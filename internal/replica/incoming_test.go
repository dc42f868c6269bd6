package replica

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// cancelMove moves the leader's replica from /d1 to /d2, and cancels that once the controller was
// told. The controller does not hear of the cancellation. It returns the disks after a power cut,
// and their ids.
func cancelMove(t *testing.T) (disks *vfs.Mem, from, to uuid.UUID) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, func(o *Options) { o.Placed = func(uuid.UUID, int32, uuid.UUID) bool { return true } }, "/d1", "/d2")
	from, to = f.dirs[0].ID(), f.dirs[1].ID()
	f.leadIn(from)
	f.append(f.ready(topicA), "x")
	f.ok(f.set.Move("a", 0, "/d2"))
	time.Sleep(time.Second)
	f.ok(f.set.Move("a", 0, "/d1"))
	time.Sleep(2 * time.Minute)
	return mem.Crash(1, nil), from, to
}

// leadIn makes broker 1 the leader of a partition with two replicas, and names its log directory.
func (f *fixture) leadIn(dir uuid.UUID) {
	r := partition(topicA, 1, 0, []int32{1, 2}, []int32{1}).(*records.PartitionRecord)
	r.Directories[0] = dir
	f.apply(&records.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: int16(protocol.DirectoriesSince)}, topic(topicA, "a"), r)
	synctest.Wait()
}

// TestCancelledMoveWithoutOldDisk: the metadata names the new directory, and the only log is on the
// old disk, which is missing. The replica must not lead with an empty log.
func TestCancelledMoveWithoutOldDisk(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"the disk has failed": func(o *Options) {
			o.Dirs = append(o.Dirs, storage.OfflineDir(storage.DirOptions{FS: vfs.NewMem(), Path: "/d1"}, syscall.EIO))
			o.OnDirFailure = nil
		},
		"the disk is not in log.dirs": nil,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disks, _, to := cancelMove(t)
				for start := range 2 {
					f := newFixture(t, disks, change, "/d2")
					f.leadIn(to)
					p, err := f.set.Get(topicA, 0)
					f.ok(err)
					if _, err := disks.Stat("/d2/a-0"); p.IsLeader() || !errors.Is(err, fs.ErrNotExist) {
						t.Errorf("start %d: the replica was recreated (leads: %t)", start, p.IsLeader())
					}
					f.close(true)
				}
				f := newFixture(t, disks, nil, "/d1", "/d2")
				f.leadIn(to)
				f.sees(f.ready(topicA), ReadReplica, "x")
			})
		})
	}
}

// TestCancelledMoveIsForgotten: the note goes at the first start after the controller has heard.
func TestCancelledMoveIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks, from, to := cancelMove(t)
		for _, c := range []struct {
			named uuid.UUID
			notes int
		}{{to, 1}, {from, 0}} {
			f := newFixture(t, disks, nil, "/d1", "/d2")
			f.leadIn(c.named)
			time.Sleep(time.Minute)
			if notes, err := f.dirs[1].Incoming(); len(notes) != c.notes || err != nil {
				t.Errorf("%d notes, want %d: %v", len(notes), c.notes, err)
			}
			if at := f.ready(topicA).dir.Load().path; at != "/d1" {
				t.Errorf("the cancelled move went on to %s", at)
			}
			f.close(true)
		}
	})
}
