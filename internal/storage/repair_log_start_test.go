package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// newTxnLog appends a batch for each letter of kinds: p is a plain one, t one of a transaction, and
// c and a commit and abort that. A bar begins a segment.
func newTxnLog(t *testing.T, kinds string) *listedLog {
	l := &listedLog{t: t, mem: newMem(t), config: patientConfig()}
	l.d = loaded(t, dirOptions(l.mem))
	t.Cleanup(func() { _ = l.d.Close(t.Context(), 1, false) })
	l.Log = created(t, l.d, "t", topicID, l.config)
	var sequence int32
	for _, kind := range kinds {
		switch kind {
		case '|':
			l.ok(l.sealIf(func(*segment.Active) bool { return true }))
			continue
		case 'p':
			mustAppend(t, l.Log, 1, 10, 1)
		case 't':
			_, err := send(t, l.Log, 0, sequence, 1, record.FlagTransactional)
			l.ok(err)
			sequence++
		default:
			l.ok(endTxn(t, l.Log, 0, 0, kind == 'c'))
		}
		b, err := l.Batch(l.End().Offset-1, nil)
		l.ok(err)
		l.batches = append(l.batches, b)
	}
	l.ok(l.Flush(l.End().Offset))
	return l
}

// A segment loses its end, and the log starts within that gap. The repair brings back no marker
// below the log start, and yet leaves no transaction open and no aborted record committed.
func TestRepairAcrossLogStart(t *testing.T) {
	for _, c := range []struct {
		name, kinds       string
		base, from, start int64 // of the segment, of the gap and of the log
		abortedRecord     int64 // 0 for none
	}{
		{"a marker is deleted", "tcpp|", 0, 1, 2, 0},
		{"its transaction began in a deleted segment", "t|cpp|", 1, 1, 2, 0},
		{"an abort marker returns", "ppta|", 0, 1, 2, 2},
		{"both", "tctap|", 0, 1, 2, 2},
	} {
		for _, hasSnapshots := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s,snapshots=%t", c.name, hasSnapshots), func(t *testing.T) {
				l := newTxnLog(t, c.kinds)
				end := l.End().Offset
				restart := func(damage func()) {
					l.ok(l.d.Close(t.Context(), 1, false))
					damage()
					l.d = loaded(t, dirOptions(l.mem))
					l.Log = l.d.Logs()[0]
				}
				removeSnapshots := func() {
					for offset := c.base + 1; offset <= end; offset++ {
						l.ok(l.dir.remove(l.producers.snapshotPath(offset)))
					}
				}
				_, err := l.DeleteRecordsBefore(c.start)
				l.ok(err)
				l.restart(true)
				restart(func() {
					// The tear is in the first batch of the gap.
					size := len(slices.Concat(l.batches[c.base:c.from]...)) + 5
					path := l.segments.files(c.base).Path(segment.LogSuffix)
					b, err := vfs.ReadFile(l.mem, path)
					l.ok(err)
					l.ok(vfs.WriteFileAtomic(l.mem, path, b[:size]))
					if !hasSnapshots {
						removeSnapshots()
					}
				})
				l.wantMissing("at the start", offsetRange(c.from, end)...)
				l.ok(l.repair(c.from))
				for _, when := range []string{"after the repair", "after a replay of the segment"} {
					l.wantMissing(when)
					if first, ok := l.producers.FirstUnstable(end); ok {
						t.Errorf("%s a transaction is open from offset %d on", when, first.Offset)
					}
					aborted, _ := l.Aborted(c.start, end)
					covers := func(a AbortedTxn) bool { return a.FirstOffset <= c.abortedRecord && c.abortedRecord < a.LastOffset }
					if c.abortedRecord > 0 && !slices.ContainsFunc(aborted, covers) {
						t.Errorf("%s the aborted transactions are %+v", when, aborted)
					}
					restart(removeSnapshots)
				}
			})
		}
	}
}

// A trim deletes a segment during its repair. The transaction that is open after it stays open.
func TestTrimDuringRepair(t *testing.T) {
	l := newTxnLog(t, "pppp|t|p")
	l.ok(l.d.Close(t.Context(), 1, true))
	path := l.segments.files(0).Path(segment.LogSuffix)
	b, err := vfs.ReadFile(l.mem, path)
	l.ok(err)
	l.ok(vfs.WriteFileAtomic(l.mem, path, b[:len(l.batches[0])]))
	l.d = loaded(t, dirOptions(l.mem))
	l.Log = l.d.Logs()[0]
	l.wantMissing("at the start", 1, 2, 3)

	err = l.RepairSegment(l.Integrity().Ranges[0], l.End().Offset, func(from, _ int64) ([]byte, error) {
		_, err := l.DeleteRecordsBefore(5)
		return l.batches[from], err
	})
	if !errors.Is(err, errChanged) || l.Integrity().HasUnresolved() {
		t.Errorf("the repair returns %v, and leaves the ranges %+v", err, l.Integrity().All())
	}
}
