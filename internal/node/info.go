package node

import (
	"log/slog"
	"time"

	"ottla/internal/broker"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/config"
	"ottla/internal/controller/server"
	"ottla/internal/host/network"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// An Info tells what a node is, for people.
type Info struct {
	NodeID             int32
	ClusterID          string
	Founded            bool // this start made the cluster
	Broker, Controller bool
	Endpoints          []config.Endpoint // for clients, as advertised
	LogDirs            []string
	MetadataVersion    protocol.MetadataVersion
	Partitions         int   // replicas here
	Bytes              int64 // that they hold
	MemoryLimit        int64 // ottla.memory.limit, in bytes; 0 if it is not set
	Took               time.Duration
}

// Info returns what this node is. Took is the time from Start to ready.
func (n *Node) Info() Info {
	info := Info{
		NodeID: n.view.NodeID, ClusterID: n.view.ClusterID, Founded: n.bootstrap.Founded(), Broker: n.view.Static.IsBroker(), Controller: n.view.Static.IsController(),
		Endpoints: n.listeners.Advertised(protocol.OnBroker), LogDirs: n.view.Static.LogDirs(), MetadataVersion: n.view.Image().MetadataVersion(), Took: n.took,
		MemoryLimit: n.view.Static.Bytes("ottla.memory.limit"),
	}
	if n.broker != nil && n.broker.Replicas != nil {
		for _, d := range n.dirs.Data() {
			info.Partitions += len(d.Logs())
			info.Bytes += d.Size()
		}
	}
	return info
}

// State is what the broker is doing, by Kafka's names of BrokerState in lower case.
func (n *Node) State() string { return n.state().String() }

func (n *Node) state() lifecycle.State {
	if n.broker == nil {
		return lifecycle.StateStarting
	}
	return n.broker.lifecycle.State()
}

// ClusterAddress returns host:port of a broker that can be asked about the cluster: this one if it
// is in service, else any other that is. It is empty if there is none.
func (n *Node) ClusterAddress() string {
	if state := n.state(); state == lifecycle.StateRunning || state == lifecycle.StateControlledShutdown {
		return n.Addr(n.view.Static.InterBrokerListenerName())
	}
	for br := range n.view.Image().UnfencedBrokers() {
		if _, address, ok := n.peers.WatchedAddress(br); ok && br.ID != n.view.NodeID {
			return address
		}
	}
	return ""
}

// Addr returns host:port of the client listener of that name. An empty name means the first one. It
// is empty if there is none.
func (n *Node) Addr(listener string) string { return n.listeners.Addr(listener) }

// SchemaRegistryURL returns the URL of this node's schema registry, or "" if it has none. It must
// not be called before Start has returned.
func (n *Node) SchemaRegistryURL() string {
	if n.broker == nil {
		return ""
	}
	return n.broker.schemaRegistryURL
}

// Problems returns everything that is wrong in the cluster and with this node, the worst first. It
// never waits.
func (n *Node) Problems() []health.Problem { return n.status.Problems() }

// Live returns why the node should be restarted, or nil. No restart repairs a broken disk or a lost
// quorum, so these are not reasons.
func (n *Node) Live() error { return n.Err() }

// DesiredBrokers returns how many brokers the load needs, for an autoscaler; 0 if that is not known
// yet. It never is on a controller that is not the active one and has no broker.
func (n *Node) DesiredBrokers() int {
	if n.controller != nil {
		if brokers, active := n.controller.DesiredBrokers(); active {
			return brokers
		}
	}
	if n.broker == nil {
		return 0
	}
	return n.broker.Load.DesiredBrokers()
}

// Logger returns a logger for a part that the node does not start, such as "console".
func (n *Node) Logger(name string) *slog.Logger { return n.loggers.Named(name) }

// Peers returns how this node connects and authenticates to the others.
func (n *Node) Peers() *network.Peers { return n.peers }

// Certificates returns the node's TLS certificates.
func (n *Node) Certificates() *security.Certificates { return n.certs }

// ConsoleUsers returns what checks the users of the console.
func (n *Node) ConsoleUsers() *security.ConsoleUsers { return n.consoleUsers }

// View returns the node's identity, configuration and metadata.
func (n *Node) View() *view.View { return n.view }

// Listeners returns the addresses at which the node accepts connections.
func (n *Node) Listeners() *network.Listeners { return n.listeners }

// Broker returns the node's broker; nil if it has none. It must not be called before Start has
// returned.
func (n *Node) Broker() *broker.Broker {
	if n.broker == nil {
		return nil
	}
	return n.broker.handlers
}

// Controller returns the node's controller; nil if it has none.
func (n *Node) Controller() *server.Server { return n.controller }
