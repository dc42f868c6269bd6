package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/config"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/quorum"
	"ottla/internal/replica"
)

// The tests of package node_test look into a node by these.

func (n *Node) Dirs() *logdirs.Set                     { return n.dirs }
func (n *Node) Quorum() quorum.Quorum                  { return n.metadata.Quorum }
func (n *Node) Authenticator() *security.Authenticator { return n.authenticator }
func (n *Node) Authorizer() *security.Authorizer       { return n.authorizer }
func (n *Node) BrokerEpoch() int64                     { return n.broker.lifecycle.Epoch() }
func (n *Node) Registerer() prometheus.Registerer      { return n.options.Registerer }

func FetchOptions(c *config.Config) replica.FetchOptions {
	return (&brokerRole{node: &Node{view: view.New(c, "")}}).fetchOptions()
}

const ControlledShutdownWait, CloseWait = controlledShutdownWait, closeWait
