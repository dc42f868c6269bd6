package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// A repair brings back the only batch of an open transaction. No read_committed consumer gets it:
// neither before the producer state is rebuilt, nor before the last stable offset is published.
func TestRepairReopensTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, intact := newTxnLog(t, "", 0), txnRecord(0, strings.Repeat("t", 100))
		l.send(intact)
		for range 4 { // a start leaves a corrupt batch in its segment if it is before the last index entry
			l.append(l.p, strings.Repeat(" ", 5000))
		}
		l.restart(true, func() {
			l.flip(100)
			l.ok(l.mem.Remove("/d/a-0/00000000000000000005.snapshot"))
		})
		l.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Replicas = []int32{1, 2} }))
		synctest.Wait()
		log := l.p.view.Load().log
		repair := func() error {
			return log.RepairSegment(log.Integrity().Ranges[0], 5, func(int64, int64) ([]byte, error) { return intact, nil })
		}
		check := func(when string) {
			r, err := l.p.Read(ReadOptions{MaxBytes: 1 << 20, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: ReadCommitted})
			if r.Slice.Size() > 0 || err != nil && !errors.As(err, new(*storage.CorruptError)) {
				t.Errorf("%s: a consumer gets %d bytes, %v", when, r.Slice.Size(), err)
			}
			r.Slice.Release()
		}
		l.mem.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpReadDir {
				return syscall.EMFILE
			}
			return nil
		})
		if err := repair(); !errors.Is(err, syscall.EMFILE) {
			t.Fatalf("a repair that cannot rebuild the producer state: %v", err)
		}
		check("the segment is replaced")
		l.mem.Inject(func(vfs.Op) error { return nil })
		l.ok(repair())
		check("the producer state is rebuilt")
		l.send(commitMarker(1))
		l.ok(log.Flush(6))
		synctest.Wait()
		l.expect("committed", 0, []string{strings.Repeat("t", 100)})
	})
}
