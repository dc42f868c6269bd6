package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/errno"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// raftLinks carry messages between the controllers. Each address that this node's voter sends to
// has a link: a queue, and a goroutine that sends its messages in order, over a connection of its
// own. So a controller that is slow or gone holds up nobody. If a queue is full, messages are
// dropped, and raft sends them again.
//
// A link never waits for a response before it sends the next message. Raft sends a heartbeat every
// tick and repeats appends that are not acknowledged, so a link that carried one message for each
// round trip would fall ever further behind once a round trip takes about a tick.
type raftLinks struct {
	nodes  *transport.Nodes
	voter  *quorum.Voter // set before run
	logger *slog.Logger

	mu  sync.Mutex
	of  map[string]*raftLink // by address
	new chan *raftLink       // that have no goroutine yet
}

type raftLink struct {
	node    atomic.Int32 // that was last sent to; -1 while only the address is known
	address string
	queue   chan []byte
	up      atomic.Bool // there is a connection
	refusal int16       // the last error code that was logged; only awaitResponses uses it
	// checked says that the address may get private requests, and foreign that the contrary was
	// logged. Only connect uses them.
	checked, foreign bool
}

const (
	forRaft    = "raft"                 // the purpose of their connections
	raftQueue  = 256                    // messages of a link that may wait
	raftNew    = 64                     // links that may wait for their goroutine
	raftWindow = 1024                   // messages of a link that may be in flight
	raftRedial = 100 * time.Millisecond // after a connection could not be made, or ended
	// raftTimeout is how long the oldest message in flight may lack its response, plus the time
	// that its bytes take at raftMinRate, in bytes a second. Then the connection is replaced.
	raftTimeout = 2 * time.Second
	raftMinRate = 256 << 10
	// raftUnused is how long a link without a connection goes on, if there is nothing to send. The
	// controller there was removed, it seems.
	raftUnused = 10 * time.Minute
)

func newRaftLinks(nodes *transport.Nodes, logger *slog.Logger) *raftLinks {
	return &raftLinks{nodes: nodes, logger: logger, of: make(map[string]*raftLink), new: make(chan *raftLink, raftNew)}
}

// send queues a message for the controller at an address. It does not block.
func (l *raftLinks) send(node int32, at quorum.Endpoint, message []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	address := at.String()
	link := l.of[address]
	if link == nil {
		link = &raftLink{address: address, queue: make(chan []byte, raftQueue)}
		link.node.Store(node)
		select {
		case l.new <- link:
			l.of[address] = link
		default: // the voter sends it again
			return
		}
	}
	if node >= 0 {
		link.node.Store(node)
	}
	if len(link.queue) < cap(link.queue) { // send alone adds to the queue
		link.queue <- message
	}
}

// end forgets a link that has nothing to send. It returns false if there is something after all.
func (l *raftLinks) end(link *raftLink) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(link.queue) > 0 {
		return false
	}
	delete(l.of, link.address)
	return true
}

// majority reports whether this node is connected to enough of the voters to decide with them.
func (l *raftLinks) majority(voters []quorum.Replica, self int32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	connected := 0
	for _, v := range voters {
		reached := v.NodeID == self
		for _, e := range v.Endpoints {
			link := l.of[e.String()]
			reached = reached || link != nil && link.up.Load()
		}
		if reached {
			connected++
		}
	}
	return connected > len(voters)/2
}

// run carries messages until ctx ends.
func (l *raftLinks) run(ctx context.Context) error {
	var links sync.WaitGroup
	defer links.Wait()
	for {
		select {
		case link := <-l.new:
			links.Go(func() { l.carry(ctx, link) })
		case <-ctx.Done():
			return nil
		}
	}
}

// carry sends what is queued for a controller, until ctx ends or the link is of no use.
func (l *raftLinks) carry(ctx context.Context, link *raftLink) {
	used := time.Now()
	for ctx.Err() == nil {
		client, err := l.connect(ctx, link)
		if err != nil {
			l.logger.Debug("another controller cannot be reached", "nodeId", link.node.Load(), "address", link.address, "error", err)
			if errno.Is(err, syscall.ECONNREFUSED) {
				// A message that was on its way may have made the voter follow it once more.
				l.voter.Disconnected(link.node.Load())
			}
			if sleep.For(ctx, raftRedial) != nil {
				return
			}
			if drain(link.queue) { // too old to be of use
				used = time.Now()
			} else if time.Since(used) > raftUnused && l.end(link) {
				return
			}
			continue
		}
		used = time.Now()
		link.up.Store(true)
		l.carryOver(ctx, client, link)
		link.up.Store(false)
		l.voter.Disconnected(link.node.Load())
		if sleep.For(ctx, raftRedial) != nil { // the other end may hang up at once, each time
			return
		}
	}
}

// connect returns the connection of a link, unless it leads to another vendor's controller. An
// attempt that hangs follows the controller to a new address; see [transport.Redialing].
func (l *raftLinks) connect(ctx context.Context, link *raftLink) (*transport.Client, error) {
	client, err := l.nodes.Connect(ctx, link.address, forRaft)
	if err != nil || link.checked {
		return client, err
	}
	ctx, cancel := context.WithTimeout(ctx, raftTimeout)
	defer cancel()
	switch err = handshake.CheckController(ctx, client.Call); {
	case err == nil:
		link.checked = true
		return client, nil
	case !errors.Is(err, handshake.ErrForeignController):
		_ = client.Close() // it returns no error
	case !link.foreign:
		link.foreign = true
		l.logger.Warn("a voter gets no messages", "address", link.address, "error", err.Error())
	}
	return nil, err
}

// A raftInFlight is a message whose response has not been read yet.
type raftInFlight struct {
	transport.InFlight
	client  *transport.Client // that it was written to
	timeout time.Duration
}

// carryOver sends what is queued over a connection, until that ends or ctx does, and closes it.
// Before a login ends, it goes on with a new connection.
func (l *raftLinks) carryOver(ctx context.Context, client *transport.Client, link *raftLink) {
	ctx, cancel := context.WithCancel(ctx)
	window := make(chan raftInFlight, raftWindow)
	var responses sync.WaitGroup
	responses.Go(func() {
		defer cancel()
		l.awaitResponses(ctx, link, window)
	})
	defer func() {
		cancel()
		_ = client.Close() // it returns no error
		responses.Wait()
		for len(window) > 0 { // some may be on the connection of an earlier login
			_ = (<-window).client.Close()
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-client.Done():
			return
		case message := <-link.queue:
			sent, err := l.write(ctx, client, link, message)
			if client = sent.client; err != nil {
				return
			}
			select {
			case window <- sent:
			case <-ctx.Done():
				return
			}
		}
	}
}

// write writes one message to client, or to the connection that replaces it. The result names the
// connection after an error, too.
func (l *raftLinks) write(ctx context.Context, client *transport.Client, link *raftLink, message []byte) (sent raftInFlight, err error) {
	sent = raftInFlight{client: client, timeout: raftTimeout + time.Duration(len(message))*time.Second/raftMinRate}
	ctx, cancel := context.WithTimeout(ctx, sent.timeout)
	defer cancel()
	// If there is no new connection, the old one carries the message, or fails.
	if renewed, err := l.nodes.Connect(ctx, link.address, forRaft); err == nil {
		sent.client = renewed
	}
	sent.InFlight, err = sent.client.Send(ctx, &protocol.RaftMessageRequest{Payload: message})
	return sent, err
}

// awaitResponses reads the responses to the messages in window, in order. It returns when one fails
// or times out, or when ctx ends.
func (l *raftLinks) awaitResponses(ctx context.Context, link *raftLink, window <-chan raftInFlight) {
	for {
		select {
		case <-ctx.Done():
			return
		case sent := <-window:
			once, cancel := context.WithTimeout(ctx, sent.timeout)
			resp, err := sent.Wait(once)
			cancel()
			if err != nil {
				_ = sent.client.Close()
				return
			}
			l.answered(link, resp.(*protocol.RaftMessageResponse))
		}
	}
}

// answered passes a response to the voter. If the other controller refuses the message, it logs
// why, unless that was the last reason that was logged. It may accept others meanwhile, as a node
// does that has a new disk.
func (l *raftLinks) answered(link *raftLink, resp *protocol.RaftMessageResponse) {
	code := resp.ErrorCode
	if code == 0 {
		if err := l.voter.Acknowledged(link.node.Load(), resp.Reply); err != nil {
			l.logger.Debug("refused a reply of another controller", "address", link.address, "error", err)
		}
		return
	}
	if why, strange := refusals[code]; strange && code != link.refusal {
		l.logger.Warn(why, "nodeId", link.node.Load(), "address", link.address, "error", kerr.ErrorForCode(code))
		link.refusal = code
	}
}

const notSuper = "another controller refuses this one: put the principal of this node into super.users of all nodes"

// refusals say what is wrong when another controller refuses this one's messages, and what to do.
var refusals = map[int16]string{
	kerr.InconsistentClusterID.Code: "another controller belongs to another cluster: check that controller.quorum.voters names the right one, and that the log.dirs of both are of the same cluster",
	kerr.InconsistentVoterSet.Code:  "another node responds where controller.quorum.voters has this controller: make the setting the same on all nodes",
	kerr.InvalidVoterKey.Code: "another controller lacks the disk that it votes with: restore that disk, or, if it is lost, let the controller vote with the new one: " +
		"ottla quorum remove, then ottla quorum add. With controller.quorum.auto.join.enable=true it does so itself",
	kerr.ClusterAuthorizationFailed.Code: notSuper,
	kerr.UnknownServerError.Code:         notSuper, // before it knows the ACLs
}

// drain empties a queue. It returns false if that was empty already.
func drain(queue <-chan []byte) (some bool) {
	for {
		select {
		case <-queue:
			some = true
		default:
			return some
		}
	}
}
