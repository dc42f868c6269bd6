package storage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// A receiver is the client of a stream. It takes delay for each step.
type receiver struct {
	bytes.Buffer
	delay time.Duration
	gone  error
}

func (r *receiver) Err() error { return r.gone }

// respond plans a response from an offset on, and sends it.
func (l *coldLog) respond(ctx context.Context, budget *ReadBudget, to *receiver, offset int64, maxBytes int) error {
	s, err := l.Plan(iosched.Read, offset, maxBytes, l.End(), true)
	if err != nil {
		return err
	}
	defer s.Release()
	return sendPlanned(ctx, budget, to, s)
}

func sendPlanned(ctx context.Context, budget *ReadBudget, to *receiver, s Slice) error {
	var stream Stream
	defer stream.Close()
	stream.Add(budget, &s)
	for at := 0; at < s.Size(); time.Sleep(to.delay) {
		n, err := stream.Next(ctx, to, &s, at)
		if err == nil {
			_, err = s.SendRange(to, at, n)
		}
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// countReads evicts the log, and counts the bytes that are then loaded, and read from the page
// cache. A load takes a millisecond.
func (l *coldLog) countReads() (loaded, read *atomic.Int64) {
	loaded, read = new(atomic.Int64), new(atomic.Int64)
	l.fsys.DropCaches()
	l.fsys.Inject(func(op vfs.Op) error {
		switch {
		case !strings.HasSuffix(op.Path, segment.LogSuffix):
		case op.Kind == vfs.OpPrefetch:
			loaded.Add(int64(op.Bytes))
			time.Sleep(time.Millisecond)
		case op.Kind == vfs.OpRead:
			read.Add(int64(op.Bytes))
		}
		return nil
	})
	return loaded, read
}

func TestPlanReadsOnlyHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 5, 900<<10, true)
		loaded, _ := l.countReads()
		for maxBytes, want := range map[int]int64{1 << 20: l.stored[2].Size, 100 << 10: 0} {
			s, err := l.Plan(iosched.Read, 2, maxBytes, l.End(), false)
			if err != nil || int64(s.Size()) != want || want > 0 && s.Size()+s.Spared != maxBytes {
				t.Errorf("of %d bytes, a plan has %d and spares %d, error %v; want %d", maxBytes, s.Size(), s.Spared, err, want)
			}
			s.Release()
		}
		if loaded.Load() > 8<<10 {
			t.Errorf("the plans have loaded %d bytes", loaded.Load())
		}
	})
}

func TestReadersShareLoadAndVerification(t *testing.T) {
	const readers = 10
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 6, 700<<10, false)
		noError(t, l.Flush(l.End().Offset))
		loaded, read := l.countReads()
		budget := NewReadBudget(1 << 30)
		var reading sync.WaitGroup
		for range readers {
			reading.Go(func() {
				var got receiver
				if err := l.respond(t.Context(), budget, &got, 0, 50<<20); err != nil || !bytes.Equal(got.Bytes(), l.written) {
					t.Errorf("a reader gets %d of %d bytes, error %v", got.Len(), len(l.written), err)
				}
			})
		}
		reading.Wait()
		size := int64(len(l.written))
		if verified := read.Load() - readers*size; loaded.Load() > size*21/20 || verified < size || verified > size*6/5 { // a Mem sends by reading
			t.Errorf("of %d bytes, %d were loaded and %d verified", size, loaded.Load(), verified)
		}
	})
}

// No corrupt byte is sent. After an intact batch the rest is padding. A corrupt first batch ends
// the response, and the next plan knows of it.
func TestStreamMeetsCorruption(t *testing.T) {
	for _, victim := range []int{2, 3, 7} {
		for at, restored := range map[int64]bool{5000: false, 10: false, 6: true, 15: true} { // a record, the length, the base offset, the leader epoch
			synctest.Test(t, func(t *testing.T) {
				l := newColdLog(t, 10, 400<<10, true)
				noError(t, l.Flush(l.End().Offset))
				l.flip(victim, at, 2)
				var got receiver
				err := l.respond(t.Context(), NewReadBudget(1<<30), &got, 2, 50<<20)
				want := l.written[l.stored[2].Pos:]
				if !restored {
					want = l.written[l.stored[2].Pos:l.stored[victim].Pos]
				}
				if isCorrupt := errors.As(err, new(*CorruptError)); isCorrupt != (len(want) == 0) || !bytes.HasPrefix(got.Bytes(), want) {
					t.Fatalf("byte %d of batch %d: the client gets %d bytes and the error %v, want %d intact ones", at, victim, got.Len(), err, len(want))
				}
				if rest := got.Bytes()[len(want):]; bytes.Count(rest, []byte{0}) < len(rest)-61 {
					t.Errorf("byte %d of batch %d: the %d bytes after the intact batches are no padding", at, victim, len(rest))
				}
				s, err := l.Plan(iosched.Read, int64(victim), 1<<20, l.End(), true)
				if s.Release(); errors.As(err, new(*CorruptError)) == restored {
					t.Errorf("byte %d of batch %d: the next plan has the error %v", at, victim, err)
				}
			})
		}
	}
}

// A reader waits while another has the budget, but no longer than windowHeldFor.
func TestReadersTakeTurns(t *testing.T) {
	for delay, wait := range map[time.Duration]time.Duration{100 * time.Millisecond: 400 * time.Millisecond, time.Minute: windowHeldFor} {
		synctest.Test(t, func(t *testing.T) {
			l := newColdLog(t, 8, 900<<10, true)
			loaded, _ := l.countReads()
			budget, began := NewReadBudget(leastWindow), time.Now()
			var first sync.WaitGroup
			first.Go(func() { _ = l.respond(t.Context(), budget, &receiver{delay: delay}, 0, 4<<20) })
			defer first.Wait()
			time.Sleep(50 * time.Millisecond)
			if n := loaded.Load(); n > leastWindow+stretchBytes {
				t.Errorf("%d bytes are loaded ahead of a slow client", n)
			}
			noError(t, l.respond(t.Context(), budget, new(receiver), 7, 1<<20))
			if took := time.Since(began); took < wait || took > wait+100*time.Millisecond {
				t.Errorf("beside a client that takes %v for a batch, another is served after %v, want %v", delay, took, wait)
			}
		})
	}
}

func TestNothingIsLoadedForGoneClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 4, 900<<10, true)
		loaded, _ := l.countReads()
		budget := NewReadBudget(1 << 30)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		closed, stopped := l.respond(t.Context(), budget, &receiver{gone: io.EOF}, 0, 50<<20), l.respond(ended, budget, new(receiver), 0, 50<<20)
		if !errors.Is(closed, io.EOF) || !errors.Is(stopped, context.Canceled) || loaded.Load() > 8<<10 {
			t.Errorf("the responses end with %v and %v, after loading %d bytes", closed, stopped, loaded.Load())
		}
		if !budget.free.TryAcquire(budget.bytes) || budget.streams.Load() != 0 {
			t.Error("the budget is not free")
		}
	})
}

func TestManyResponsesAreShort(t *testing.T) {
	budget, large := NewReadBudget(1<<30), Slice{size: 1 << 20}
	streams := make([]Stream, 128)
	for i := range streams {
		streams[i].Add(budget, &large)
	}
	if !streams[0].Add(budget, &large) {
		t.Error("one of 128 responses may have more than 2 MiB")
	}
	for i := range streams[1:] {
		streams[i+1].Close()
	}
	if streams[0].Add(budget, &large) {
		t.Error("the only response is full at 3 MiB")
	}
}

// A leader that was replaced truncates its log, while a response to a follower is still under way.
func TestStreamEndsAtTruncation(t *testing.T) {
	for _, kept := range []int64{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			l := newColdLog(t, 4, 900<<10, false)
			noError(t, l.Flush(l.End().Offset))
			l.fsys.DropCaches()
			s, err := l.Plan(iosched.Replication, 0, 50<<20, l.End(), true)
			noError(t, err)
			defer s.Release()
			noError(t, l.TruncateTo(kept))
			if rest := (Slice{pin: s.pin, pos: l.stored[3].Pos, size: 1}); rest.stretchSize() != 1 { // the stream would exhaust the memory
				t.Fatalf("a stretch beyond the end has %d bytes", rest.stretchSize())
			}
			var got receiver
			err = sendPlanned(t.Context(), NewReadBudget(1<<30), &got, s)
			if err == nil || !bytes.Equal(got.Bytes(), l.written[:l.stored[kept].Pos]) {
				t.Errorf("the follower gets %d bytes and the error %v, want %d and an error", got.Len(), err, l.stored[kept].Pos)
			}
		})
	}
}
