package storage

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// The contents of a response are decided first, by [Log.Plan], which reads only headers. Its old
// records are then loaded and verified while it is sent, a few stretches ahead of the socket. So a
// byte is loaded only because a response sends it, and soon before that.

const (
	// stretchBytes is about how many bytes are loaded and verified at once. A batch is not divided.
	stretchBytes = 1 << 20
	// A response loads ahead a windowShare of the [ReadBudget], within these bytes.
	windowShare, leastWindow, mostWindow = 32, 2 * stretchBytes, 8 * stretchBytes
	// windowHeldFor is how long a response counts against the budget. A client that reads slowly,
	// or a disk that hangs, must not keep all others waiting. The response continues after that. If
	// its bytes are evicted before they are sent, it loads them again.
	windowHeldFor = time.Second
	// plannedBytes is how many bytes the unsent large responses share. With many readers each
	// response is short, so that it is complete before its client gives up.
	plannedBytes = 256 << 20
)

// A ReadBudget bounds the bytes that a node has loaded for responses and not sent yet, so that the
// page cache can keep them. Responses beyond it wait, the oldest first. Many goroutines may use it.
type ReadBudget struct {
	free          *semaphore.Weighted
	bytes, window int64
	streams       atomic.Int64 // that have a large slice
}

// NewReadBudget returns a budget of so many bytes.
func NewReadBudget(bytes int64) *ReadBudget {
	return &ReadBudget{free: semaphore.NewWeighted(bytes), bytes: bytes, window: min(max(bytes/windowShare, leastWindow), mostWindow)}
}

// A Stream loads the slices of one response ahead of their sending. One goroutine adds them all,
// and then sends them in that order. The zero value has none. Close must come before their release.
type Stream struct {
	budget             *ReadBudget // nil until there is a large slice
	planned, coldBytes int64       // of the large slices, and of the cold ones among them
	cold               []Slice     // what is left of those beyond ahead; they share the pins of the originals

	ahead      []*stretch // that are loaded or being loaded, and not sent
	aheadBytes int64
	loading    sync.WaitGroup

	held  int64       // of the budget
	lapse *time.Timer // gives held back; nil until the stream has had its turn
}

// A stretch is whole batches of one slice.
type stretch struct {
	Slice
	loaded chan struct{}
}

// Add adds a slice, and reports whether the response has its share of plannedBytes.
func (st *Stream) Add(budget *ReadBudget, s *Slice) (full bool) {
	if s.size <= SmallRange {
		return false
	}
	if st.budget == nil {
		st.budget = budget
		budget.streams.Add(1)
	}
	if st.planned += int64(s.size); s.cold {
		st.cold, st.coldBytes = append(st.cold, *s), st.coldBytes+int64(s.size)
	}
	return st.planned*budget.streams.Load() >= plannedBytes
}

// A Client is the receiver of a response.
type Client interface {
	// Err returns an error if the client has gone.
	Err() error
}

// Next returns how many bytes of a slice above SmallRange to send next, from byte at on. It waits
// until they are loaded. The bytes of the last call count as sent. It fails only if ctx has ended
// or the client has gone: [Slice.SendRange] meets the errors of the disk.
func (st *Stream) Next(ctx context.Context, to Client, s *Slice, at int) (int, error) {
	if !s.cold {
		return s.size - at, nil
	}
	if err := st.awaitTurn(ctx); err != nil {
		return 0, err
	}
	if err := to.Err(); err != nil {
		return 0, err
	}
	for len(st.cold) > 0 && st.aheadBytes < st.budget.window {
		st.loadNext(ctx)
	}
	next := st.ahead[0]
	st.ahead, st.aheadBytes = st.ahead[1:], st.aheadBytes-int64(next.size)
	select {
	case <-next.loaded:
		return next.size, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// awaitTurn waits until the budget has the stream's window, or its first batch if that is larger.
// A stream waits only once: otherwise many readers would all be slow, and none would finish.
func (st *Stream) awaitTurn(ctx context.Context) error {
	if st.lapse != nil {
		return nil
	}
	b := st.budget
	held := min(max(b.window, st.cold[0].stretchSize()), st.coldBytes, b.bytes)
	if err := b.free.Acquire(ctx, held); err != nil {
		return err
	}
	st.held, st.lapse = held, time.AfterFunc(windowHeldFor, func() { b.free.Release(held) })
	return nil
}

// loadNext takes a stretch off the first cold slice, and starts to load it.
func (st *Stream) loadNext(ctx context.Context) {
	rest := &st.cold[0]
	next := &stretch{*rest, make(chan struct{})}
	next.size = int(rest.stretchSize())
	if rest.pos, rest.size = rest.pos+int64(next.size), rest.size-next.size; rest.size == 0 {
		st.cold = st.cold[1:]
	}
	st.ahead, st.aheadBytes = append(st.ahead, next), st.aheadBytes+int64(next.size)
	st.loading.Go(func() {
		defer close(next.loaded)
		next.load(ctx)
	})
}

// stretchSize returns the bytes of the slice's first stretch, at least one.
func (s *Slice) stretchSize() int64 {
	if s.size > stretchBytes {
		before, after := s.pin.BatchesAround(s.pos + stretchBytes)
		if before > s.pos {
			return before - s.pos
		}
		if after > s.pos { // else the segment was truncated since the plan
			return min(after-s.pos, int64(s.size))
		}
	}
	return int64(s.size)
}

// Close waits for the loads that have begun, and empties the stream.
func (st *Stream) Close() {
	if st.budget == nil {
		return
	}
	st.loading.Wait()
	if st.lapse != nil && st.lapse.Stop() {
		st.budget.free.Release(st.held)
	}
	st.budget.streams.Add(-1)
	*st = Stream{}
}
