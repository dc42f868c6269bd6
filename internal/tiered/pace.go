package tiered

import (
	"context"
	"io"
	"math"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

// A pace holds up those who share it, so that they move no more than rate bytes a second together.
type pace struct {
	rate func() int64
	mu   sync.Mutex
	free time.Time // when what was let through so far has had its time
}

// wait returns when n bytes more may be moved, or ctx ends.
func (p *pace) wait(ctx context.Context, n int) error {
	rate := p.rate()
	if rate == math.MaxInt64 {
		return nil
	}
	p.mu.Lock()
	now := time.Now()
	if p.free.Before(now) {
		p.free = now
	}
	held := p.free.Sub(now)
	p.free = p.free.Add(time.Duration(float64(n) / float64(max(rate, 1)) * float64(time.Second)))
	p.mu.Unlock()
	return sleep.For(ctx, held)
}

// A pacedReaderAt is read at a pace.
type pacedReaderAt struct {
	io.ReaderAt
	ctx  context.Context
	pace *pace
}

func (r pacedReaderAt) ReadAt(b []byte, off int64) (int, error) {
	if err := r.pace.wait(r.ctx, len(b)); err != nil {
		return 0, err
	}
	return r.ReaderAt.ReadAt(b, off)
}

// A pacedReader is read at a pace.
type pacedReader struct {
	io.Reader
	ctx  context.Context
	pace *pace
}

func (r pacedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if held := r.pace.wait(r.ctx, n); held != nil {
		return 0, held
	}
	return n, err
}
