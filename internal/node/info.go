package broker

import (
	"time"

	"ottla/internal/config"
	"ottla/internal/protocol"
)

// An Info tells what a node is, for people.
type Info struct {
	NodeID             int32
	ClusterID          string
	Founded            bool // this start made the cluster
	Formatted          bool // this start formatted a log directory that was empty
	Broker, Controller bool
	Endpoints          []config.Endpoint // for clients, as advertised
	LogDirs            []string
	MetadataVersion    protocol.MetadataVersion
	Partitions         int   // replicas here
	Bytes              int64 // that they hold
	Took               time.Duration
}

// Info returns what this node is. Took is the time from Start to ready.
func (n *Node) Info() Info {
	info := Info{
		NodeID: n.nodeID, ClusterID: n.clusterID, Founded: n.founded, Formatted: n.formatted, Broker: n.static.IsBroker(), Controller: n.static.IsController(),
		Endpoints: n.advertised(protocol.OnBroker), LogDirs: n.static.LogDirs(), MetadataVersion: n.image().MetadataVersion(), Took: n.took,
	}
	if n.replicas != nil {
		for _, d := range n.dataDirs() {
			info.Partitions += len(d.Logs())
			info.Bytes += d.Size()
		}
	}
	return info
}

// State is what the broker is doing, by Kafka's names of BrokerState in lower case.
func (n *Node) State() string { return n.lifecycle.State().String() }

// ClusterAddress returns host:port of a broker that can be asked about the cluster: this one if it
// is in service, else any other that is. It is empty if there is none.
func (n *Node) ClusterAddress() string {
	if state := n.lifecycle.State(); state == StateRunning || state == StateControlledShutdown {
		return n.Addr(n.static.InterBrokerListenerName())
	}
	for br := range n.image().UnfencedBrokers() {
		if _, address, ok := n.watchedAddress(br); ok && br.ID != n.nodeID {
			return address
		}
	}
	return ""
}
