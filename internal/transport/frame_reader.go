package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"
)

const (
	// readAhead is the read buffer that a connection keeps while idle. Most requests
	// fit, size included, and then cost one read.
	readAhead = 1024
	// firstStep is how much of a frame is believed before its bytes are there. Were it much,
	// clients could take the memory of others with a few bytes on each of many connections.
	firstStep = 4 << 10
	// provenStep takes its place once the connection has sent a whole frame above firstStep.
	provenStep = 64 << 10
	// minProgress is how many bytes count as progress of an unfinished frame.
	minProgress = 16 << 10
)

// A frame is the bytes of one request, without its size, and all the memory that the request takes
// of the budget.
type frame struct {
	claim claim
	buf   *buffer // nil when released
}

// release gives everything back; more than once does no harm.
func (f *frame) release() {
	f.freeBuffer()
	f.claim.release()
}

func (f *frame) freeBuffer() {
	if f.buf != nil {
		putBuffer(f.buf)
		f.buf = nil
	}
}

// A frameReader reads frames from a connection. It believes no size: the buffer
// grows as bytes arrive, under the budget.
type frameReader struct {
	conn   net.Conn
	socket *socket
	in     [readAhead]byte
	r, w   int // unread bytes of in
	// deadline is that of conn's reads; zero if it has to be set.
	deadline time.Time
	// last is the size of the last frame.
	last int
	// believed is how many bytes of the next frame get memory before they have arrived. It is twice
	// the size of the last frames, so that a busy producer's frame is rarely copied to a larger
	// buffer.
	believed int
	// step is how much of the next frame is believed at least.
	step int
	// idle tells others of a frame that holds memory while it waits for its client or its turn.
	idle idleMemory
}

// An idleMemory is what a frame or an answer takes while it waits for the client.
type idleMemory struct {
	since atomic.Int64 // UnixNano; 0 if there is none
	bytes atomic.Int64
}

// begin says that so many bytes wait from now on.
func (m *idleMemory) begin(now time.Time, bytes int) {
	m.bytes.Store(int64(bytes))
	m.since.Store(now.UnixNano())
}

func (m *idleMemory) end() { m.since.Store(0) }

// cost is how much memory has been kept from others, in byte-seconds. It is 0 for what has waited
// for less time than others wait for memory.
func (m *idleMemory) cost(now time.Time) float64 { return float64(m.bytes.Load()) * m.seconds(now) }

// seconds is the time for which cost counts.
func (m *idleMemory) seconds(now time.Time) float64 {
	since := m.since.Load()
	age := now.Sub(time.Unix(0, since))
	if since == 0 || age < patience {
		return 0
	}
	return age.Seconds()
}

// A refusal is why a connection was closed by the server. Its reason is a label of
// ottla_connections_closed_total.
type refusal struct {
	reason string
	err    error
}

func (r *refusal) Error() string { return r.reason + ": " + r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

func refuse(reason, format string, args ...any) *refusal {
	return &refusal{reason, fmt.Errorf(format, args...)}
}

// next waits for a frame of 0 to maxSize bytes to begin, until wait has passed, and returns its
// size. A connection that ends between two frames is io.EOF.
func (fr *frameReader) next(wait, progress time.Duration, maxSize int) (int, error) {
	for have := fr.w - fr.r; have < sizeBytes; have = fr.w - fr.r {
		limit := progress
		if have == 0 {
			limit = wait
		}
		if err := fr.fill(limit); err != nil {
			return 0, err
		}
	}
	size := int(int32(binary.BigEndian.Uint32(fr.in[fr.r:])))
	if size < 0 || size > maxSize {
		return 0, refuseSize(fr.in[fr.r:fr.w], size, maxSize)
	}
	fr.r += sizeBytes
	return size, nil
}

// fill reads what is there into in, waiting for limit at most.
func (fr *frameReader) fill(limit time.Duration) error {
	copy(fr.in[:], fr.in[fr.r:fr.w])
	fr.w -= fr.r
	fr.r = 0
	n, err := fr.read(fr.in[fr.w:], time.Now().Add(limit))
	fr.w += n
	switch {
	case n > 0:
		return nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		if err == io.EOF && fr.w > 0 {
			return io.ErrUnexpectedEOF
		}
		return err
	case fr.w == 0:
		return errIdle
	default:
		return refuse(reasonSlowFrame, "no complete frame size within %s", limit)
	}
}

// read reads from the connection until a deadline. To set that for each read would cost too much.
// So an earlier one stays until it has passed.
func (fr *frameReader) read(b []byte, deadline time.Time) (int, error) {
	for {
		if fr.deadline.IsZero() || deadline.Before(fr.deadline) {
			if err := fr.conn.SetReadDeadline(deadline); err != nil {
				return 0, err
			}
			fr.deadline = deadline
		}
		n, err := fr.conn.Read(b)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		early := fr.deadline.Before(deadline)
		if fr.deadline = (time.Time{}); !early {
			return 0, err
		}
	}
}

// sizeBytes is how many bytes a frame's size has.
const sizeBytes = 4

// arrived reports whether the whole next frame is there. It asks the system only if part of the
// frame has been read: then the client sends faster than it is answered.
func (fr *frameReader) arrived() bool {
	have := fr.w - fr.r
	if have < sizeBytes {
		return false
	}
	missing := sizeBytes + int(int32(binary.BigEndian.Uint32(fr.in[fr.r:]))) - have
	return missing <= 0 || missing <= fr.socket.unread()
}

// errIdle says that no frame began in time.
var errIdle = errors.New("no request")

// body reads the size bytes of a frame into f, taking its memory from p. A frame
// that does not get on for progress is refused; waiting for memory does not count.
func (fr *frameReader) body(ctx context.Context, f *frame, p *pool, size int, progress time.Duration) error {
	if err := f.grow(ctx, p, min(size, max(firstStep, fr.step, fr.believed))); err != nil {
		return err
	}
	n := copy(f.buf.b[:min(size, cap(f.buf.b))], fr.in[fr.r:fr.w])
	fr.r += n
	f.buf.b = f.buf.b[:n]

	defer fr.idle.end()
	var deadline time.Time
	mark := 0 // bytes there when the deadline was set
	for len(f.buf.b) < size {
		if len(f.buf.b) == cap(f.buf.b) {
			fr.idle.end()
			if err := f.grow(ctx, p, min(size, 2*cap(f.buf.b))); err != nil {
				return err
			}
			deadline = time.Time{} // it may have waited for memory
		}
		if deadline.IsZero() || len(f.buf.b)-mark >= minProgress {
			now := time.Now()
			if deadline.IsZero() {
				fr.idle.begin(now, cap(f.buf.b))
			}
			deadline, mark = now.Add(progress), len(f.buf.b)
		}
		// If the buffer has room to spare, the beginning of the next frame comes along. It goes
		// into in, which is empty by now.
		n, err := fr.read(f.buf.b[len(f.buf.b):min(size+len(fr.in), cap(f.buf.b))], deadline)
		f.buf.b = f.buf.b[:len(f.buf.b)+n]
		if err != nil && len(f.buf.b) < size {
			return bodyError(err, len(f.buf.b), size, progress)
		}
	}
	if len(f.buf.b) > size {
		fr.r, fr.w = 0, copy(fr.in[:], f.buf.b[size:])
		f.buf.b = f.buf.b[:size]
	}
	fr.last, fr.believed = size, min(max(2*size, fr.believed/2), maxPooled)
	if size > firstStep {
		fr.step = provenStep
	}
	return nil
}

// grow makes room for size bytes in all.
func (f *frame) grow(ctx context.Context, p *pool, size int) error {
	_, have := bufferClass(size)
	if err := f.claim.take(ctx, p, int64(have)); err != nil {
		return err
	}
	old := f.buf
	f.buf = getBuffer(size)
	if old != nil {
		f.buf.b = append(f.buf.b, old.b...)
		f.claim.shrink(int64(cap(old.b)))
		putBuffer(old)
	}
	return nil
}

func bodyError(err error, have, size int, progress time.Duration) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(reasonSlowFrame, "frame stopped at %d of %d bytes for %s", have, size, progress)
	case err == io.EOF:
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}

// refuseSize says what a first word that is no frame size more likely is.
func refuseSize(start []byte, size, maxSize int) error {
	switch other := refuseOther(start); {
	case other != nil:
		return other
	case start[0] == 0x16 && start[1] == 0x03:
		return refuse("tls", "this is TLS on a plaintext port; set security.protocol=PLAINTEXT in the client or use a TLS listener")
	case size < 0:
		return refuse("bad_size", "a frame of %d bytes was announced", size)
	default:
		return refuse("too_large", "a frame of %d bytes was announced, the limit is %d (socket.request.max.bytes, and before authentication sasl.server.max.receive.size)", size, maxSize)
	}
}

// refuseOther names a protocol that is not Kafka's by its first four bytes, or returns nil.
func refuseOther(start []byte) error {
	switch string(start[:4]) {
	case "GET ", "POST", "HEAD", "PUT ", "OPTI", "PRI ":
		return refuse("http", "this is HTTP on a Kafka port; the console and metrics have a port of their own (ottla.console.listener)")
	case "SSH-":
		return refuse("ssh", "this is SSH on a Kafka port")
	}
	return nil
}

// The reasons that are used in more than one place.
const (
	reasonSlowFrame       = "slow_frame"
	reasonMalformed       = "malformed_request"
	reasonUnserved        = "unserved_api"
	reasonStalledReader   = "stalled_reader"
	reasonSlowHandshake   = "slow_handshake"
	reasonDecodedTooLarge = "decoded_too_large"
	reasonDemoted         = "demoted"
)
