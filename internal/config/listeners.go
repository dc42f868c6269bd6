package config

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// An Endpoint is an address of a listener.
type Endpoint struct {
	Name             string // of the listener, in upper case
	Host             string // empty: every interface or, if advertised, this machine's own name
	Port             int    // 0: any free port
	SecurityProtocol string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
}

// String returns the form that server.properties uses.
func (e Endpoint) String() string { return e.Name + "://" + e.HostPort() }

// HostPort returns host:port, with brackets around an IPv6 address.
func (e Endpoint) HostPort() string {
	if strings.Contains(e.Host, ":") {
		return "[" + e.Host + "]:" + strconv.Itoa(e.Port)
	}
	return e.Host + ":" + strconv.Itoa(e.Port)
}

// ProtocolCode returns Kafka's code of the security protocol, as registrations and the metadata
// have it.
func (e Endpoint) ProtocolCode() int16 {
	return map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}[e.SecurityProtocol]
}

// A Voter is a controller in controller.quorum.voters.
type Voter struct {
	ID   int32
	Host string
	Port int
}

// A Server is an address of controller.quorum.bootstrap.servers.
type Server struct {
	Host string
	Port int
}

// network has a node's roles and addresses.
type network struct {
	broker, controller    bool
	anyControllerPort     bool // nobody chose the controller's address, and no other node looks for it
	listeners             []Endpoint
	advertised            []Endpoint // of the broker's listeners
	advertisedControllers []Endpoint
	interBroker           string
	protocols             map[string]string // by listener name
	voters                []Voter
	servers               []Server
}

// NodeID returns node.id.
func (c *Config) NodeID() int32 { return int32(c.Int("node.id")) }

// IsBroker reports whether process.roles has broker.
func (c *Config) IsBroker() bool { return c.net.broker }

// IsController reports whether process.roles has controller.
func (c *Config) IsController() bool { return c.net.controller }

// Listeners returns all listeners of this node, including those of its controller.
func (c *Config) Listeners() []Endpoint { return c.net.listeners }

// MayMove reports whether the listener e may take another port, because nobody chose this one.
func (c *Config) MayMove(e Endpoint) bool {
	return !c.IsSet("listeners") || c.net.anyControllerPort && c.isController(e)
}

// BrokerListeners returns the listeners that serve clients and other brokers.
func (c *Config) BrokerListeners() []Endpoint {
	return slices.DeleteFunc(slices.Clone(c.net.listeners), c.isController)
}

// ControllerListeners returns the listeners that this node's controller serves.
func (c *Config) ControllerListeners() []Endpoint {
	return slices.DeleteFunc(slices.Clone(c.net.listeners), func(e Endpoint) bool { return !c.isController(e) })
}

func (c *Config) isController(e Endpoint) bool {
	return slices.Contains(c.ControllerListenerNames(), e.Name)
}

// AdvertisedListeners returns the addresses that clients are given, one for each broker listener.
// An empty Host means this machine's own name.
func (c *Config) AdvertisedListeners() []Endpoint { return c.net.advertised }

// AdvertisedControllerListeners returns the addresses at which other nodes reach
// this node's controller.
func (c *Config) AdvertisedControllerListeners() []Endpoint { return c.net.advertisedControllers }

// ControllerListenerNames returns controller.listener.names. Brokers use the first.
func (c *Config) ControllerListenerNames() []string { return c.List("controller.listener.names") }

// InterBrokerListenerName returns the name of the listener for connections between brokers.
func (c *Config) InterBrokerListenerName() string { return c.net.interBroker }

// Voters returns controller.quorum.voters. If a lone node has none, it is its own voter, at its own
// controller listener.
func (c *Config) Voters() []Voter { return c.net.voters }

// BootstrapServers returns controller.quorum.bootstrap.servers.
func (c *Config) BootstrapServers() []Server { return c.net.servers }

// LoneNode reports whether this node is broker and controller, and its configuration
// names no other node.
func (c *Config) LoneNode() bool {
	n := &c.net
	if !n.broker || !n.controller || len(n.servers) > 1 {
		return false
	}
	for _, v := range n.voters {
		if v.ID != c.NodeID() {
			return false
		}
	}
	return len(n.servers) == 0 || c.IsOwn(n.servers[0])
}

// LoneVoter reports whether this node decides on the metadata alone.
func (c *Config) LoneVoter() bool {
	voters := c.Voters()
	return c.IsController() && (len(voters) == 0 && c.LoneNode() || len(voters) == 1 && voters[0].ID == c.NodeID())
}

// IsOwn reports whether s is one of this node's own controller listeners, judged by host and port.
func (c *Config) IsOwn(s Server) bool {
	for _, e := range slices.Concat(c.ControllerListeners(), c.net.advertisedControllers) {
		if e.Port == s.Port && (loopback(e.Host) == loopback(s.Host) || isLoopback(s.Host) && (e.Host == "" || e.Host == "0.0.0.0")) {
			return true
		}
	}
	return false
}

// loopback returns 127.0.0.1 for its other names, and any other host as it is. 127.0.0.2 is another
// one: on Linux each node of a trial may have its own.
func loopback(host string) string {
	if host == "localhost" || host == "::1" {
		return "127.0.0.1"
	}
	return host
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}
