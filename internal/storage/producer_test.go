package storage

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// send appends a batch of n records by producer id 7.
func send(t testing.TB, l *Log, epoch int16, sequence int32, n int, flags record.Attributes) (Appended, error) {
	t.Helper()
	b, h := build(t, record.BatchOptions{Flags: flags, Producer: &record.ProducerState{ID: 7, Epoch: epoch, BaseSequence: sequence}}, n, 10, 1)
	return l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, Unverified: true})
}

// TestSequences goes through the answers that Apache Kafka 4.4 gives.
func TestSequences(t *testing.T) {
	l := open(t, vfs.NewMem(), LogOptions{})
	for i := range int32(7) {
		if a, err := send(t, l, 3, 10*i, 10, 0); err != nil || a.FirstOffset != int64(10*i) {
			t.Fatalf("batch %d: %+v, %v", i, a, err)
		}
	}
	for i := int32(2); i < 7; i++ {
		a, err := send(t, l, 3, 10*i, 10, 0)
		if err != nil || !a.Duplicate || a.FirstOffset != int64(10*i) || a.LastOffset != int64(10*i+9) {
			t.Errorf("duplicate of batch %d: %+v, %v", i, a, err)
		}
	}
	var order *OutOfOrderSequenceError
	var epoch *InvalidProducerEpochError
	for _, c := range []struct {
		name     string
		epoch    int16
		sequence int32
		as       any
	}{
		{"older than the last five", 3, 10, &order},
		{"gap", 3, 80, &order},
		{"part of a batch", 3, 65, &order},
		{"new epoch, sequence not 0", 4, 70, &order},
		{"old epoch", 2, 70, &epoch},
		{"epoch -1", -1, 70, &epoch},
	} {
		if _, err := send(t, l, c.epoch, c.sequence, 10, 0); !errors.As(err, c.as) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if a, err := send(t, l, 4, 0, 1, 0); err != nil || a.FirstOffset != 70 {
		t.Errorf("new epoch from 0: %+v, %v", a, err)
	}
	if a, err := send(t, l, 4, 1, 1, 0); err != nil || a.FirstOffset != 71 {
		t.Errorf("next in the new epoch: %+v, %v", a, err)
	}
	if l.End().Offset != 72 {
		t.Errorf("log ends at %d", l.End().Offset)
	}
}

// TestRepeatedAfterKill: after a kill each of a producer's last five batches is recognised when it
// comes again, though segments were rolled between them.
func TestRepeatedAfterKill(t *testing.T) {
	for _, segmentBytes := range []int64{1, 700, 1 << 20} {
		fsys, c := newMem(t), testConfig()
		c.SegmentBytes = segmentBytes
		l := open(t, fsys, LogOptions{Config: c})
		repeat := func(i int32) (Appended, error) {
			b := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 7, BaseSequence: i}})
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, 200)})
			raw := b.Bytes()
			h, err := record.ParseHeader(raw)
			if err != nil {
				t.Fatal(err)
			}
			return l.AppendAsLeader(raw, h, LeaderAppend{LeaderEpoch: 1})
		}
		for i := range int32(12) {
			if a, err := repeat(i); err != nil || a.Duplicate {
				t.Fatalf("batch %d: %+v, %v", i, a, err)
			}
			if err := l.Flush(l.End().Offset); err != nil { // which writes the snapshot of a roll
				t.Fatal(err)
			}
		}
		point := l.DurableOffset()
		l.abandon()
		l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: point})
		for i := int32(7); i < 12; i++ {
			if a, err := repeat(i); err != nil || !a.Duplicate || a.FirstOffset != int64(i) {
				t.Errorf("segments of %d bytes: batch %d, sent again after a kill: %+v, %v", segmentBytes, i, a, err)
			}
		}
		if a, err := repeat(12); err != nil || a.Duplicate || a.FirstOffset != 12 {
			t.Errorf("segments of %d bytes: the next batch: %+v, %v", segmentBytes, a, err)
		}
		l.abandon()
	}
}

func TestSequenceWraps(t *testing.T) {
	l := open(t, vfs.NewMem(), LogOptions{})
	const last = 1<<31 - 1
	for _, sequence := range []int32{last - 4, last, 9} { // a producer that is not known may begin anywhere
		n := 10
		if sequence == last-4 {
			n = 4
		}
		if _, err := send(t, l, 0, sequence, n, 0); err != nil {
			t.Fatalf("sequence %d: %v", sequence, err)
		}
	}
	// The middle batch holds last, 0 … 8.
	if a, err := send(t, l, 0, last, 10, 0); err != nil || !a.Duplicate || a.FirstOffset != 4 {
		t.Errorf("duplicate of the batch that wraps: %+v, %v", a, err)
	}
}

func endTxn(t testing.TB, l *Log, epoch int16, coordinator int32, commit bool) error {
	t.Helper()
	b := record.AppendEndTxnBatch(nil, 7, epoch, record.EndTxnMarker{Commit: commit, CoordinatorEpoch: coordinator}, 1)
	h, err := record.ParseHeader(b)
	if err != nil {
		t.Fatal(err)
	}
	_, err = l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
	return err
}

// TestPlainBatchWithATransactionalID: somebody writes outside of transactions with the id of a
// transactional producer. That neither fences the producer nor passes for one of its batches.
func TestPlainBatchWithATransactionalID(t *testing.T) {
	for _, other := range []struct {
		epoch int16
		next  int32 // the sequence that would be accepted after the transaction
	}{{0, 1}, {32767, 0}} {
		l := open(t, vfs.NewMem(), LogOptions{})
		if _, err := send(t, l, other.epoch, 0, 1, 0); err != nil { // the log cannot know better yet
			t.Fatal(err)
		}
		write := func(sequence int32) {
			t.Helper()
			a, err := send(t, l, 0, sequence, 1, record.FlagTransactional)
			if err = errors.Join(err, endTxn(t, l, 0, 0, true)); err != nil || a.Duplicate {
				t.Errorf("transaction at sequence %d, beside epoch %d: %+v, %v", sequence, other.epoch, a, err)
			}
		}
		write(0)
		var state *InvalidTxnStateError
		if _, err := send(t, l, other.epoch, other.next, 1, 0); !errors.As(err, &state) {
			t.Errorf("plain batch of epoch %d after a transaction: %v", other.epoch, err)
		}
		write(1)
	}
}

func TestTransactions(t *testing.T) {
	fsys := vfs.NewMem()
	l := open(t, fsys, LogOptions{Config: patientConfig()})
	unstable := func(hw, want int64) {
		t.Helper()
		p, ok := l.producers.FirstUnstable(hw)
		if ok != (want >= 0) || ok && p.Offset != want {
			t.Errorf("first unstable offset is %d (%v), want %d", p.Offset, ok, want)
		}
	}
	mustAppend(t, l, 5, 10, 1)
	unstable(5, -1)
	if _, err := send(t, l, 0, 0, 5, record.FlagTransactional); err != nil { // offsets 5–9
		t.Fatal(err)
	}
	unstable(10, 5)
	var state *InvalidTxnStateError
	if _, err := send(t, l, 0, 5, 1, 0); !errors.As(err, &state) {
		t.Errorf("plain batch within a transaction: %v", err)
	}
	if err := endTxn(t, l, 1, 4, false); err != nil { // offset 10; transaction.version 2 bumps the epoch
		t.Fatal(err)
	}
	unstable(10, 5) // until the marker is below the high watermark
	unstable(11, -1)
	if _, err := send(t, l, 1, 0, 2, record.FlagTransactional); err != nil { // 11–12
		t.Fatal(err)
	}
	var fenced *CoordinatorFencedError
	if err := endTxn(t, l, 1, 3, true); !errors.As(err, &fenced) {
		t.Errorf("marker of an old coordinator: %v", err)
	}
	var old *InvalidProducerEpochError
	if err := endTxn(t, l, 0, 4, true); !errors.As(err, &old) {
		t.Errorf("marker of an old epoch: %v", err)
	}
	if err := endTxn(t, l, 2, 4, true); err != nil { // 13
		t.Fatal(err)
	}
	want := AbortedTxn{ProducerID: 7, FirstOffset: 5, LastOffset: 10, LastStableOffset: 11}
	check := func(when string) {
		t.Helper()
		for _, c := range []struct {
			from, upTo int64
			n          int
		}{{0, 20, 1}, {0, 6, 1}, {0, 5, 0}, {10, 14, 1}, {11, 14, 0}} {
			s, err := l.Read(c.from, 1, l.End(), true)
			if err != nil {
				t.Fatal(err)
			}
			got := s.Aborted(c.from, c.upTo)
			s.Release()
			if len(got) != c.n || c.n == 1 && got[0] != want {
				t.Errorf("%s: aborted in [%d, %d): %+v, %v", when, c.from, c.upTo, got, err)
			}
		}
	}
	check("live")
	if _, err := send(t, l, 2, 0, 1, record.FlagTransactional); err != nil { // 14, left open
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	// Kafka's own bytes for producer 7, offsets 5–9, marker 10, last stable offset 11.
	b, err := vfs.ReadFile(fsys, "/data/t-0/00000000000000000000.txnindex")
	if got := hex.EncodeToString(b); err != nil || got != "0000"+"0000000000000007"+"0000000000000005"+"000000000000000a"+"000000000000000b" {
		t.Errorf("transaction index is %s, %v", got, err)
	}
	for _, o := range []LogOptions{{Config: patientConfig(), Clean: true}, {Config: patientConfig()}} {
		l = open(t, fsys, o)
		check("reopened")
		unstable(15, 14)
		written := l.Producers().List()[0].LastTimestamp // the time of the write, since the batch has an old timestamp
		if p := l.Producers().List(); len(p) != 1 || p[0] != (ProducerState{ProducerID: 7, ProducerEpoch: 2, LastSequence: 0, LastTimestamp: written, CoordinatorEpoch: 4, CurrentTxnStartOffset: 14}) {
			t.Errorf("producers %+v", p)
		}
	}
	if err := fsys.Remove("/data/t-0/00000000000000000000.txnindex"); err != nil {
		t.Fatal(err)
	}
	if err := fsys.Remove("/data/t-0/00000000000000000015.snapshot"); err != nil {
		t.Fatal(err)
	}
	l = open(t, fsys, LogOptions{Config: patientConfig()})
	check("without its index")
}

// However many producers come, no more than MaxProducers are remembered: those go that have written
// nothing for longest.
func TestMaxProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 100
		d := loaded(t, DirOptions{FS: newMem(t), MaxProducers: most})
		var logs []*Log
		for i := range int32(3) {
			l, err := d.Create("t", i, topicID, testConfig())
			if err != nil {
				t.Fatal(err)
			}
			logs = append(logs, l)
		}
		send := func(l *Log, id int64, sequence int32, flags record.Attributes) Appended {
			t.Helper()
			b, _ := build(t, record.BatchOptions{Flags: flags, Producer: &record.ProducerState{ID: id, BaseSequence: sequence}}, 1, 10, time.Now().UnixMilli())
			return appendRaw(t, l, b)
		}
		remembered := func() (n int) {
			for _, l := range logs {
				n += len(l.Producers().List())
			}
			if count := d.budget.count.Load(); int(count) != n {
				t.Fatalf("%d producers are remembered, and counted are %d", n, count)
			}
			return n
		}
		send(logs[0], 1, 0, record.FlagTransactional)
		send(logs[1], 2, 0, 0)
		time.Sleep(time.Minute)
		for id := int64(1000); id < 1500; id++ { // one producer each, every so often
			time.Sleep(100 * time.Millisecond)
			synctest.Wait() // the trimming that may be due at this very moment
			send(logs[2], id, 0, 0)
			if id%50 == 0 {
				send(logs[1], 3, int32(id-1000)/50, 0)
			}
			if n := remembered(); n > most {
				t.Fatalf("%d producers are remembered", n)
			}
		}
		if !send(logs[1], 3, 9, 0).Duplicate || !send(logs[2], 1499, 0, 0).Duplicate {
			t.Error("a producer that wrote lately was forgotten")
		}
		if p := logs[0].Producers().List(); len(p) != 1 || p[0].ProducerID != 1 {
			t.Errorf("the producer of an open transaction was forgotten: %+v", p)
		}
		if p := logs[1].Producers().List(); len(p) != 1 || p[0].ProducerID != 3 {
			t.Errorf("one that wrote nothing for longest was not forgotten: %+v", p)
		}
		for id := int64(2000); id < 3000; id++ { // and all at once
			send(logs[id%3], id, 0, 0)
			if n := remembered(); n > most+len(logs) {
				t.Fatalf("%d producers are remembered", n)
			}
		}
		time.Sleep(2 * time.Second)
		if n := remembered(); n > most*9/10 {
			t.Errorf("%d producers are remembered, which leaves no room for more", n)
		}
		if p := logs[0].Producers().List(); !slices.ContainsFunc(p, func(p ProducerState) bool { return p.ProducerID == 1 }) {
			t.Error("the producer of an open transaction was forgotten")
		}
		if err := logs[0].TruncateTo(1); err != nil { // which builds the state anew
			t.Fatal(err)
		}
		remembered()
		if err := d.Delete(logs[2]); err != nil {
			t.Fatal(err)
		}
		logs = logs[:2]
		remembered()
		closeClean(t, d)
		if n := d.budget.count.Load(); n != 0 {
			t.Errorf("%d producers are counted of a directory that is closed", n)
		}
	})
}

// TestMaxProducersWithTimestampsAhead: many producers write with timestamps in the future. They do
// not outlive one that wrote after them.
func TestMaxProducersWithTimestampsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		d := loaded(t, DirOptions{FS: newMem(t), MaxProducers: 100})
		defer d.Close(ctx, 1, true)
		l := created(t, d, "t", topicID, testConfig())
		send := func(id int64, ahead time.Duration) Appended {
			b, _ := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id}}, 1, 10, time.Now().Add(ahead).UnixMilli())
			return appendRaw(t, l, b)
		}
		for id := range int64(98) {
			send(1000+id, time.Hour)
			time.Sleep(time.Millisecond)
		}
		send(1, 0)
		time.Sleep(2 * time.Second) // some are forgotten
		if n := len(l.Producers().List()); n > 90 {
			t.Errorf("%d producers are remembered", n)
		}
		if !send(1, 0).Duplicate {
			t.Error("the producer that wrote last was forgotten")
		}
	})
}

// TestProducerOfOldRecords: a producer copies records that are older than
// producer.id.expiration.ms. A batch that it repeats is recognised all the same, after a look at
// retention and after a kill.
func TestProducerOfOldRecords(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	send := func() Appended {
		old := time.Now().Add(-30 * 24 * time.Hour).UnixMilli()
		b, _ := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: 7}}, 1, 10, old)
		return appendRaw(t, l, b)
	}
	send()
	if _, err := l.Retain(time.Now(), 0); err != nil {
		t.Fatal(err)
	}
	if !send().Duplicate {
		t.Error("a repeated batch was written again")
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	point := l.DurableOffset()
	l.abandon()
	l = open(t, fsys, LogOptions{RecoveryPoint: point})
	defer l.abandon()
	if !send().Duplicate {
		t.Error("a batch that was repeated after a kill was written again")
	}
}

// A reader that pinned records is told which of them were aborted, also if retention has taken the
// segments meanwhile.
func TestAbortedAfterRetention(t *testing.T) {
	c := testConfig()
	c.SegmentBytes, c.Retention = 400, time.Millisecond
	l := open(t, vfs.NewMem(), LogOptions{Config: c})
	if _, err := send(t, l, 0, 0, 5, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	if err := endTxn(t, l, 0, 4, false); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		mustAppend(t, l, 5, 50, 10)
	}
	end := l.End()
	s, err := l.Read(0, 1<<20, end, true)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	if n, err := l.Retain(time.UnixMilli(100_000), end.Offset); n == 0 || err != nil {
		t.Fatalf("%d segments were deleted, %v", n, err)
	}
	if aborted := s.Aborted(0, end.Offset); len(aborted) != 1 || aborted[0].LastOffset != 5 {
		t.Errorf("aborted transactions %+v, want one with its marker at 5", aborted)
	}
}

// A reader of the first segment hears of a transaction in it that was aborted segments later.
func TestAbortedInALaterSegment(t *testing.T) {
	c := patientConfig()
	c.SegmentBytes = 400
	l := open(t, vfs.NewMem(), LogOptions{Config: c})
	if _, err := send(t, l, 0, 0, 5, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		mustAppend(t, l, 5, 50, 10)
	}
	if err := endTxn(t, l, 0, 4, false); err != nil {
		t.Fatal(err)
	}
	if n := len(*l.segments.Load()); n < 3 {
		t.Fatalf("the log has %d segments, want some between the records and their marker", n)
	}
	firstIsAborted(t, l, 5)
}

// firstIsAborted checks that a reader of the offsets below upTo hears of one aborted transaction,
// which begins at offset 0.
func firstIsAborted(t *testing.T, l *Log, upTo int64) {
	t.Helper()
	s, err := l.Read(0, 1, l.End(), true)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	if got := s.Aborted(0, upTo); len(got) != 1 || got[0].FirstOffset != 0 {
		t.Errorf("aborted transactions %+v, want the one that begins at 0", got)
	}
}

// A transaction is aborted, and the segment rolls, while a flush writes the producer snapshot of
// the segment before. After a kill readers still hear of the abort.
func TestAbortBesideSnapshot(t *testing.T) {
	fsys, c := newMem(t), patientConfig()
	c.SegmentBytes = 400
	l := open(t, fsys, LogOptions{Config: c})
	if _, err := send(t, l, 0, 0, 1, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, 5, 50, 10)
	mustAppend(t, l, 1, 10, 10)
	aborted := false
	fsys.Inject(func(op vfs.Op) error {
		if !aborted && op.Kind == vfs.OpSync && strings.Contains(op.Path, snapshotSuffix) {
			aborted = true
			if err := endTxn(t, l, 0, 4, false); err != nil {
				t.Error(err)
			}
			mustAppend(t, l, 5, 50, 10)
		}
		return nil
	})
	if err := l.Flush(l.End().Offset); err != nil || !aborted {
		t.Fatalf("the flush ends with %v, and wrote a snapshot: %v", err, aborted)
	}
	fsys.Inject(nil)
	l.abandon()
	l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: l.DurableOffset()})
	firstIsAborted(t, l, l.End().Offset)
}

// The disk is full when a log is closed, so that its transaction index cannot be written. The next
// start finds out which transactions were aborted.
func TestAbortBeforeCloseOnFullDisk(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{Config: patientConfig()})
	if _, err := send(t, l, 0, 0, 1, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	if err := endTxn(t, l, 0, 4, false); err != nil {
		t.Fatal(err)
	}
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, segment.TxnIndexSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	if full := new(ExhaustedError); !errors.As(l.Close(), &full) {
		t.Fatal("the log was closed although its transaction index could not be written")
	}
	fsys.Inject(nil)
	l = open(t, fsys, LogOptions{Config: patientConfig()})
	firstIsAborted(t, l, l.End().Offset)
}
