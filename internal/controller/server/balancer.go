package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/controller/balancer"
	"ottla/internal/protocol"
)

// DesiredBrokers returns how many brokers the load wants, as an autoscaler should know; 0 if that
// is not known yet. It never is on a controller that is not the active one and has no broker.
func (n *Node) DesiredBrokers() int {
	if n.balancer != nil {
		if _, active := n.controller.Active(); active {
			return n.balancer.Wanted()
		}
	}
	return int(n.wanted.Load())
}

// reportLoad takes in what a broker says of itself. Only the active controller wants to know.
func (n *Node) reportLoad(req *protocol.ReportLoadRequest) kmsg.Response {
	if _, active := n.controller.Active(); !active {
		return protocol.ErrorAnswer(req, kerr.NotController.Code)
	}
	if b := n.image().Broker(req.BrokerID); b == nil || b.Epoch != req.BrokerEpoch {
		return protocol.ErrorAnswer(req, kerr.StaleBrokerEpoch.Code)
	}
	return n.balancer.Report(req)
}

// describeBalance tells what the balancer does. Only the active controller knows.
func (n *Node) describeBalance(req *protocol.DescribeBalanceRequest) kmsg.Response {
	if _, active := n.controller.Active(); !active {
		return protocol.ErrorAnswer(req, kerr.NotController.Code)
	}
	return n.balancer.Describe(req)
}

// newBalancer returns what balances the cluster while this node's controller is the active one.
func (n *Node) newBalancer() *balancer.Balancer {
	return balancer.New(balancer.Options{
		Image: n.image, Ask: n.controller.Handle, Logger: n.loggers.named("balancer"),
		Active: func() bool {
			_, active := n.controller.Active()
			return active
		},
		Enabled:   func() bool { return n.config().Bool("ottla.balance.enable") },
		Least:     func() int { return n.config().Int("ottla.autoscale.min.brokers") },
		IdleFor:   func() time.Duration { return n.config().Duration("ottla.autoscale.idle.ms") },
		DeadAfter: func() time.Duration { return n.config().Duration("ottla.balance.dead.after.ms") },
	})
}
