package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

const (
	// flushAt is how many bytes of answers are gathered before they are written.
	flushAt = 64 << 10
	// sendStep is the most that one call sends.
	sendStep = 256 << 10
)

// A FrameConn is what a [FrameWriter] writes its frame to. Small pieces are gathered;
// a stretch of a file goes straight from file to socket. It is valid during
// WriteFrame only.
type FrameConn struct {
	conn     net.Conn
	cipher   *cipherConn   // below conn; nil without TLS
	stall    time.Duration // for how long the client may read nothing; see Options.MaxIdle
	deadline time.Time     // of the writes to conn
	buf      *buffer       // nil while there is nothing to send
	slot     *slot         // during WriteFrame
	writing  bytesSource   // during writeConn
	usual    int           // bytes that are likely to be gathered in buf next

	held int64      // bytes of the budget that are released when the gathered answers have left
	idle idleMemory // the same, during a write
	// frameSince is when a FrameWriter began to write, in UnixNano; 0 if none is writing.
	frameSince atomic.Int64
}

// Write takes p as the frame's next bytes. It keeps no reference to p.
func (w *FrameConn) Write(p []byte) (int, error) {
	if len(p) >= flushAt {
		if err := w.flush(); err != nil {
			return 0, err
		}
		return len(p), w.writeConn(p)
	}
	dst, err := w.Reserve(len(p))
	return copy(dst, p), err
}

// Reserve returns the frame's next n bytes, to be filled by the caller before it calls
// w again, e.g. by reading a small stretch of a file. It fails like Write.
func (w *FrameConn) Reserve(n int) ([]byte, error) {
	if have := w.gathered(); have > 0 && have+n > flushAt {
		if err := w.flush(); err != nil {
			return nil, err
		}
	}
	b := w.buffer(n)
	end := len(b.b)
	if end+n > cap(b.b) { // one that append has grown would be lost to the pool
		w.buf = getBuffer(max(end+n, min(2*end, flushAt)))
		w.buf.b = append(w.buf.b, b.b...)
		putBuffer(b)
		b = w.buf
	}
	b.b = b.b[:end+n]
	return b.b[end:], nil
}

// SendFrom sends n bytes of src from off on as the frame's next. A client that takes them slowly
// is waited for, one that takes none is not.
func (w *FrameConn) SendFrom(src Source, off, n int64) error {
	if err := w.flush(); err != nil {
		return err
	}
	return w.send(src, off, n)
}

// Keep counts n bytes against the budget of requests until the frame has left. They are the memory
// of a frame that may be long under way.
func (w *FrameConn) Keep(n int) {
	if s := w.slot; n > minReservation && !s.req.Conn.ofNode() {
		s.frame.claim.keepAnswer(int64(n))
		w.held += int64(n)
	}
}

// answer writes the answer of s behind those gathered, and lets go of what the request held.
func (w *FrameConn) answer(s *slot) error {
	s.idle.end()
	switch r := s.response.(type) {
	case nil: // a Produce with acks=0
	case FrameWriter:
		s.response = nil // it releases itself now
		s.release()
		s.req.Conn.server.noteResponse(&s.req, nil)
		w.frameSince.Store(time.Now().UnixNano())
		w.slot = s
		err := r.WriteFrame(w)
		w.slot = nil
		w.frameSince.Store(0)
		return err
	case kmsg.Response:
		if s.req.ErrorCode == 0 {
			s.req.ErrorCode = errorCodeOf(r)
		}
		s.req.Conn.server.noteResponse(&s.req, r)
		r.SetVersion(s.req.Header.Version)
		b := w.buffer(0)
		before := len(b.b)
		b.b = protocol.AppendResponse(b.b, r, s.req.Header.CorrelationID)
		s.encoded(len(b.b) - before)
		w.held += max(s.frame.claim.held, s.reserved.share.held)
	default:
		panic("transport: the handler responded to " + s.req.API.Name + " with neither kmsg.Response nor FrameWriter")
	}
	return nil
}

// gathered returns how many bytes wait for flush.
func (w *FrameConn) gathered() int {
	if w.buf == nil {
		return 0
	}
	return len(w.buf.b)
}

// buffer returns the buffer, which has room for n bytes if it is new.
func (w *FrameConn) buffer(n int) *buffer {
	if w.buf == nil {
		w.buf = getBuffer(max(n, w.usual))
	}
	return w.buf
}

// maxUsual bounds the first buffer of a response, in bytes.
const maxUsual = 2 << 20

// flush writes what is gathered.
func (w *FrameConn) flush() error {
	n := w.gathered()
	if n == 0 {
		return nil
	}
	// The next buffer begins as large, as one that has to grow is lost to the pool. A client that
	// asks for all topics will do so again.
	w.usual = min(max(n, w.usual/2), maxUsual)
	err := w.writeConn(w.buf.b)
	w.buf.b = w.buf.b[:0]
	return err
}

// free lets go of the buffer, so that a quiet connection holds none.
func (w *FrameConn) free() {
	if w.buf != nil {
		putBuffer(w.buf)
		w.buf = nil
	}
}

// A bytesSource is a [Source] in memory.
type bytesSource []byte

func (b *bytesSource) SendTo(w io.Writer, off, n int64) (int64, error) {
	sent, err := w.Write((*b)[off : off+n])
	return int64(sent), err
}

func (w *FrameConn) writeConn(p []byte) error {
	w.writing = p
	defer func() { w.writing = nil }()
	return w.send(&w.writing, 0, int64(len(p)))
}

// send may take as long as the client keeps taking some of the bytes. If others wait for the memory
// that the answers hold, a client that is slow to take sendStep bytes has to give way: see
// Server.closeSlowest.
func (w *FrameConn) send(src Source, off, n int64) error {
	defer w.idle.end()
	for left := int64(0); n > 0; { // bytes until the client has made progress
		if left <= 0 {
			w.idle.begin(time.Now(), int(w.held))
			left = sendStep
		}
		var sent int64
		var err error
		if w.cipher != nil {
			sent, err = w.sendEncrypted(src, off, min(n, sendStep))
		} else {
			sent, err = w.step(func() (int64, error) { return src.SendTo(w.conn, off, min(n, sendStep)) })
		}
		if err != nil {
			return err
		}
		if sent == 0 {
			return io.ErrUnexpectedEOF // the file is shorter than the frame says
		}
		off, n, left = off+sent, n-sent, left-sent
	}
	return nil
}

// sendEncrypted sends up to n bytes over TLS, and returns how many.
func (w *FrameConn) sendEncrypted(src Source, off, n int64) (int64, error) {
	c := w.cipher
	n = c.gather(n)
	defer c.end()
	n, err := src.SendTo(w.conn, off, n)
	for sent := 0; err == nil; {
		rest := c.unsent(sent)
		if len(rest) == 0 {
			break
		}
		_, err = w.step(func() (int64, error) {
			n, err := c.Conn.Write(rest)
			sent += n
			return int64(n), err
		})
	}
	return n, err
}

// step calls write, which returns how many bytes it has written to the connection. A timeout is an
// error only if the client has read nothing.
func (w *FrameConn) step(write func() (int64, error)) (int64, error) {
	now := time.Now()
	if w.deadline.Sub(now) < w.stall { // to set a deadline for each small answer would cost too much
		w.deadline = now.Add(w.stall + w.stall/10)
		if err := w.conn.SetWriteDeadline(w.deadline); err != nil {
			return 0, err
		}
	}
	n, err := write()
	switch {
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return n, err
	case n > 0:
		return n, nil
	}
	return n, refuse(reasonStalledReader, "the client has read nothing of its response for %s (connections.max.idle.ms)", w.stall)
}
