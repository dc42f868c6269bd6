//go:build slow

package system

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
)

// connectTimeout is Kafka's socket.connection.setup.timeout.ms, which a real dialer applies.
const connectTimeout = 10 * time.Second

// A network is a memnet.Network whose faults may overlap: a link is cut while any step cuts it, and
// delays add up.
type network struct {
	*memnet.Network
	stray *strayRequests // nil: each request arrives once
	hosts []string       // of the nodes of all clusters; constant once these run

	misrouted sync.Map // a misrouting by address

	mu     sync.Mutex
	cuts   map[link]int
	delays map[link]time.Duration
}

// newNetwork returns the network that the first cluster line of a plan describes.
func newNetwork(spec args) *network {
	n := &network{Network: memnet.New(), cuts: map[link]int{}, delays: map[link]time.Duration{}}
	if spec.bool("stray") {
		n.stray = &strayRequests{rng: spec.rand()}
	}
	return n
}

// awaitStrays waits until no stray request is under way. All nodes and clients have ended.
func (n *network) awaitStrays() {
	if n.stray != nil {
		n.stray.underway.Wait()
	}
}

// A link is one direction between two hosts.
type link struct{ from, to string }

// cut stops the traffic on some links until heal is called.
func (n *network) cut(links []link) (heal func()) {
	count := func(by int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, l := range links {
			if n.cuts[l] += by; n.cuts[l] > 0 {
				n.CutOneWay(l.from, l.to)
			} else {
				n.HealOneWay(l.from, l.to)
			}
		}
	}
	count(1)
	return func() { count(-1) }
}

// hasCut reports whether any link is cut.
func (n *network) hasCut() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, steps := range n.cuts {
		if steps > 0 {
			return true
		}
	}
	return false
}

// addDelay adds d, which may be negative, to the time that each direction between two hosts takes.
func (n *network) addDelay(a, b string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := link{min(a, b), max(a, b)}
	n.delays[l] += d
	n.Delay(a, b, n.delays[l])
}

// dialer returns the dial function of a host.
func (n *network) dialer(host string) transport.DialFunc {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		return n.Dialer(host)(ctx, network, address)
	}
	if n.stray == nil {
		return dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &strayConn{conn, n.stray, dial, address}, nil
	}
}

// strayRequests makes some requests arrive late, twice or out of order. With TCP this happens when
// a client gives up a connection and retries on another: the first request may still be on its way.
type strayRequests struct {
	underway sync.WaitGroup

	mu  sync.Mutex
	rng *rand.Rand
}

// strayKeys are the APIs that write and end transactions. InitProducerId is not among them: a late
// one is a new producer, and rightly fences the current one.
var strayKeys = []kmsg.Key{kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.EndTxn, kmsg.WriteTxnMarkers}

// draw decides the fate of a request. A copy arrives after late, unless that is 0. If broken is
// set, only the copy arrives, and the connection breaks.
func (s *strayRequests) draw(frame []byte) (late time.Duration, broken bool) {
	if len(frame) < 6 || !slices.Contains(strayKeys, kmsg.Key(binary.BigEndian.Uint16(frame[4:]))) {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rng.IntN(12) > 0 {
		return 0, false
	}
	most := pick(s.rng, 100*time.Millisecond, 10*time.Second)
	return 1 + time.Duration(s.rng.Int64N(int64(most))), s.rng.IntN(3) == 0
}

// A strayConn is the client's end of a connection whose requests may go astray.
type strayConn struct {
	net.Conn
	stray   *strayRequests
	dial    transport.DialFunc
	address string
}

// errStray is the error of a request whose connection strayRequests has broken.
var errStray = fmt.Errorf("stray request: %w", syscall.ECONNRESET)

// Write sends a request. All clients write each request with one call.
func (c *strayConn) Write(frame []byte) (int, error) {
	late, broken := c.stray.draw(frame)
	if late > 0 {
		frame := slices.Clone(frame)
		c.stray.underway.Go(func() { c.sendAfter(late, frame) })
	}
	if broken { // the client closes the connection, so its reader reports no other error first
		return 0, errStray
	}
	return c.Conn.Write(frame)
}

// sendAfter sends a request on a connection of its own, and drops the response.
func (c *strayConn) sendAfter(delay time.Duration, frame []byte) {
	_ = sleep.For(context.Background(), delay) // this context does not end
	conn, err := c.dial(context.Background(), "tcp", c.address)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(connectTimeout))
	if _, err := conn.Write(frame); err == nil {
		_, _ = io.ReadFull(conn, make([]byte, 4))
	}
}

// tappedDialer returns a dial function of a host whose connections call tap before each request.
func (n *network) tappedDialer(host string, tap func(kmsg.Key) error) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := n.dialer(host)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &tappedConn{conn, tap}, nil
	}
}

// A tappedConn sends a request unless tap returns an error for its API.
type tappedConn struct {
	net.Conn
	tap func(kmsg.Key) error
}

// Write relies on franz-go, which writes one request in each call.
func (c *tappedConn) Write(request []byte) (int, error) {
	if err := c.tap(kmsg.Key(binary.BigEndian.Uint16(request[4:]))); err != nil {
		return 0, err
	}
	return c.Conn.Write(request)
}
