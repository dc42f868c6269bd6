package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A Line is a connection to another node for one goroutine that calls all the time, as a follower
// fetches. That goroutine reads the responses itself, into memory that it reuses. So a call costs
// no wake-up, no timer and no buffer, which together are most of the cost of [Nodes.Call].
//
// A Line connects when it is first needed, and again after an error. It ends with its context.
type Line struct {
	ctx     context.Context
	nodes   *Nodes
	purpose string
	timeout time.Duration

	// Of the goroutine that calls.
	client   *Client     // nil while there is no connection
	unwatch  func() bool // takes back that the end of ctx closes client
	deadline time.Time   // of client's reads and writes
	lastCall time.Time   // when it has ended
	request  []byte
	response *buffer // of the last call, if that was too large for the client's read buffer

	writing chan struct{} // one slot: the right to write and to take a correlation id
	next    int32         // correlation id
	mu      struct {
		sync.Mutex
		waiting *Client       // whose response a call waits for; nil if none does
		over    chan struct{} // closed at the end of that call; nil unless it was interrupted
	}
}

// lineIdleTime is the pause after which a Line connects again. Nobody has read meanwhile, and so
// noticed if the other node has closed the connection.
const lineIdleTime = 10 * time.Second

// NewLine returns a Line with a connection of its own. A call fails after timeout, or up to a tenth
// less.
func (n *Nodes) NewLine(ctx context.Context, purpose string, timeout time.Duration) *Line {
	return &Line{ctx: ctx, nodes: n, purpose: purpose, timeout: timeout, writing: make(chan struct{}, 1)}
}

// Call sends req to the node at address, and returns its response. The byte fields of that are
// valid until Release or the next call. An error is a *ConnectionError.
func (l *Line) Call(address string, req kmsg.Request) (kmsg.Response, error) {
	now := time.Now()
	if err := l.connect(address, now); err != nil {
		return nil, err
	}
	resp, err := l.exchange(req, now)
	l.lastCall = time.Now()
	if err != nil {
		l.Release()
		c := l.client
		l.disconnect(err)
		return nil, &ConnectionError{address, c.failure()}
	}
	return resp, nil
}

// connect makes sure that the line has a connection to address that is fit for a call.
func (l *Line) connect(address string, now time.Time) error {
	idle := now.Sub(l.lastCall) >= lineIdleTime
	if c := l.client; c != nil {
		if c.address == address && !idle && !c.isOld(now) && c.failure() == nil {
			return nil
		}
		l.disconnect(errRetired)
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.timeout)
	defer cancel()
	c, err := l.nodes.connect(ctx, route{address, l.purpose, l})
	if err != nil {
		return err
	}
	l.client, l.deadline = c, time.Time{}
	l.unwatch = context.AfterFunc(l.ctx, func() { c.fail(l.ctx.Err()) })
	return nil
}

func (l *Line) disconnect(why error) {
	l.unwatch()
	l.client.fail(why)
	l.client = nil
}

func (l *Line) exchange(req kmsg.Request, now time.Time) (kmsg.Response, error) {
	c := l.client
	if l.deadline.Sub(now) < l.timeout*9/10 {
		l.deadline = now.Add(l.timeout)
		if err := c.nc.SetDeadline(l.deadline); err != nil {
			return nil, err
		}
	}
	l.writing <- struct{}{}
	id, err := l.writeHeld(c, req)
	l.mu.Lock()
	l.mu.waiting = c
	l.mu.Unlock()
	<-l.writing
	defer l.endCall()
	for err == nil {
		var frame []byte
		if frame, err = l.readFrame(); err != nil {
			break
		}
		switch got := int32(binary.BigEndian.Uint32(frame)); got {
		case id:
			_, resp, err := protocol.ParseResponse(frame, req)
			return resp, err
		case id - 1: // of the interruption of the previous call
		default:
			err = fmt.Errorf("a response came with correlation id %d, which no request has", got)
		}
	}
	return nil, err
}

// writeHeld writes a request, and returns its correlation id. The slot writing is held.
func (l *Line) writeHeld(c *Client, req kmsg.Request) (id int32, err error) {
	l.next++
	if l.request = protocol.AppendRequest(l.request[:0], req, l.next, &c.options.ClientID); l.request == nil {
		return l.next, protocol.ErrLongString
	}
	_, err = c.nc.Write(l.request)
	if cap(l.request) > flushAt {
		l.request = nil
	}
	return l.next, err
}

func (l *Line) endCall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over != nil {
		close(l.mu.over)
	}
	l.mu.waiting, l.mu.over = nil, nil
}

// Release gives back the memory of the last response, so that an idle line keeps none.
func (l *Line) Release() {
	if l.response != nil {
		putBuffer(l.response)
		l.response = nil
	}
}

// readFrame reads a frame, which is valid until the next.
func (l *Line) readFrame() ([]byte, error) {
	l.Release()
	c := l.client
	size, err := c.readSize()
	switch {
	case err != nil:
		return nil, err
	case size <= c.in.Size():
		frame, err := c.in.Peek(size)
		if err == nil {
			_, err = c.in.Discard(size)
		}
		return frame, err
	case size > maxPooled:
		return c.readBody(size)
	}
	l.response = getBuffer(size)
	frame := l.response.b[:size]
	_, err = io.ReadFull(c.in, frame)
	return frame, err
}

// Interrupt sends a request behind the call that waits for its response, and returns when that call
// is over. An ottla broker then responds to a Fetch at once. Interrupt does nothing if no call
// waits. Any goroutine may call it.
func (l *Line) Interrupt() {
	l.writing <- struct{}{}
	l.mu.Lock()
	c, first := l.mu.waiting, l.mu.waiting != nil && l.mu.over == nil
	if first {
		l.mu.over = make(chan struct{})
	}
	over := l.mu.over
	l.mu.Unlock()
	if first {
		if _, err := l.writeHeld(c, kmsg.NewPtrApiVersionsRequest()); err != nil {
			c.fail(err)
		}
	}
	<-l.writing
	if over != nil {
		<-over
	}
}
