package transport

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Nodes are this node's connections to others: one for each address and purpose. Answers come in
// the order of the requests. So a heartbeat must not share a connection with a fetch that waits for
// news.
//
// A connection is made when it is first needed, and again after it broke. All methods may be called
// by many goroutines.
type Nodes struct {
	options ClientOptions

	mu struct {
		sync.Mutex
		clients  map[route]*Client
		retired  []*Client // that others have replaced; their last calls may be under way
		attempts map[*attempt]struct{}
		closed   bool
	}
}

// A route has a connection of its own.
type route struct {
	address, purpose string
	line             *Line // that alone uses the connection; nil if calls share it
}

// An attempt is a connection that is being made.
type attempt struct {
	address string
	drop    context.CancelCauseFunc
	ended   chan struct{} // closed once the connection is among the clients, or closed
}

// errRestarted ends what [Nodes.Restarted] drops.
var errRestarted = errors.New("the node has restarted")

// NewNodes returns Nodes without connections. The client id of a connection is options.ClientID
// followed by the purpose, as in ottla-1-heartbeats.
func NewNodes(options ClientOptions) *Nodes {
	n := &Nodes{options: options}
	n.mu.clients, n.mu.attempts = make(map[route]*Client), make(map[*attempt]struct{})
	return n
}

// Call sends req to the node at address, host:port, and waits for the answer as [Client.Call] does.
// ctx also bounds the time to connect.
func (n *Nodes) Call(ctx context.Context, address, purpose string, req kmsg.Request) (kmsg.Response, error) {
	for {
		client, err := n.Connect(ctx, address, purpose)
		if err != nil {
			return nil, err
		}
		resp, err := client.Call(ctx, req)
		if !errors.Is(err, errRetired) { // else req was not sent, and there is a new connection
			return resp, err
		}
	}
}

// Connect returns the connection to address for a purpose. The caller may close it if it no longer
// trusts it; the next call makes a new one.
func (n *Nodes) Connect(ctx context.Context, address, purpose string) (*Client, error) {
	return n.connect(ctx, route{address: address, purpose: purpose})
}

func (n *Nodes) connect(ctx context.Context, r route) (*Client, error) {
	n.mu.Lock()
	client := n.mu.clients[r]
	n.mu.Unlock()
	if client != nil && client.failure() == nil && !client.isOld(time.Now()) {
		return client, nil
	}
	for {
		attempting, drop := context.WithCancelCause(ctx)
		client, err := n.dial(attempting, r, &attempt{r.address, drop, make(chan struct{})})
		drop(nil)
		if err == nil || !errors.Is(context.Cause(attempting), errRestarted) {
			return client, err
		}
	}
}

// dial makes a connection and keeps it. Meanwhile Restarted and Close can drop the attempt.
func (n *Nodes) dial(ctx context.Context, r route, a *attempt) (*Client, error) {
	n.mu.Lock()
	if n.mu.closed {
		n.mu.Unlock()
		return nil, &ConnectionError{r.address, net.ErrClosed}
	}
	n.mu.attempts[a] = struct{}{}
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		delete(n.mu.attempts, a)
		n.mu.Unlock()
		close(a.ended)
	}()

	options := n.options
	options.ClientID, options.line = options.ClientID+"-"+r.purpose, r.line != nil
	fresh, err := Dial(ctx, r.address, options)
	if err != nil {
		return nil, err
	}
	return n.keep(r, fresh)
}

// Restarted says that the node at address has a new process, perhaps on another machine. Attempts
// to connect begin again, and so resolve the name again. Connections end, and the calls on them
// fail: a machine that is gone never closes them. It does not wait.
func (n *Nodes) Restarted(address string) {
	var pending []*attempt
	n.mu.Lock()
	stale := slices.DeleteFunc(n.allLocked(), func(c *Client) bool { return c.address != address })
	for a := range n.mu.attempts {
		if a.address == address {
			pending = append(pending, a)
		}
	}
	n.mu.Unlock()
	for _, a := range pending {
		a.drop(errRestarted)
	}
	for _, client := range stale {
		client.fail(errRestarted)
	}
}

// allLocked returns all connections that may be open, in a new slice.
func (n *Nodes) allLocked() []*Client {
	return append(slices.Collect(maps.Values(n.mu.clients)), n.mu.retired...)
}

// keep stores a new connection, unless another goroutine was quicker.
func (n *Nodes) keep(r route, fresh *Client) (*Client, error) {
	n.mu.Lock()
	other, closed := n.mu.clients[r], n.mu.closed
	use := fresh
	switch {
	case closed:
	case other != nil && other.failure() == nil && !other.isOld(time.Now()):
		use = other
	default:
		n.mu.clients[r] = fresh
		if other != nil {
			n.mu.retired = slices.DeleteFunc(append(n.mu.retired, other), func(c *Client) bool { return c.failure() != nil })
		}
	}
	n.mu.Unlock()
	if other != nil && use == fresh {
		other.retire()
	}
	if closed || use != fresh {
		fresh.Close()
	}
	if closed {
		return nil, &ConnectionError{r.address, net.ErrClosed}
	}
	return use, nil
}

// Close ends all connections, those that are being made too, and the calls on them. No new ones are
// made.
func (n *Nodes) Close() {
	n.mu.Lock()
	clients, attempts := n.allLocked(), slices.Collect(maps.Keys(n.mu.attempts))
	n.mu.clients, n.mu.retired, n.mu.closed = nil, nil, true
	n.mu.Unlock()
	for _, a := range attempts {
		a.drop(net.ErrClosed)
		<-a.ended
	}
	for _, client := range clients {
		client.Close()
	}
}
