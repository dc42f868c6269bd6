package tiered

import (
	"context"
	"io"

	"ottla/internal/base/duty"
	"ottla/internal/base/ratelimit"
)

// A pacedReaderAt is read no faster than its limiter allows.
type pacedReaderAt struct {
	io.ReaderAt
	ctx     context.Context
	limiter *ratelimit.Limiter
}

func (r pacedReaderAt) ReadAt(b []byte, off int64) (int, error) {
	if err := r.limiter.Wait(r.ctx, len(b)); err != nil {
		return 0, err
	}
	duty.Advance(r.ctx)
	return r.ReaderAt.ReadAt(b, off)
}
