package replica

import (
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
)

// TestStaleLeaderAppendsNothing: an append waits for the one before, whose disk is slow. Meanwhile
// the leadership ends. The append writes nothing then, for its records would have a stale epoch.
func TestStaleLeaderAppendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		f := newFixture(t, mem, nil, "/data")
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		disk := make(chan struct{})
		mem.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, ".log") {
				<-disk
			}
			return nil
		})
		for range 2 {
			go func() {
				b, h := batch(1000, "x")
				_, _ = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1}) // both fail: the leadership ends
			}()
		}
		synctest.Wait()
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
		close(disk)
		synctest.Wait()
		if end := p.LogEndOffset(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
	})
}
