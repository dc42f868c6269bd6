package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// An emptyRemote has no segments. Like package tiered, it never knows that at the first call.
type emptyRemote struct {
	Remote
	asked atomic.Bool
}

func (r *emptyRemote) Recover(*storage.Log, int32, bool) (storage.Past, int64, error) {
	if !r.asked.Swap(true) {
		return storage.Past{}, 0, storage.ErrRemote
	}
	return storage.Past{}, 0, nil
}

func (*emptyRemote) Changed(*storage.Log) {}

// TestLostTailOfTieredLog: a lone replica has lost an abort marker, and waits for remote storage
// before it leads. The transaction must become unresolved, or the next marker would commit it.
func TestLostTailOfTieredLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTxnLog(t, "a", 0)
		l.close(true)
		segment, err := l.mem.OpenReadWrite(firstSegment)
		l.ok(err)
		l.ok(errors.Join(segment.Truncate(l.markers[0]), segment.Close()))

		l.fixture = newFixture(t, l.mem, func(o *Options) { o.Remote = new(emptyRemote) }, "/d")
		l.config.Log.Remote = true
		elected := partition(topicA, 1, 2, []int32{1}, []int32{1})
		elected.(*records.PartitionRecord).LeaderRecoveryState = int8(metadata.Recovering)
		l.apply(topic(topicA, "a"), elected)
		l.p = l.ready(topicA)
		if !l.p.HasUnresolvedTxns() {
			t.Error("the transaction whose marker is lost counts as open")
		}
	})
}

// TestTruncationAtDamageOnFullDisk: a follower cannot truncate its log at the corruption while its
// disk is full. It does so when there is space, and follows.
func TestTruncationAtDamageOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		f := newFixture(t, disk, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		for _, value := range []string{"a", "b", "c"} {
			f.append(p, value)
		}
		f.close(true)
		f.loseSecond(3)
		f.ok(disk.Remove("/d/.kafka_cleanshutdown"))
		f.ok(disk.Remove("/d/recovery-point-offset-checkpoint"))

		f = newFixture(t, disk, nil, "/d")
		f.apply(topic(topicA, "a"), partition(topicA, -1, 1, []int32{1, 2}, nil))
		p = f.ready(topicA)
		f.ok(p.view.Load().log.Flush(3))
		var refused atomic.Bool
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && !strings.HasSuffix(op.Path, "ottla-incomplete") {
				refused.Store(true)
				return syscall.ENOSPC
			}
			return nil
		})
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 2, []int32{2} }))
		synctest.Wait()
		if !refused.Load() {
			t.Fatal("the truncation has needed no space")
		}
		disk.Inject(nil)
		if end := f.ready(topicA).LogEndOffset(); end != 1 {
			t.Errorf("the log ends at %d, want 1", end)
		}
	})
}

// TestLostTailBeforeAnotherRestart: a lone replica has lost an abort marker, and its broker stops
// again before it leads. By then only the mark as incomplete tells of the loss.
func TestLostTailBeforeAnotherRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTxnLog(t, "a", 0)
		l.close(true)
		segment, err := l.mem.OpenReadWrite(firstSegment)
		l.ok(err)
		l.ok(errors.Join(segment.Truncate(l.markers[0]), segment.Close()))

		l.fixture = newFixture(t, l.mem, nil, "/d")
		l.apply(topic(topicA, "a"), partition(topicA, -1, 1, []int32{1}, nil))
		l.ready(topicA)
		l.restart(true, nil)
		if !l.p.HasUnresolvedTxns() {
			t.Error("the transaction whose marker is lost counts as open")
		}
	})
}

// TestOpenTransactionBehindCorruption: corruption makes a log incomplete at each start. That is no
// lost tail, so a later transaction stays open.
func TestOpenTransactionBehindCorruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTxnLog(t, "cc", 100)
		l.send(txnRecord(1, "open"))
		l.ok(l.p.view.Load().log.Flush(l.p.LogEndOffset()))
		l.restart(false, func() { l.flip(l.markers[0]-10, l.markers[0]-20) })
		for range 2 {
			l.restart(true, nil)
			if damage := l.p.view.Load().log.Integrity().Ranges; len(damage) == 0 || l.p.HasUnresolvedTxns() {
				t.Fatalf("damage: %v; has unresolved transactions: %t", damage, l.p.HasUnresolvedTxns())
			}
		}
	})
}
