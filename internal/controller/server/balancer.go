package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/controller"
	"ottla/internal/controller/balancer"
	"ottla/internal/protocol"
)

// DesiredBrokers returns how many brokers the load needs, for an autoscaler; 0 if that is not known
// yet. Only the active controller knows.
func (s *Server) DesiredBrokers() (brokers int, active bool) {
	if _, active = s.controller.Active(); !active {
		return 0, false
	}
	return s.balancer.Wanted(), true
}

// heartbeat passes a broker's heartbeat to the controller and, if that accepts it, the broker's
// readiness to the balancer.
func (s *Server) heartbeat(ctx context.Context, req *kmsg.BrokerHeartbeatRequest) (kmsg.Response, error) {
	resp, err := s.controller.Handle(ctx, req)
	if err == nil && resp.(*kmsg.BrokerHeartbeatResponse).ErrorCode == 0 {
		s.balancer.NoteReadiness(req.BrokerID, protocol.ReadinessOf(req))
	}
	return resp, err
}

// reportLoad takes in what a broker says of itself. Only the active controller wants to know.
func (s *Server) reportLoad(req *protocol.ReportLoadRequest) kmsg.Response {
	if _, active := s.controller.Active(); !active {
		return protocol.ErrorAnswer(req, kerr.NotController.Code)
	}
	if b := s.view.Image().Broker(req.BrokerID); b == nil || b.Epoch != req.BrokerEpoch {
		return protocol.ErrorAnswer(req, kerr.StaleBrokerEpoch.Code)
	}
	return s.balancer.Report(req)
}

// describeBalance tells what the balancer does. Only the active controller knows.
func (s *Server) describeBalance(req *protocol.DescribeBalanceRequest) kmsg.Response {
	if _, active := s.controller.Active(); !active {
		return protocol.ErrorAnswer(req, kerr.NotController.Code)
	}
	return s.balancer.Describe(req)
}

// newBalancer returns what balances the cluster while this node's controller is the active one.
func (s *Server) newBalancer() *balancer.Balancer {
	return balancer.New(balancer.Options{
		Image: s.view.Image, Logger: s.o.Loggers.Named("balancer"),
		Ask: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			return s.controller.Handle(controller.Unaudited(ctx), req)
		},
		Active: func() bool {
			_, active := s.controller.Active()
			return active
		},
		Enabled:   func() bool { return s.view.Config().Bool("ottla.balance.enable") },
		Least:     func() int { return s.view.Config().Int("ottla.autoscale.min.brokers") },
		IdleFor:   func() time.Duration { return s.view.Config().Duration("ottla.autoscale.idle.ms") },
		DeadAfter: func() time.Duration { return s.view.Config().Duration("ottla.balance.dead.after.ms") },
	})
}
