package transport

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/protocol"
)

// A DialFunc opens a connection. It is net.Dialer.DialContext, or its twin in memory.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// ClientOptions configure a Client.
type ClientOptions struct {
	Dial     DialFunc // required; what it returns is ready for requests, TLS included
	ClientID string   // ottla-…, such as ottla-3-heartbeats
	// Login is how to log in; nil if the other end does not ask for it. It is called for each
	// connection.
	Login func() (sasl.Mechanism, error)
	// Check is called for each connection after the authentication, and may send requests. An error
	// ends the connection before it has carried any other request. It may be nil.
	Check func(ctx context.Context, c *Client, address string) error
	// MaxResponseBytes bounds the size of an answer; 0 stands for 256 MiB. Memory is allocated as
	// the bytes arrive, not as they are announced.
	MaxResponseBytes int

	line bool // a Line reads the connection, once it is authenticated
}

// A Client is one connection to another node. Many goroutines may call it. Requests are sent in the
// order of the calls, and answered in that order. When the connection ends, all calls fail at once,
// and the Client cannot be used any more.
type Client struct {
	options ClientOptions
	address string
	nc      net.Conn
	in      *bufio.Reader
	sending chan struct{} // one token: the right to write
	done    chan struct{} // closed when the connection has ended
	reader  sync.WaitGroup
	began   time.Time
	heard   atomic.Int64 // when bytes came last, ns since began: the system's clock may be set
	expires time.Time    // when the login does; zero if it does not

	mu struct {
		sync.Mutex
		next  int32 // correlation id
		calls map[int32]*call
		err   error // why the connection ended
		// retired: there are no new calls, and the connection ends with the last of those there.
		retired bool
	}
}

// A call waits for its answer.
type call struct {
	sent  time.Time
	done  chan struct{} // closed when frame or err is set
	frame []byte
	err   error
}

// deadAfter is how long the other node may owe an answer and send nothing before a call that times
// out ends the connection. No answer that others wait behind takes so long: the slowest is that to
// a change of the voters, after 4 s.
const deadAfter = 4500 * time.Millisecond

// A ConnectionError says that a connection to another node could not be made, or has ended. The
// other node may have carried out the request or not.
type ConnectionError struct {
	Address string
	Err     error
}

func (e *ConnectionError) Error() string { return "connection to " + e.Address + ": " + e.Err.Error() }
func (e *ConnectionError) Unwrap() error { return e.Err }

// Dial connects to host:port. ctx bounds the attempt only. The caller must Close the Client. An
// error is a *ConnectionError.
func Dial(ctx context.Context, address string, options ClientOptions) (*Client, error) {
	options.MaxResponseBytes = cmp.Or(options.MaxResponseBytes, 256<<20)
	nc, err := options.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, &ConnectionError{address, err}
	}
	c := &Client{options: options, address: address, nc: nc, sending: make(chan struct{}, 1), done: make(chan struct{}), began: time.Now()}
	c.mu.calls = make(map[int32]*call)
	c.sending <- struct{}{}
	if options.line {
		c.in = bufio.NewReaderSize(nc, lineReadAhead)
	} else {
		c.in = bufio.NewReaderSize(hearing{c}, answerReadAhead)
		c.reader.Go(c.read)
	}
	if options.Login != nil {
		if err := c.logIn(ctx); err != nil {
			_ = c.Close() // it cannot fail
			return nil, &ConnectionError{address, fmt.Errorf("authenticate: %w", err)}
		}
	}
	if options.Check != nil {
		if err := options.Check(ctx, c, address); err != nil {
			_ = c.Close()
			if broken, ok := errors.AsType[*ConnectionError](err); ok {
				return nil, broken
			}
			return nil, &ConnectionError{address, err}
		}
	}
	return c, nil
}

// Done is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.done }

// failure returns why the connection has ended, nil if it has not.
func (c *Client) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.err
}

// Call sends req in the version that it has, and waits for the answer. The caller owns the answer's
// bytes.
//
// If the connection breaks, Call returns a *ConnectionError at once. An answer that cannot be
// decoded ends the connection as well. If ctx ends first, Call returns its error. The other node
// may still carry out the request then, and other calls go on, unless the connection seems to be
// dead: a firewall may have forgotten it, and then a new one works.
func (c *Client) Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	sent, err := c.Send(ctx, req)
	if err != nil {
		return nil, err
	}
	if c.options.line { // a step of the authentication or the check
		c.reader.Go(func() { c.readOne() })
	}
	return sent.Wait(ctx)
}

// An InFlight is a request that was written, and whose response can be waited for.
type InFlight struct {
	client *Client
	req    kmsg.Request
	call   *call
}

// Send is the first half of [Client.Call]: it writes req and does not wait for the response. One
// goroutine can thus keep many requests in flight, in order. ctx bounds the write only.
func (c *Client) Send(ctx context.Context, req kmsg.Request) (InFlight, error) {
	f := InFlight{c, req, &call{done: make(chan struct{})}}
	return f, c.send(ctx, req, f.call)
}

// Wait is the second half of [Client.Call]: it returns the response, or the errors that Call does.
func (f InFlight) Wait(ctx context.Context) (kmsg.Response, error) {
	c := f.client
	select {
	case <-f.call.done:
		if f.call.err != nil {
			return nil, f.call.err
		}
		_, resp, err := protocol.ParseResponse(f.call.frame, f.req)
		if err != nil {
			c.fail(err)
			return nil, &ConnectionError{c.address, err}
		}
		return resp, nil
	case <-ctx.Done(): // an answer that still comes goes to nobody
		if silence := c.silence(time.Now()); silence >= deadAfter && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.fail(fmt.Errorf("no response for %s", silence.Round(time.Millisecond)))
		}
		return nil, fmt.Errorf("%s to %s: %w", protocol.NameForKey(f.req.Key()), c.address, ctx.Err())
	}
}

// silence returns for how long the other node has owed an answer and sent nothing.
func (c *Client) silence(now time.Time) time.Duration {
	since := now
	c.mu.Lock()
	for _, call := range c.mu.calls {
		if call.sent.Before(since) {
			since = call.sent
		}
	}
	c.mu.Unlock()
	return min(now.Sub(since), now.Sub(c.began)-time.Duration(c.heard.Load()))
}

// send writes a request when it is its turn.
func (c *Client) send(ctx context.Context, req kmsg.Request, call *call) error {
	select {
	case <-c.sending:
	case <-c.done:
		return &ConnectionError{c.address, c.failure()}
	case <-ctx.Done():
		return fmt.Errorf("%s to %s: %w", protocol.NameForKey(req.Key()), c.address, ctx.Err())
	}
	defer func() { c.sending <- struct{}{} }()

	c.mu.Lock()
	id, err := c.mu.next, c.mu.err
	if err == nil && c.mu.retired {
		err = errRetired
	}
	if err == nil {
		c.mu.next++
		call.sent = time.Now()
		c.mu.calls[id] = call
	}
	c.mu.Unlock()
	if err != nil {
		return &ConnectionError{c.address, err}
	}
	buf := getBuffer(0)
	defer putBuffer(buf)
	if buf.b = protocol.AppendRequest(buf.b, req, id, &c.options.ClientID); buf.b == nil {
		c.fail(protocol.ErrLongString) // as the server would
		return &ConnectionError{c.address, c.failure()}
	}
	if err := c.write(ctx, buf.b); err != nil {
		c.fail(err) // part of the frame may have left
		return &ConnectionError{c.address, c.failure()}
	}
	return nil
}

// write writes a frame. If ctx ends before all of it is written, the connection is ended: half a
// frame cannot be taken back.
func (c *Client) write(ctx context.Context, frame []byte) error {
	var over atomic.Bool // set once the frame was written or given up
	stop := context.AfterFunc(ctx, func() {
		if over.CompareAndSwap(false, true) {
			c.fail(fmt.Errorf("a request could not be sent in time: %w", ctx.Err()))
		}
	})
	defer stop()
	_, err := c.nc.Write(frame)
	over.Store(true)
	return err
}

// Close ends the connection and waits for its reader. Calls under way fail.
func (c *Client) Close() error {
	c.fail(net.ErrClosed)
	c.reader.Wait()
	return nil
}

// fail ends the connection and all calls. Only the first reason counts.
func (c *Client) fail(err error) {
	c.mu.Lock()
	if c.mu.err != nil {
		c.mu.Unlock()
		return
	}
	c.mu.err = err
	calls := c.mu.calls
	c.mu.calls = nil
	c.mu.Unlock()

	close(c.done)
	cut(c.nc)
	for _, call := range calls {
		call.err = &ConnectionError{c.address, err}
		close(call.done)
	}
}

// read passes each answer to its call, until the connection ends.
func (c *Client) read() {
	for c.readOne() {
	}
}

// readOne passes the next response to its call, and reports whether the connection goes on.
func (c *Client) readOne() bool {
	var frame []byte
	size, err := c.readSize()
	if err == nil {
		frame, err = c.readBody(size)
	}
	if err == nil {
		err = c.deliver(frame)
	}
	if err != nil {
		c.fail(err)
	}
	return err == nil
}

// readSize reads the size of the next frame.
func (c *Client) readSize() (int, error) {
	word, err := c.in.Peek(sizeBytes)
	if err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(word)))
	if size < 4 || size > c.options.MaxResponseBytes {
		return 0, fmt.Errorf("a response of %d bytes was announced; is this a Kafka port, and is it plaintext?", size)
	}
	_, err = c.in.Discard(sizeBytes)
	return size, err
}

// readBody reads the rest of a frame. The caller owns it.
func (c *Client) readBody(size int) ([]byte, error) {
	var frame []byte
	for have := 0; have < size; have = len(frame) {
		frame = append(make([]byte, 0, min(size, max(firstAnswerStep, 4*have))), frame...)
		frame = frame[:cap(frame)]
		if _, err := io.ReadFull(c.in, frame[have:]); err != nil {
			return nil, err
		}
	}
	return frame, nil
}

// hearing reads from a client's connection, and notes when bytes come.
type hearing struct{ c *Client }

func (h hearing) Read(b []byte) (int, error) {
	n, err := h.c.nc.Read(b)
	if n > 0 {
		h.c.heard.Store(int64(time.Since(h.c.began)))
	}
	return n, err
}

// answerReadAhead is how many bytes a client reads at once, so that a small response takes one
// system call.
// lineReadAhead is that of a Line, whose small responses have records.
const answerReadAhead, lineReadAhead = 16 << 10, 64 << 10

// firstAnswerStep is how much is allocated at once for an answer. A node trusts other nodes more
// than clients.
const firstAnswerStep = 1 << 20

// deliver passes the answer in frame to its call.
func (c *Client) deliver(frame []byte) error {
	id := int32(binary.BigEndian.Uint32(frame))
	c.mu.Lock()
	call := c.mu.calls[id]
	delete(c.mu.calls, id)
	last := c.mu.retired && len(c.mu.calls) == 0
	c.mu.Unlock()
	if call == nil {
		return fmt.Errorf("a response came with correlation id %d, which no request has", id)
	}
	call.frame = frame
	close(call.done)
	if last {
		return errRetired
	}
	return nil
}
