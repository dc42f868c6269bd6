package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
)

const firstSegment = "/d/a-0/00000000000000000000.log"

// A txnLog is a lone replica with the transactions of one producer. Transaction i has its record at
// offset 2i and its marker behind it. The epoch never changes, so only markers tell them apart.
type txnLog struct {
	*fixture
	mem     *vfs.Mem
	p       *Partition
	markers []int64 // their positions in the segment
}

// newTxnLog writes a transaction for each letter of fates, c or a. Values have valueBytes of
// padding.
func newTxnLog(t *testing.T, fates string, valueBytes int) *txnLog {
	l := &txnLog{mem: vfs.NewMem()}
	l.fixture = newFixture(t, l.mem, nil, "/d")
	l.p = l.lead([]int32{1}, []int32{1})
	for i, fate := range fates {
		l.write(int32(i), fmt.Sprintf("%c%d%s", fate, i, strings.Repeat(" ", valueBytes)), fate == 'c')
	}
	return l
}

func (l *txnLog) write(sequence int32, value string, commit bool) {
	log := l.p.view.Load().log
	b := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, BaseSequence: sequence}})
	b.Append(record.Record{Timestamp: 1, Value: []byte(value)})
	for _, raw := range [][]byte{b.Bytes(), record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{Commit: commit}, 1)} {
		h, err := record.ParseHeader(raw)
		l.ok(err)
		if h.Attributes.Control() {
			l.markers = append(l.markers, int64(log.End().Pos))
		}
		_, err = log.AppendAsLeader(raw, h, storage.LeaderAppend{Unverified: true})
		l.ok(err)
	}
	l.ok(log.Flush(log.End().Offset))
}

// restart stops or kills the broker, lets change work on its disk, and starts it.
func (l *txnLog) restart(clean bool, change func()) {
	if clean {
		l.close(true)
	}
	l.mem = l.mem.Crash(1, nil)
	if !clean {
		_ = l.set.Close(l.t.Context())
		for _, d := range l.dirs {
			_ = d.Close(l.t.Context(), 5, false) // its disk is gone
		}
		l.set = nil
	}
	if change != nil {
		change()
	}
	l.fixture = newFixture(l.t, l.mem, nil, "/d")
	l.p = l.lead([]int32{1}, []int32{1})
	synctest.Wait()
}

// flip changes the lowest bit of bytes of the segment.
func (l *txnLog) flip(positions ...int64) { l.xor(1, positions...) }

// xor changes the bits of mask in bytes of the segment.
func (l *txnLog) xor(mask byte, positions ...int64) {
	f, err := l.mem.OpenReadWrite(firstSegment)
	l.ok(err)
	for _, pos := range positions {
		b := make([]byte, 1)
		_, err = f.ReadAt(b, pos)
		l.ok(err)
		_, err = f.WriteAt([]byte{b[0] ^ mask}, pos)
		l.ok(err)
	}
	l.ok(errors.Join(f.Sync(), f.Close()))
}

// consume reads as a read_committed consumer does, up to the high watermark or an error. It fails
// the test if the consumer would wait without an error.
func (l *txnLog) consume(offset int64) (values []string, err error) {
	for offset < l.p.HighWatermark() {
		r, err := l.p.Read(ReadOptions{Offset: offset, MaxBytes: 1 << 20, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: ReadCommitted})
		if err != nil {
			return values, err
		}
		b := make([]byte, r.Slice.Size())
		_, err = r.Slice.ReadInto(b)
		r.Slice.Release()
		if l.ok(err); len(b) == 0 {
			l.t.Fatalf("after %q the consumer waits at offset %d", values, offset)
		}
		for aborting := false; len(b) > 0; {
			h, err := record.ParseHeader(b)
			l.ok(errors.Join(err, record.CheckCRC(b)))
			for len(r.Aborted) > 0 && r.Aborted[0].FirstOffset <= h.LastOffset() {
				aborting, r.Aborted = true, r.Aborted[1:]
			}
			if h.Attributes.Control() {
				marker, _, err := record.ParseEndTxnMarker(b)
				l.ok(err)
				aborting = aborting && marker.Commit
			} else if !aborting && h.HasProducer() {
				l.ok(record.Iterate(b, func(r record.Record) error {
					values = append(values, strings.TrimSpace(string(r.Value)))
					return nil
				}))
			}
			offset, b = h.NextOffset(), b[h.Size():]
		}
	}
	return values, nil
}

// committed returns the values of the committed transactions from number first on.
func committed(fates string, first int) (values []string) {
	for i, fate := range fates {
		if fate == 'c' && i >= first {
			values = append(values, fmt.Sprint("c", i))
		}
	}
	return values
}

func (l *txnLog) expect(when string, offset int64, want []string) {
	l.t.Helper()
	if got, err := l.consume(offset); err != nil || !slices.Equal(got, want) {
		l.t.Errorf("%s: read %q, %v; want %q", when, got, err, want)
	}
}

// eachMarkerCase runs f for several outcomes, after a kill and after a clean stop. With the larger
// values the first marker lies before the last index entry, where a start checks no CRC.
func eachMarkerCase(t *testing.T, f func(l *txnLog, fates string, clean bool)) {
	for _, fates := range []string{"a", "c", "ac", "ca", "acc", "cac", "aac"} {
		for _, clean := range []bool{false, true} {
			for _, valueBytes := range []int{0, 5000} {
				t.Run(fmt.Sprintf("%s,clean=%t,bytes=%d", fates, clean, valueBytes), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { f(newTxnLog(t, fates, valueBytes), fates, clean) })
				})
			}
		}
	}
}

// TestMarkerWithOneCorruptByte: the marker is restored, whichever field is hit.
func TestMarkerWithOneCorruptByte(t *testing.T) {
	for _, at := range []int64{11, 50, 69} { // its length, its producer id, commit or abort
		eachMarkerCase(t, func(l *txnLog, fates string, clean bool) {
			l.restart(clean, func() { l.flip(l.markers[0] + at) })
			l.expect(fmt.Sprint("byte ", at), 0, committed(fates, 0))
		})
	}
}

// TestMarkerBeyondRepair: a consumer gets the committed records or an error, also after more
// starts. It can go on once the records before the marker are deleted.
func TestMarkerBeyondRepair(t *testing.T) {
	eachMarkerCase(t, func(l *txnLog, fates string, clean bool) {
		l.restart(clean, func() { l.flip(l.markers[0]+50, l.markers[0]+69, l.markers[0]+75) })
		for _, clean := range []bool{false, true, false} {
			got, err := l.consume(0)
			if refused := errors.As(err, new(*storage.CorruptError)); refused && len(got) > 0 || !refused && (err != nil || !slices.Equal(got, committed(fates, 0))) {
				l.t.Fatalf("read %q, %v", got, err)
			}
			l.restart(clean, nil)
		}
		_, _, err := l.p.DeleteRecords(t.Context(), 1)
		l.ok(err)
		l.expect("after DeleteRecords", 1, committed(fates, 1))
		l.ok(l.p.view.Load().log.SaveStart())
		l.restart(false, nil)
		l.expect("after DeleteRecords and a kill", 1, committed(fates, 1))
	})
}

// TestUnresolvedTransactionsAreAccepted: no follower copies the gap, until an operator runs the
// command that the error names. The transaction index still knows what was aborted.
func TestUnresolvedTransactionsAreAccepted(t *testing.T) {
	for _, fates := range []string{"acc", "cac"} {
		synctest.Test(t, func(t *testing.T) {
			l := newTxnLog(t, fates, 0)
			l.restart(false, func() { l.flip(l.markers[0]+50, l.markers[0]+69, l.markers[0]+75) })
			if _, err := l.consume(0); err == nil || !strings.Contains(err.Error(), "ottla log accept-loss") {
				t.Fatalf("%s: %v", fates, err)
			}
			if !l.p.HasUnresolvedTxns() {
				t.Errorf("%s: health is not told", fates)
			}
			if got := l.read(l.p, 0, ReadReplica); len(got) != 1 {
				t.Errorf("%s: a follower is sent %q", fates, got)
			}
			if _, err := l.p.Read(ReadOptions{Offset: 1, MaxBytes: 1000, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: ReadReplica}); !errors.As(err, new(*storage.CorruptError)) {
				t.Errorf("%s: a follower at the gap: %v", fates, err)
			}
			losses, err := storage.ListLosses(l.mem, "/d")
			l.ok(err)
			l.restart(true, func() { l.ok(losses[0].Accept(l.mem)) })
			l.expect(fates, 0, committed(fates, 0))
			l.restart(false, nil)
			l.expect(fates+" after a kill", 0, committed(fates, 0))
		})
	}
}

// TestCorruptRecordsInTransaction: corruption within a batch of records hides no marker, so
// consumers go on behind it.
func TestCorruptRecordsInTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTxnLog(t, "ccac", 100)
		l.restart(false, func() { l.flip(l.markers[1]-10, l.markers[1]-20) })
		l.expect("after a kill", 0, []string{"c0", "c3"})
	})
}

// TestTornMarkerIsSentAgain: a crash interrupts the write of a marker. The transaction is simply
// still open, and the coordinator's retry ends it.
func TestTornMarkerIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTxnLog(t, "c", 0)
		l.restart(false, func() {
			f, err := l.mem.OpenReadWrite(firstSegment)
			l.ok(err)
			l.ok(errors.Join(f.Truncate(l.markers[0]+70), f.Close()))
		})
		log := l.p.view.Load().log
		if u, ok := log.IntegrityKeeper().Unresolved(); ok || log.Producers().List()[0].CurrentTxnStartOffset != 0 {
			t.Errorf("unresolved: %t, %+v; producers %+v", ok, u, log.Producers().List())
		}
	})
}

// replayWithCorruptByte writes two batches of a transaction in epoch 0x70, and its marker if ended
// is set. It changes a byte of the last of these, and returns the producer as a replay finds it.
func replayWithCorruptByte(t *testing.T, ended, sealed bool, at int64, mask byte) storage.ProducerState {
	l := newTxnLog(t, "", 0)
	log, small := l.p.view.Load().log, l.config.Log
	if sealed {
		small.SegmentBytes = 16_000
		log.SetConfig(small)
	}
	second := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, Epoch: 0x70, BaseSequence: 1}})
	second.Append(record.Record{Timestamp: 1, Value: []byte("second")})
	l.send(txnRecord(0x70, "first"))
	at += int64(log.End().Pos)
	l.send(second.Bytes())
	if ended {
		l.send(commitMarker(0x71))
	}
	for range 4 { // a start checks the CRCs behind the last index entry
		l.append(l.p, strings.Repeat(" ", 5000))
	}
	l.restart(true, func() {
		l.xor(mask, at)
		entries, err := l.mem.ReadDir("/d/a-0")
		l.ok(err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".snapshot") {
				l.ok(l.mem.Remove("/d/a-0/" + e.Name()))
			}
		}
	})
	return l.p.view.Load().log.Producers().List()[0]
}

// TestCorruptHeaderMisleadsNoReplay: a replay reads mostly headers. A corrupt one hides no marker,
// or the transaction would take the outcome of the next one. It lowers no epoch, or the
// transaction's own marker would be taken for a later one's.
func TestCorruptHeaderMisleadsNoReplay(t *testing.T) {
	const secondBatchSize = 74
	for _, sealed := range []bool{false, true} {
		for at := range int64(record.HeaderSize) {
			for _, mask := range []byte{0x10, 0x30} {
				for name, c := range map[string]struct {
					ended bool
					at    int64
				}{"batch": {true, at}, "marker": {true, secondBatchSize + at}, "batch of an open transaction": {false, at}} {
					synctest.Test(t, func(t *testing.T) {
						if p := replayWithCorruptByte(t, c.ended, sealed, c.at, mask); p.CurrentTxnStartOffset >= 0 && (c.ended || p.ProducerEpoch != 0x70) {
							t.Errorf("byte %d of the %s changed by %#x (sealed: %t): the producer is %+v", at, name, mask, sealed, p)
						}
					})
				}
			}
		}
	}
}

// TestLostTailOnFullDisk: a lone replica leads once it has saved its unresolved transactions. After
// an append, nothing else would tell a later start of them.
func TestLostTailOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, fullUntil := newTxnLog(t, "c", 0), time.Now().Add(2*openRetry)
		l.restart(true, func() {
			f, err := l.mem.OpenReadWrite(firstSegment)
			l.ok(err)
			l.ok(errors.Join(f.Truncate(l.markers[0]), f.Close()))
			l.mem.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpOpen && strings.Contains(op.Path, "ottla-unresolved") && time.Now().Before(fullUntil) {
					return syscall.ENOSPC
				}
				return nil
			})
		})
		l.write(1, "c1", true)
		l.restart(false, nil)
		if !l.p.IsLeader() || !l.p.HasUnresolvedTxns() {
			t.Errorf("leads: %t; has unresolved transactions: %t", l.p.IsLeader(), l.p.HasUnresolvedTxns())
		}
	})
}
