//go:build linux

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("load"))

// A conn is one connection to the broker, which answers its requests in order. One goroutine may
// send while another receives.
//
// An answer is either decoded whole by receive, or read field by field after next. The fields are
// read as they come, so that megabytes of records pass by without a copy of their own. The first
// error of an answer is kept in err, and everything that is read after it is zero.
type conn struct {
	net.Conn
	in             *bufio.Reader
	out            []byte
	sent, received int32  // correlation ids of the last request and of the last answer
	left           int    // bytes of the answer that are not read yet
	err            error  // of the answer
	sink           []byte // not nil: the kernel drops what is skipped
}

// connect opens a connection that ctx closes. It reads up to size bytes at once.
func connect(ctx context.Context, addr string, size int) (*conn, error) {
	dial := new(net.Dialer).DialContext
	if config, _ := ctx.Value(tlsKey{}).(*tls.Config); config != nil {
		dial = (&tls.Dialer{Config: config}).DialContext
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { nc.Close() })
	return &conn{Conn: nc, in: bufio.NewReaderSize(nc, size)}, nil
}

// send writes one request.
func (c *conn) send(req kmsg.Request) error {
	c.sent++
	c.out = formatter.AppendRequest(c.out[:0], req, c.sent)
	_, err := c.Write(c.out)
	return err
}

// call sends a request and waits for its answer.
func (c *conn) call(req kmsg.Request) (kmsg.Response, error) {
	if err := c.send(req); err != nil {
		return nil, err
	}
	if err := c.next(); err != nil {
		return nil, err
	}
	return c.receive(req)
}

// callOnce is call on a connection of its own.
func callOnce(ctx context.Context, addr string, req kmsg.Request) (kmsg.Response, error) {
	c, err := connect(ctx, addr, 4<<10)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.call(req)
}

// next waits for the next answer and reads its size and correlation id.
func (c *conn) next() error {
	c.left, c.err = 8, nil
	c.left = int(c.i32()) // with the correlation id
	if c.err != nil {
		return c.err // none has come, and there may be one later
	}
	c.received++
	if got := c.i32(); c.err == nil && got != c.received {
		c.err = fmt.Errorf("an answer with correlation id %d where %d is due", got, c.received)
	}
	return c.err
}

// receive decodes what follows next in the answer to a request.
func (c *conn) receive(req kmsg.Request) (kmsg.Response, error) {
	if req.IsFlexible() && req.Key() != kmsg.NewPtrApiVersionsRequest().Key() {
		c.tags()
	}
	body := make([]byte, c.left)
	if c.err == nil {
		_, c.err = io.ReadFull(c.in, body)
	}
	if c.err != nil {
		return nil, c.err
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, nil
}

// take consumes n bytes, at most 64. They are valid until the next read.
func (c *conn) take(n int) []byte {
	if c.err == nil {
		if n > c.left {
			c.err = io.ErrUnexpectedEOF
		} else if b, err := c.in.Peek(n); err != nil {
			c.err = err
		} else {
			c.left -= n
			_, _ = c.in.Discard(n) // what was peeked at is there
			return b
		}
	}
	return make([]byte, 64)[:n]
}

func (c *conn) i16() int16 { return int16(binary.BigEndian.Uint16(c.take(2))) }
func (c *conn) i32() int32 { return int32(binary.BigEndian.Uint32(c.take(4))) }

func (c *conn) uvarint() (v int) {
	for shift := 0; shift < 35; shift += 7 {
		b := c.take(1)[0]
		v |= int(b&0x7f) << shift
		if b < 0x80 {
			break
		}
	}
	return v
}

// length reads the length of a compact string, array or byte string. That of null is 0.
func (c *conn) length() int { return max(c.uvarint()-1, 0) }

func (c *conn) tags() {
	for range c.uvarint() {
		c.uvarint()
		c.skip(c.uvarint())
	}
}

// skip passes over n bytes.
func (c *conn) skip(n int) {
	if c.err == nil && n > c.left {
		c.err = io.ErrUnexpectedEOF
	}
	if c.err != nil {
		return
	}
	c.left -= n
	if held := c.in.Buffered(); c.sink != nil && n > held {
		_, _ = c.in.Discard(held)
		c.err = drop(c.Conn, c.sink, n-held)
		return
	}
	_, c.err = c.in.Discard(n)
}

// end skips what is left of the answer, and returns its first error.
func (c *conn) end() error {
	c.skip(c.left)
	return c.err
}

// drop has the kernel throw n received bytes away (MSG_TRUNC, see tcp(7)), up to a sink's length at
// a time. That takes the receiver's copy off the machine, as if the consumers ran elsewhere.
func drop(c net.Conn, sink []byte, n int) error {
	plain, ok := c.(*net.TCPConn)
	if !ok {
		return errors.New("the kernel cannot drop what comes by TLS; leave out -drop")
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return err
	}
	for n > 0 {
		var got int
		var readErr error
		if err := raw.Read(func(fd uintptr) bool {
			got, _, readErr = syscall.Recvfrom(int(fd), sink[:min(n, len(sink))], syscall.MSG_TRUNC)
			return readErr != syscall.EAGAIN
		}); err != nil {
			return err
		}
		switch {
		case readErr == syscall.EINTR:
		case readErr != nil:
			return readErr
		case got == 0:
			return io.ErrUnexpectedEOF
		default:
			n -= got
		}
	}
	return nil
}

// unexpected is the error of an answer that nobody should get.
func unexpected(req kmsg.Request, code int16) error {
	return fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), kerr.ErrorForCode(code))
}
