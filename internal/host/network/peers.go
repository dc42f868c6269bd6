package network

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	kafka "github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// Peers is the one way in which a node reaches other nodes of its cluster. Many goroutines use it.
type Peers struct {
	// Controllers has the connections to controller listeners for the requests that name their
	// cluster, and for those of a node that does not know its cluster yet.
	Controllers *transport.Nodes
	// CheckedControllers has those for all other requests. They lead only to this node's cluster.
	CheckedControllers *transport.Nodes

	o         Options
	view      *view.View
	listeners *Listeners
	brokers   *transport.Nodes // they lead only to this node's cluster
	watches   *transport.Nodes // connections that carry no request; see WatchedAddress
	anonymous *transport.Nodes // the same, without authentication
	lent      lentConns        // see ClientOptions
}

// interBrokerMechanism is the key that names the SASL mechanism between brokers.
const interBrokerMechanism = "sasl.mechanism.inter.broker.protocol"

// NewPeers returns the peers of a node. It connects to one when that is first needed, which must
// not be before the node's listeners are bound.
func NewPeers(o Options, listeners *Listeners) *Peers {
	c := o.View.Static
	if o.Dial == nil {
		o.Dial = (&net.Dialer{Timeout: c.Duration("socket.connection.setup.timeout.ms")}).DialContext
	}
	p := &Peers{o: o, view: o.View, listeners: listeners}
	nodes := func(listener string, options transport.ClientOptions) *transport.Nodes {
		options.Dial, options.ClientID = p.dialTo(listener), protocol.NodeClientID(o.View.NodeID)
		return transport.NewNodes(options)
	}
	toBrokers, toControllers := c.InterBrokerListenerName(), c.ControllerListener()
	atBrokers := o.Authenticator.LoginAt(toBrokers, interBrokerMechanism)
	atControllers := o.Authenticator.LoginAt(toControllers, "sasl.mechanism.controller.protocol")
	p.brokers = nodes(toBrokers, transport.ClientOptions{Login: atBrokers, Check: p.checkBroker})
	p.watches = nodes(toBrokers, transport.ClientOptions{Login: atBrokers})
	p.Controllers = nodes(toControllers, transport.ClientOptions{Login: atControllers})
	p.CheckedControllers = nodes(toControllers, transport.ClientOptions{Login: atControllers, Check: p.checkController})
	p.anonymous = nodes(toControllers, transport.ClientOptions{})
	return p
}

// Close closes all connections.
func (p *Peers) Close() {
	for _, nodes := range []*transport.Nodes{p.anonymous, p.Controllers, p.CheckedControllers, p.watches, p.brokers} {
		nodes.Close()
	}
	p.lent.close()
}

// Apply drops the connections to the brokers that have restarted, and the attempts to make them.
// The node calls it before its services see the delta, so they have no connection to the new
// process yet. It does not wait.
//
// A controller registers long after its new connections are in use, so those stay. Their users have
// timeouts of a few seconds.
func (p *Peers) Apply(delta *metadata.Delta) {
	for c := range delta.Brokers() {
		if c.Old == nil || c.New == nil || c.Old.Incarnation == c.New.Incarnation {
			continue
		}
		if nodes, address, ok := p.WatchedAddress(c.Old); ok {
			nodes.Restarted(address)
			p.brokers.Restarted(address)
		}
	}
}

// firstConnectTimeout is how long a [Peers.ControllerSearch] first waits for a connection.
const firstConnectTimeout = 250 * time.Millisecond

// ControllerSearch returns a function that sends a request to a controller, for one goroutine that
// turns to another controller after an error. The address of a controller that has stopped may
// hang, so the function waits only briefly for a new connection. The link may just be slow, so each
// failure in a row doubles that time for its address, as far as the caller's context allows.
func (p *Peers) ControllerSearch(purpose string) func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	timeouts := map[string]time.Duration{} // of the addresses whose last attempt has timed out
	return func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
		timeout, began := max(timeouts[address], firstConnectTimeout), time.Now()
		connecting, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if _, err := p.Controllers.Connect(connecting, address, purpose); err != nil {
			if time.Since(began) >= timeout {
				timeouts[address] = min(2*timeout, time.Minute)
			}
			return nil, err
		}
		delete(timeouts, address)
		return p.Controllers.Call(ctx, address, purpose, req)
	}
}

// ControllerAPIVersions asks a controller for its APIs and features, on a connection that it then
// closes. That needs no authentication, and the node's listeners need not be bound.
func (p *Peers) ControllerAPIVersions(ctx context.Context, address string) (*kmsg.ApiVersionsResponse, error) {
	c, err := transport.Dial(ctx, address, transport.ClientOptions{
		ClientID: protocol.NodeClientID(p.view.NodeID) + "-release",
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			return p.connect(ctx, p.view.Static.ControllerListener(), p.o.Dial, network, address, address)
		},
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	resp, err := c.Call(ctx, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: protocol.OwnSoftware, ClientSoftwareVersion: "0"})
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.ApiVersionsResponse), nil
}

// CallBroker sends a request to another broker, on the connection for a purpose, and returns its
// answer. It gives up after replica.socket.timeout.ms.
func (p *Peers) CallBroker(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error) {
	address, err := p.addressOf(broker, p.view.Image().Broker(broker))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.view.Static.Duration("replica.socket.timeout.ms"))
	defer cancel()
	return p.brokers.Call(ctx, address, purpose, req)
}

// addressOf is interBrokerAddress with an error. other is the broker's registration, or nil.
func (p *Peers) addressOf(broker int32, other *metadata.Broker) (string, error) {
	if other == nil {
		return "", fmt.Errorf("broker %d is not registered", broker)
	}
	address, ok := p.interBrokerAddress(other)
	if !ok {
		return "", fmt.Errorf("broker %d has no listener %s (inter.broker.listener.name): name a listener that all brokers have",
			broker, p.view.Static.InterBrokerListenerName())
	}
	return address, nil
}

// interBrokerAddress returns host:port where other nodes reach a broker; false if it does not have
// the listener for that.
func (p *Peers) interBrokerAddress(other *metadata.Broker) (string, bool) {
	e, ok := other.Endpoint(p.view.Static.InterBrokerListenerName())
	return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), ok
}

// WatchedAddress returns where to watch a broker, and by which connections; false if it listens
// nowhere, or if it had not the listener between brokers yet when it registered. A controller that
// is no broker need not be configured with the name of that listener. Then any will do, and with
// TLS the node is there who it is to other controllers. It does not log in: the broker may want
// another login than the controllers, and a watch needs none.
func (p *Peers) WatchedAddress(br *metadata.Broker) (*transport.Nodes, string, bool) {
	if address, ok := p.interBrokerAddress(br); ok || len(br.Endpoints) == 0 || p.view.Static.IsBroker() {
		return p.watches, address, ok
	}
	e, nodes := br.Endpoints[0], p.watches
	if e.SecurityProtocol != 0 {
		nodes = p.anonymous
	}
	return nodes, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), true
}

// dialTo returns the function that connects to a listener of the cluster's nodes.
func (p *Peers) dialTo(listener string) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		bound, _ := p.ownAddress(listener, address)
		return p.connect(ctx, listener, p.o.Dial, network, address, cmp.Or(bound, address))
	}
}

// connect returns a connection to target that is ready for requests. TLS verifies the host of the
// advertised address. It follows a node to a new address.
func (p *Peers) connect(ctx context.Context, listener string, dial transport.DialFunc, network, advertised, target string) (net.Conn, error) {
	dial = transport.Redialing(dial)
	keeper := p.o.Certificates.Keeper(listener)
	if keeper == nil {
		return dial(ctx, network, target)
	}
	ctx, cancel := context.WithTimeout(ctx, p.view.Static.Duration("socket.connection.setup.timeout.ms"))
	defer cancel()
	conn, err := dial(ctx, network, target)
	if err != nil {
		return nil, err
	}
	return keeper.Store().Connect(ctx, conn, advertised)
}

// Dial connects a franz-go client to a broker of this cluster, as brokers connect to one another.
func (p *Peers) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return p.clientDialer(p.view.Static.InterBrokerListenerName(), p.o.Dial)(ctx, network, address)
}

// DialForeign connects to a broker of another cluster, without TLS. [Peers.Close] closes the
// connection.
func (p *Peers) DialForeign(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.view.Static.Duration("socket.connection.setup.timeout.ms"))
	defer cancel()
	return p.lent.track(p.o.Dial)(ctx, network, address)
}

// LogIn returns how this node authenticates to brokers, or nil if they require no SASL.
func (p *Peers) LogIn() (kafka.Mechanism, error) {
	login := p.o.Authenticator.LoginAt(p.view.Static.InterBrokerListenerName(), interBrokerMechanism)
	if login == nil {
		return nil, nil
	}
	return login()
}

// ClientOptions returns the options by which a franz-go client connects to a listener of the
// brokers, and authenticates there, as this node does. [Peers.Close] closes its connections.
func (p *Peers) ClientOptions(listener string) []kgo.Opt {
	opts := []kgo.Opt{kgo.Dialer(p.clientDialer(listener, p.lent.track(p.o.Dial)))}
	if m := p.o.Authenticator.ClientMechanism(listener, interBrokerMechanism); m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	return opts
}
