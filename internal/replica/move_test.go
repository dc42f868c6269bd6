package replica

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
)

// A replica gets another role right before its copy takes the place of the log. It moves a little
// later.
func TestMoveMeetsAnotherRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, thaw := vfs.NewMem(), make(chan struct{})
		mem.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpMkdir && op.Path == "/d1/busy-0" {
				<-thaw
			}
			return nil
		})
		var f *fixture
		var once sync.Once
		f = newFixture(t, mem, func(o *Options) {
			o.Placed = func(uuid.UUID, int32, uuid.UUID) bool { // the replica has been copied
				once.Do(func() {
					busy := uuid.UUID{0: 8, 15: 1}
					f.apply(topic(busy, "busy"), inDirectory(partition(busy, 1, 0, []int32{1}, []int32{1}), f.dirs[0].ID()))
					f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 1 }))
				})
				return false
			}
		}, "/d1", "/d2")
		f.apply(topic(topicA, "a"), inDirectory(partition(topicA, 1, 0, []int32{1}, []int32{1}), f.dirs[0].ID()))
		p := f.ready(topicA)
		f.append(p, "x")
		f.ok(f.set.Move("a", 0, "/d2"))
		synctest.Wait()
		close(thaw)
		time.Sleep(2 * moveRetry)
		if at := p.dir.Load().path; at != "/d2" {
			t.Errorf("the replica is in %s, and was to move to /d2", at)
		}
		f.sees(p, ReadUncommitted, "x")
	})
}
