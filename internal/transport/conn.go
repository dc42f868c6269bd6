package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/auth"
	"ottla/internal/observe/usage"
	"ottla/internal/protocol"
)

const (
	// holdFor is for how long an answer may be held back for the next one to leave with it. The
	// handling of one more request comes on top, but no more than holdMost: it may wait for a disk.
	holdFor  = 100 * time.Microsecond
	holdMost = 10 * time.Millisecond
	// holdBytes is how large the requests of answers held back may be together. A client has only
	// so many requests under way: it must hear early that it may send the next large one.
	holdBytes = 64 << 10

	// Whatever a request is made of, decoding takes at most this many times its bytes (measured
	// over kmsg's structs). Small requests are charged so, without looking.
	decodeFactor = 24
	smallBody    = 4 << 10
	// The answer may take so many times as much as the decoded request: an error with its text for
	// each name of a few letters. To DescribeConfigs, it is all the settings of a group.
	answerFactor, configsFactor = 16, 100
)

// A Conn is the server's end of a connection.
//
// Its reader, run, takes one request after the other: it reads the frame, calls the handler, and
// puts the request into the queue of answers. If the answer is known at once, the reader also
// sends it. Answers that have to wait are sent by the connection's writer; see answers.
type Conn struct {
	server   *Server
	listener *listener
	nc       net.Conn
	host     string
	ctx      context.Context // ends when the connection is to end
	cancel   context.CancelFunc

	answers answers
	usage   usage.Meter

	// Used by the reader alone.
	frames frameReader
	peer   peer
	held   struct { // answers that are known but not sent yet; see mayHold
		since time.Time // when the first of them was known
		bytes int       // size of their requests; 0 if there are none
	}
	busy     time.Duration // what the handling of the last request took
	wasMuted bool          // since the last request was handled

	node       atomic.Bool  // see MarkNode
	insider    atomic.Bool  // a node at an internal listener; see notePrincipal
	known      atomic.Bool  // a node, or a client that has logged in
	inHandler  atomic.Bool  // the reader is in the call of the Handler
	lastActive atomic.Int64 // UnixNano of the last request

	session     atomic.Pointer[session] // nil until a login by SASL is complete
	claimsNode  atomic.Bool             // the peer has sent a request as a node; see servesCluster
	altersUsers atomic.Bool             // the last request may delete the session's own user; see DisconnectRevoked

	certificate atomic.Pointer[clientCertificate] // nil unless the client has shown one

	reservations atomic.Int32 // of its unanswered requests; see Request.Reserve

	mu struct {
		sync.Mutex
		mutedUntil time.Time // nothing is read before; see Request.Throttle
		why        error     // the first reason to end
	}
}

func newConn(s *Server, nc net.Conn, listener *listener, host string) *Conn {
	c := &Conn{server: s, listener: listener, nc: nc, host: host}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.frames.conn, c.frames.socket = nc, newSocket(nc)
	c.peer.principal, c.peer.login.rules = auth.Anonymous, listener.Logins
	c.answers.init(c)
	c.lastActive.Store(time.Now().UnixNano())
	far := s.options.FarRoundTrip > 0 && c.frames.socket.roundTrip() >= s.options.FarRoundTrip
	if tcp, ok := plain(nc).(*net.TCPConn); ok && !far {
		setSocketBuffers(tcp, s.options)
	}
	return c
}

// setSocketBuffers applies what is configured. It is advice to the system: a refusal
// changes nothing that anybody could act on, so errors are left.
func setSocketBuffers(c *net.TCPConn, o Options) {
	if o.SendBufferBytes > 0 {
		_ = c.SetWriteBuffer(o.SendBufferBytes)
	}
	if o.ReceiveBufferBytes > 0 {
		_ = c.SetReadBuffer(o.ReceiveBufferBytes)
	}
}

// Listener returns the listener the connection came in by.
func (c *Conn) Listener() Listener { return c.listener.Listener }

// Usage returns the meter in which the Handler counts the connection's load. The connection adds
// the throttle times, and closes it.
func (c *Conn) Usage() *usage.Meter { return &c.usage }

// RemoteAddr returns the address of the client.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// Err returns an error if the connection has ended, or the client has closed it. It asks the
// system, since nothing is read while a request is handled.
func (c *Conn) Err() error {
	if c.frames.socket.hungUp() {
		return io.EOF
	}
	return c.ctx.Err()
}

// Software returns the client's library as its last ApiVersions named it (KIP-511), or empty
// strings. Only a Handler may call it, while it handles a request of this connection.
func (c *Conn) Software() (name, version string) { return c.peer.softwareName, c.peer.softwareVersion }

// MarkNode says that the peer was found to be another node of this cluster (it may
// do ClusterAction). From then on its requests draw from the nodes' part of the budget.
func (c *Conn) MarkNode() { c.node.Store(true) }

// notePrincipal decides whether the peer is a node, after it has shown who it is. If a node has
// come in beyond max.connections, a client makes room for it now.
func (c *Conn) notePrincipal() {
	l, who := c.listener, &auth.Session{Principal: c.peer.principal, Groups: c.peer.groups, Listener: c.listener.Name, Host: c.host}
	isNode := l.Internal && (l.IsNode == nil || l.IsNode(who))
	wasNode := c.insider.Swap(isNode)
	c.known.Store(isNode || who.Principal != auth.Anonymous)
	if isNode && !wasNode && c.server.limiter.exceeded() {
		c.server.closeOldest()
	}
}

// ofNode reports whether the peer is another node, as far as is known.
func (c *Conn) ofNode() bool { return c.insider.Load() || c.node.Load() }

// MarkedNode reports whether MarkNode was called.
func (c *Conn) MarkedNode() bool { return c.node.Load() }

// pool returns the part of the budget that the connection's requests draw from.
func (c *Conn) pool() *pool {
	b := c.server.options.Budget
	if c.ofNode() {
		return &b.nodes
	}
	return &b.clients
}

// run is the reader.
func (c *Conn) run() {
	err := c.shakeHands()
	if err == nil {
		if c.listener.Logins == nil {
			c.notePrincipal()
		}
		err = c.readRequests()
	}
	_ = c.answers.send() // those held back; if it fails, err still says why the connection ends
	if err == errIdle {
		takeLeave(c.nc)
	}
	c.fail(err)
	c.answers.abandon()
	c.usage.Close()
	c.mu.Lock()
	why := c.mu.why
	c.mu.Unlock()
	c.server.ended(c, why)
}

// fail ends the connection; the first reason given is the one that is reported.
func (c *Conn) fail(why error) {
	c.mu.Lock()
	first := c.mu.why == nil
	if first {
		c.mu.why = why
	}
	c.mu.Unlock()
	if first {
		c.cancel()
		cut(c.nc)
	}
}

func (c *Conn) readRequests() error {
	o := &c.server.options
	for {
		if err := c.waitUnmuted(); err != nil {
			return err
		}
		login := &c.peer.login
		wait, progress, most := o.MaxIdle, o.FrameProgress, o.MaxRequestBytes
		if !login.complete() {
			wait, progress, most = o.Progress, o.Progress, min(most, login.rules.MaxBytes)
		}
		size, err := c.frames.next(wait, progress, most)
		if err == errIdle && !c.answers.empty() {
			continue // a long poll is not idle
		}
		if errors.Is(err, errIdle) && !login.complete() && c.peer.counted { // unlike a probe of the port
			return refuse(reasonSlowHandshake, "the client has not continued to authenticate for %s", wait)
		}
		if err != nil {
			return err
		}
		s := slots.Get().(*slot)
		if err := c.serve(s, size, progress); err != nil {
			s.recycle()
			return err
		}
		_, last := s.response.(closeResponse)
		hold := !last && c.mayHold(s)
		api := s.req.API
		c.answers.push(s) // from here on s belongs to whoever sends
		if login.failed != nil {
			c.endAfterAnswer(api)
			last = true
		}
		if !hold {
			if err := c.answers.send(); err != nil {
				return err
			}
		}
		if last {
			<-c.ctx.Done()
			return c.ctx.Err()
		}
	}
}

// serve reads the frame of the given size into s and calls the handler.
func (c *Conn) serve(s *slot, size int, progress time.Duration) error {
	if err := c.frames.body(c.ctx, &s.frame, c.pool(), size, progress); err != nil {
		return err
	}
	s.req.Received = time.Now()
	c.lastActive.Store(s.req.Received.UnixNano())
	if l := &c.peer.login; l.exchange != nil && l.bare || l.beginsBareGSSAPI(s.frame.buf.b) {
		return c.serveBare(s)
	}
	body, err := c.parseHeader(s)
	if err != nil {
		return err
	}
	c.frames.idle.begin(s.req.Received, cap(s.frame.buf.b))
	err = c.answers.waitTurn(s)
	c.frames.idle.end()
	if err != nil {
		return err
	}
	if !s.req.API.Supports(s.req.Header.Version) { // ApiVersions only: see parseHeader
		s.req.Header.Version = 0 // of the answer, which the client can read in any case
		c.peer.login.refuseLateVersions()
		s.handling = time.Now()
		s.response, s.handled = protocol.UnsupportedApiVersions(), s.handling
	} else if err := c.handle(s, body); err != nil {
		return err
	}
	if s.pending == nil {
		s.answered(s.response, s.handled)
		if s.frame.buf != nil {
			s.idle.begin(s.handled, max(cap(s.frame.buf.b), int(s.frame.claim.held)))
		}
	}
	return nil
}

// parseHeader fills in the header and refuses what this listener does not serve.
func (c *Conn) parseHeader(s *slot) (body []byte, err error) {
	h, body, err := protocol.ParseRequestHeader(s.frame.buf.b, c.peer.clientID)
	c.peer.lastHeader = h
	if _, unsupported := errors.AsType[*protocol.UnsupportedError](err); unsupported {
		return nil, &refusal{reasonUnserved, err}
	}
	if err != nil {
		return nil, &refusal{reasonMalformed, err}
	}
	if err := c.peer.login.admit(h.Key, s.req.Received); err != nil {
		return nil, err
	}
	api, _ := protocol.Lookup(h.Key) // parsing has found it
	if h.Key != keyApiVersions && !api.Serves(c.listener.Kind, h.Version) {
		return nil, refuse(reasonUnserved, "%s version %d is not served on this listener", api.Name, h.Version)
	}
	s.req.Header, s.req.API, s.req.Conn, s.req.Wake, s.req.slot = h, api, c, c.answers.wake, s
	return body, nil
}

// handle decodes the request and has it answered.
func (c *Conn) handle(s *slot, body []byte) error {
	if err := c.decode(s, body); err != nil {
		return err
	}
	ctx := c.peer.introduce(c, s)
	if err := c.applySession(&s.req); err != nil {
		return err
	}
	s.handling = time.Now()
	if s.response = c.peer.login.answer(c, s.req.Body); s.response == nil {
		c.inHandler.Store(true)
		s.response, s.pending = c.server.options.Handler.Handle(ctx, &s.req)
		c.inHandler.Store(false)
	} else if c.peer.login.failed != nil {
		s.heldUntil = s.handling.Add(c.peer.login.rules.Delay)
		s.release() // others must not wait for the memory meanwhile
	}
	s.handled = time.Now()
	c.busy = s.handled.Sub(s.handling)
	if s.pending != nil {
		c.park(s)
	}
	return nil
}

// decode makes the request's struct, within the budget. What the answer may take counts as well: it
// is made before anybody knows how large it is.
func (c *Conn) decode(s *slot, body []byte) error {
	// Of a Fetch, which the handler makes a session of, decoding is the smaller part.
	cost := decodeFactor * int64(len(body))
	key, factor := s.req.Header.Key, int64(answerFactor)
	var copies int64 // of byte fields; no limit counts them, as the frame has passed its own
	if key == keyDescribeConfigs {
		factor = configsFactor
	}
	if key != keyFetch && (len(body) > smallBody || factor > answerFactor) {
		walked, err := protocol.Cost(s.req.Header, body)
		if err != nil {
			return &refusal{reasonMalformed, err}
		}
		cost = smallBody + factor*walked // smallBody for the outermost struct
		if !protocol.AliasesFrame(key) {
			copies = int64(len(body))
		}
	}
	if login := &c.peer.login; !login.complete() && cost > max(smallClaim, int64(login.rules.MaxBytes)) { // only many tagged fields, or long names
		return refuse(reasonDecodedTooLarge, "a %s of %d bytes could take %d in memory, more than sasl.server.max.receive.size allows before authentication",
			s.req.API.Name, len(body), cost)
	}
	p := c.pool()
	if limit := max(p.capacity, int64(c.server.options.MaxRequestBytes)); cost > limit {
		return refuse(reasonDecodedTooLarge, "a %s of %d bytes could take %d in memory, with its response, more than queued.max.request.bytes allows (%d)",
			s.req.API.Name, len(body), cost, limit)
	}
	err := s.frame.claim.take(c.ctx, p, cost+copies)
	if err != nil {
		return err
	}
	if s.req.Body, err = protocol.Decode(s.req.Header, body); err != nil {
		return &refusal{reasonMalformed, err}
	}
	return nil
}

// park gives the request's memory back while its answer is waited for, so that waiting requests
// do not hold up others. If those that wait keep too much already, the Fetch that keeps the most is
// answered now, as if its time were over. If that is this one, its client is throttled. Any other
// request waits in any case: to a producer, an early answer would say that its records are lost.
func (c *Conn) park(s *slot) {
	s.release()
	p := c.pool()
	s.parked = s.pending.Bytes()
	if s.frame.claim.park(p, s.parked) {
		return
	}
	if s.req.API.Key != keyFetch || c.server.endLargestFetch(p, s.parked) {
		s.frame.claim.parkBeyond(p, s.parked)
		return
	}
	if deadline := s.pending.Deadline(); !deadline.IsZero() {
		if response, ok := s.pending.Poll(deadline); ok {
			s.pending = nil
			s.response = response
			c.throttle(s, crowdedDelay)
			s.req.Note(earlyFetch)
		}
	}
}

// crowdedDelay is for how long a client is throttled that could not wait for want of memory.
const crowdedDelay = time.Second

// mayHold reports whether to hold back the answer to s, so that one write carries it together with
// the next. It must not wait for anything but the handling of a request like this one that has
// arrived already, and not for long.
func (c *Conn) mayHold(s *slot) bool {
	first := c.held.bytes == 0
	if first {
		c.held.since = s.handled
	}
	c.held.bytes += c.frames.last
	if s.req.API.Pipelined && s.throttle <= 0 && c.held.bytes <= holdBytes &&
		s.handled.Sub(c.held.since) <= holdFor && c.pool().hasRoom() && c.frames.arrived() {
		c.answers.wakeAfter(holdMost) // not only for the first: an earlier timer may have fired since
		return true
	}
	c.held.bytes = 0
	return false
}

// waitUnmuted waits until no quota forbids to read on.
func (c *Conn) waitUnmuted() error {
	for {
		c.mu.Lock()
		until := c.mu.mutedUntil
		c.mu.mutedUntil = time.Time{}
		c.mu.Unlock()
		if until.IsZero() {
			return nil
		}
		c.wasMuted = true
		if !sleepUntil(c.ctx, until) {
			return c.ctx.Err()
		}
	}
}
