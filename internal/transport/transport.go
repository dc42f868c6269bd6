// Package transport owns both ends of a Kafka connection. A [Server] reads frames under a memory
// budget, hands each request to a [Handler] and sends the answers back in the order of the
// requests. A [Client] is what one node asks another with. The broker and the controller call this
// package; it does not know what a request means.
//
// Read [Handler], then conn.go, then answers.go. What always holds:
//
//   - A connection's requests are handled one after the other by its reader, and answered in their
//     order. A request that is not pipelined (see the table of package protocol) is handled only
//     when all before it are answered.
//   - A connection writes its own answers and nobody else's, so no client slows another.
//   - Memory for requests is bounded by a budget, whatever the peers announce.
//   - Each request is answered or its connection closed. A slow client stays connected until it has
//     been idle for Options.MaxIdle, unless others wait for what it holds.
//   - After Close no goroutine of this package is left.
package transport

import (
	"context"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A Handler answers requests. Handle is called by a connection's reader, one call
// at a time per connection, many at a time per server, and blocks that
// connection alone. ctx carries the auth.Session of the connection and ends when the
// connection does.
//
// It returns the answer, or nil and a Pending that will know it, or nil and nil
// for a request without an answer (Produce with acks=0).
type Handler interface {
	Handle(ctx context.Context, r *Request) (Response, Pending)
}

// A Request is one frame, decoded. The server uses it again when the answer has been written or its
// Pending cancelled.
type Request struct {
	Header protocol.RequestHeader
	API    *protocol.API
	// Body is the request as kmsg's struct. The handler may keep it, and pass it to other
	// goroutines, unless it is a Produce or a Fetch (see protocol.AliasesFrame). Their byte fields
	// and tagged fields alias the frame, and the struct of a Produce is pooled. A kmsg.Response may
	// refer to those. A Pending and a FrameWriter may not: when Handle has returned one, the server
	// uses frame and struct for other requests.
	Body     kmsg.Request
	Received time.Time // when the last byte of the frame was read
	Conn     *Conn
	// Wake asks that the Pending of this connection's oldest request be polled. Any goroutine may
	// call it at any time, also too often or too late. It never blocks, and takes no lock that its
	// caller could hold. Keep the func, not the Request, which may be another's by then.
	Wake func()
	// ErrorCode is what ottla_responses_total counts the answer under. The handler
	// sets it, in Handle or Poll, if the answer's code is not its top-level one.
	ErrorCode int16

	slot *slot
}

// Lend has x recycled once the answer, which is made of what x holds, has been sent or given up.
// Only Handle may call it, once at most.
func (r *Request) Lend(x Recycler) { r.slot.lent = x }

// A Recycler takes back what an answer was made of, to make another of it.
type Recycler interface{ Recycle() }

// Throttle delays the client for d from now, because it exceeded a quota. Both Handle and Poll may
// call it; the longest delay counts. The answer says d in throttle_time_ms, if it has that field,
// and for d nothing is read from the connection.
//
// Clients throttle themselves since KIP-219 (Kafka 2.0), which raised the version of each API to
// say so; kmsg.ThrottleResponse knows which. Their answer leaves at once: to hold it back as well
// would throttle twice. An older client would take the answer as leave to send its next request,
// which nobody reads, and then give the connection up. So its answer leaves when d is over, as from
// brokers before 2.0.
func (r *Request) Throttle(d time.Duration) { r.Conn.throttle(r.slot, d) }

// A Response is an answer to be sent: a kmsg.Response, whose frame the server
// makes; a [FrameWriter], which makes its own; or what [Close] returns.
type Response interface {
	Key() int16 // API key of the request it answers
}

// A FrameWriter writes its whole frame itself, size and header included, e.g. a
// Fetch answer whose records go from file to socket. The server calls WriteFrame
// once and closes the connection if it fails, for then part of a frame may have
// left; if the connection ends first, it calls Abandon instead. Either must release what
// the frame pins.
type FrameWriter interface {
	Response
	WriteFrame(w *FrameConn) error
	Abandon()
}

// Close returns a Response that closes the connection once all earlier answers
// have left. Clients see a broken connection, the only answer to a failed Produce with
// acks=0. The reason is logged.
func Close(reason string) Response { return closeResponse{refuse("close_answer", "%s", reason)} }

type closeResponse struct{ why error }

func (closeResponse) Key() int16 { return -1 }

// A Pending is an answer that must wait: for a high watermark, for records, for a
// timer. Its methods are called by one goroutine at a time.
type Pending interface {
	// Poll returns the answer if it is known. It is called after a Wake, also after one that came
	// before Handle returned, and at Deadline, when it must return true; but only when all earlier
	// requests of the connection are answered. It must not block.
	Poll(now time.Time) (Response, bool)
	// Deadline is when Poll answers at the latest. Zero: only after a Wake. It takes no lock.
	Deadline() time.Time
	// Bytes is about how much memory the request keeps while it waits. If waiting requests keep too
	// much, Poll of a Fetch is called early, with a time at which it must answer.
	Bytes() int64
	// Cancel is called instead of a further Poll when the connection is gone.
	Cancel()
}

// A Source sends n of its bytes, from off on, to w, and returns how many it sent.
// vfs.File is one; it uses sendfile if w is a TCP connection.
type Source interface {
	SendTo(w io.Writer, off, n int64) (int64, error)
}
