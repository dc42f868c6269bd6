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
	// secureStep is the same with TLS, where a write that has timed out cannot continue. It is the
	// size of one record.
	secureStep = 16 << 10
)

// A FrameConn is what a [FrameWriter] writes its frame to. Small pieces are gathered;
// a stretch of a file goes straight from file to socket. It is valid during
// WriteFrame only.
type FrameConn struct {
	conn     net.Conn
	secure   bool          // conn has TLS
	stall    time.Duration // for how long the client may read nothing; see Options.MaxIdle
	deadline time.Time     // of the writes to conn
	buf      *buffer       // nil while there is nothing to send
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
	for n > 0 {
		var sent int64
		var err error
		if w.secure {
			sent, err = src.SendTo((*steppedWriter)(w), off, min(n, sendStep))
		} else {
			w.idle.begin(time.Now(), int(w.held))
			sent, err = w.step(func() (int64, error) { return src.SendTo(w.conn, off, min(n, sendStep)) })
			w.idle.end()
		}
		if err != nil {
			return err
		}
		if sent == 0 {
			return io.ErrUnexpectedEOF // the file is shorter than the frame says
		}
		off, n = off+sent, n-sent
	}
	return nil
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
		defer w.frameSince.Store(0)
		return r.WriteFrame(w)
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

// writeConn writes p, which may take as long as the client keeps taking some of it. If others wait
// for the memory that the answers hold, a client that is slow to take sendStep bytes has to give
// way: see Server.closeSlowest.
func (w *FrameConn) writeConn(p []byte) error {
	most := sendStep
	if w.secure {
		most = secureStep
	}
	defer w.idle.end()
	for left := int64(0); len(p) > 0; { // bytes until the client has made progress
		if left <= 0 {
			w.idle.begin(time.Now(), int(w.held))
			left = sendStep
		}
		n, err := w.step(func() (int64, error) {
			n, err := w.conn.Write(p[:min(len(p), most)])
			return int64(n), err
		})
		if err != nil {
			return err
		}
		p, left = p[n:], left-n
	}
	return nil
}

// A steppedWriter writes to the connection by writeConn.
type steppedWriter FrameConn

func (w *steppedWriter) Write(p []byte) (int, error) {
	if err := (*FrameConn)(w).writeConn(p); err != nil {
		return 0, err
	}
	return len(p), nil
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
	case n > 0 && !w.secure:
		return n, nil
	}
	return n, refuse(reasonStalledReader, "the client has read nothing of its response for %s (connections.max.idle.ms)", w.stall)
}
