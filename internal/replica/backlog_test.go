package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

func (f *fixture) appendMarker(p *Partition, producer int64, commit bool) {
	f.appendBatch(p, record.AppendEndTxnBatch(nil, producer, 0, record.EndTxnMarker{Commit: commit, CoordinatorEpoch: 1}, 2))
}

func (f *fixture) hasBacklog(p *Partition, offset int64, want protocol.Backlog) {
	f.t.Helper()
	synctest.Wait()
	got, err := p.Backlog(f.t.Context(), offset, false)
	f.ok(err)
	if got.AgeMs, got.AgeEstimated, want.End = 0, false, p.HighWatermark(); got != want {
		f.t.Errorf("from %d on: %+v, want %+v", offset, got, want)
	}
}

// TestBacklogIsWhatCanBeRead: markers, aborted and deleted records do not count, also after a
// restart. An open transaction is named where it is the next thing to read.
func TestBacklogIsWhatCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		f := newFixture(t, fsys, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		f.appendBatch(p, transactional(7, 0, "0", "1", "2"))
		f.appendBatch(p, transactional(8, 0, "3", "4"))
		f.appendMarker(p, 7, true)
		f.append(p, "6")
		f.appendBatch(p, transactional(8, 2, "7"))
		f.appendMarker(p, 8, false)
		check := func() {
			f.hasBacklog(p, 1, protocol.Backlog{First: 1, Records: 3})
			f.hasBacklog(p, 3, protocol.Backlog{First: 6, Records: 1})
			f.hasBacklog(p, 7, protocol.Backlog{First: 9})
		}
		check()
		f.close(true)
		f = newFixture(t, fsys, nil, "/d")
		p = f.lead([]int32{1}, []int32{1})
		check()

		f.appendBatch(p, transactional(9, 0, "9"))
		f.append(p, "10")
		time.Sleep(20 * time.Second)
		f.hasBacklog(p, 6, protocol.Backlog{First: 6, Records: 3})
		f.hasBacklog(p, 7, protocol.Backlog{First: 9, Records: 2, TxnOpenMs: 20_000, TxnProducerID: 9})
		f.hasBacklog(p, 10, protocol.Backlog{First: 10, Records: 1}) // as with read_uncommitted
		f.appendMarker(p, 9, true)
		f.hasBacklog(p, 7, protocol.Backlog{First: 9, Records: 2})
		_, _, err := p.DeleteRecords(t.Context(), 10)
		f.ok(err)
		f.hasBacklog(p, 0, protocol.Backlog{First: 10, Records: 1})
		f.close(false)
	})
}

// TestLongBacklog: it is estimated from a sample, unless no transaction has written to it. An
// aborted transaction of any length leaves nothing to read.
func TestLongBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		for i := range int32(1100) {
			f.appendBatch(p, transactional(7, i, "aborted"))
		}
		f.appendMarker(p, 7, false)
		f.hasBacklog(p, 0, protocol.Backlog{First: 1101, RecordsEstimated: true})
		for i := range int32(400) {
			f.appendBatch(p, transactional(8, i, "committed"))
			f.appendMarker(p, 8, true)
		}
		f.hasBacklog(p, 0, protocol.Backlog{First: 1101, Records: 400, RecordsEstimated: true})
		for range 600 {
			f.append(p, "plain")
		}
		f.hasBacklog(p, 1901, protocol.Backlog{First: 1901, Records: 600})
		f.close(false)
	})
}

// TestBacklogOnStalledDisk: only the first count waits, and briefly. Until the disk responds, and
// for a caller that is out of time, the backlog is an estimate without an age.
func TestBacklogOnStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, resume := vfs.NewMem(), make(chan struct{})
		f := newFixture(t, fsys, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		f.appendBatch(p, transactional(7, 0, "0"))
		f.appendMarker(p, 7, true)
		time.Sleep(time.Minute)
		isEstimated := func(ctx context.Context, after time.Duration) {
			t.Helper()
			began := time.Now()
			got, err := p.Backlog(ctx, 0, false)
			if want := (protocol.Backlog{End: 2, Records: 2, RecordsEstimated: true, AgeMs: -1}); err != nil || got != want || time.Since(began) != after {
				t.Errorf("after %v: %+v, %v", time.Since(began), got, err)
			}
		}
		fsys.Inject(func(vfs.Op) error {
			<-resume
			return nil
		})
		isEstimated(t.Context(), countTimeout)
		isEstimated(t.Context(), 0)
		close(resume)
		f.hasBacklog(p, 0, protocol.Backlog{Records: 1})
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		isEstimated(ended, 0)
		f.close(false)
	})
}

// A count that is overdue has a segment's file open.
func TestCloseWaitsForOverdueCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		f := newFixture(t, fsys, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		f.appendBatch(p, transactional(7, 0, "0"))
		f.appendMarker(p, 7, true)
		time.Sleep(time.Minute)
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead {
				time.Sleep(2 * countTimeout)
			}
			return nil
		})
		if got, err := p.Backlog(t.Context(), 0, false); err != nil || !got.RecordsEstimated {
			t.Fatalf("%+v, %v", got, err)
		}
		f.close(false)
		if open := fsys.OpenFiles(); len(open) > 0 {
			t.Errorf("these files are open: %v", open)
		}
	})
}
