package tiered

import (
	"context"
	"fmt"
	"io"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/objstore"
)

// A stream reads a part of an object. If the store cuts it off, it goes on from there.
type stream struct {
	ctx      context.Context
	store    objstore.Store
	name     string
	pos, end int64         // what is left to read
	in       io.ReadCloser // nil: to be opened
	failures int           // since the last byte
	backoff  sleep.Backoff
	// mayBeShort says that nobody knows how long the object is. Then one that ends early, with
	// io.ErrUnexpectedEOF, was not cut off.
	mayBeShort bool
}

// patient is how often in a row a stream may fail. The pauses between double, and make 1.5 s.
const (
	patient    = 5
	firstPause = 100 * time.Millisecond
)

// openObject returns a stream of n bytes of an object, from byte pos on. It must be closed.
func openObject(ctx context.Context, store objstore.Store, name string, pos, n int64) *stream {
	return &stream{ctx: ctx, store: store, name: name, pos: pos, end: pos + n, backoff: sleep.Backoff{Min: firstPause, Max: time.Second}}
}

// Read implements io.Reader.
func (s *stream) Read(b []byte) (n int, err error) {
	for s.pos < s.end {
		if s.in == nil {
			s.in, err = s.store.Get(s.ctx, s.name, s.pos, s.end-s.pos)
		}
		if err == nil {
			n, err = s.in.Read(b)
		}
		if s.pos += int64(n); n > 0 {
			duty.Advance(s.ctx)
			s.failures = 0
			s.backoff.Reset()
			return n, nil
		}
		if err == nil {
			continue
		}
		s.Close()
		s.failures++
		//nolint:errorlint // Only the bare error means a short object. A failed request may wrap it.
		if err == io.ErrUnexpectedEOF && s.mayBeShort || s.failures == patient || s.backoff.Wait(s.ctx) != nil {
			return 0, err
		}
	}
	return 0, io.EOF
}

// readObject reads an object of unknown length, up to limit bytes. It returns what it has read
// also with an error. That wraps io.ErrUnexpectedEOF if the object is shorter than limit.
func readObject(ctx context.Context, store objstore.Store, name string, limit int64) ([]byte, error) {
	s := openObject(ctx, store, name, 0, limit)
	s.mayBeShort = true
	defer s.Close()
	b, err := io.ReadAll(s)
	if err != nil {
		err = fmt.Errorf("read %s: %w", s.name, err)
	}
	return b, err
}

// Close ends the reading.
func (s *stream) Close() {
	if s.in != nil {
		_ = s.in.Close() // it was only read
		s.in = nil
	}
}
