// Package server runs a controller in a node. It authorizes and routes the requests on the
// controller listeners, carries raft's messages, watches the brokers' processes, and runs the
// balancer. The decisions themselves are those of package controller.
//
// Read [Server], then handle.go.
package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"ottla/internal/audit/trail"
	"ottla/internal/config"
	"ottla/internal/controller"
	"ottla/internal/controller/balancer"
	"ottla/internal/host/localapi"
	"ottla/internal/host/logging"
	"ottla/internal/host/network"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/quota"
)

// Options say on which node a controller runs.
type Options struct {
	View       *view.View
	Authorizer *security.Authorizer
	Local      *localapi.Handlers
	Quotas     *quota.Meters
	Peers      *network.Peers
	Loggers    *logging.Loggers
	Audit      *trail.Trail
	Events     *trail.Events
	// DescribeFormation responds to new controllers. voter is nil until Start has been called.
	DescribeFormation func(req *protocol.DescribeFormationRequest, voter *quorum.Voter) *protocol.DescribeFormationResponse
	// OnFailure is called when the controller cannot continue.
	OnFailure func(error)
}

// A Server is the controller of a node, with all that connects it to other nodes. The node calls
// OpenVoter, Start, Run and Close, in that order. Before Start it responds only about the formation
// of the cluster.
type Server struct {
	o           Options
	view        *view.View
	authorizer  *security.Authorizer
	local       *localapi.Handlers
	logger      *slog.Logger
	permissions permissions
	mutations   mutationQuota
	raft        *raftLinks // to other controllers
	brokers     *brokerWatcher

	voter      *quorum.Voter
	controller *controller.Controller
	balancer   *balancer.Balancer
	decides    atomic.Bool  // the three above are set
	refused    atomic.Int32 // one more than the id of the last node that may not lead the controllers
}

// New returns a server that has no voter yet.
func New(o Options) *Server {
	logger := o.Loggers.Named("broker")
	return &Server{
		o: o, view: o.View, authorizer: o.Authorizer, local: o.Local, logger: logger,
		permissions: permissions{view: o.View, authorizer: o.Authorizer},
		mutations:   mutationQuota{view: o.View, quotas: o.Quotas},
		raft:        newRaftLinks(o.Peers.Controllers, logger),
		brokers:     &brokerWatcher{view: o.View, peers: o.Peers},
	}
}

// OpenVoter opens the metadata log, and connects it to the other controllers: it sets o.Send. The
// caller closes the voter, after the server.
func (s *Server) OpenVoter(o quorum.VoterOptions) (*quorum.Voter, error) {
	o.Send = s.raft.send
	voter, err := quorum.OpenVoter(o)
	s.voter, s.raft.voter = voter, voter
	return voter, err
}

// Start starts the controller's event loop. Other nodes reach it at listeners.
func (s *Server) Start(listeners []config.Endpoint) {
	s.controller = controller.New(controller.Options{
		NodeID: s.view.NodeID, ClusterID: s.view.ClusterID, Config: s.view.Static, Listeners: listeners,
		Quorum: s.voter, Events: s.voter.Cursor(), Logger: s.o.Loggers.Named("controller"),
		Connected: s.brokers.isConnected, Voters: s.voterIDs, OnFailure: s.o.OnFailure,
		Limits: s.view.StaticLimits, Trackers: s.view.Trackers, Audit: s.o.Audit.Record, Timeline: s.o.Events.Record,
	})
	s.brokers.ended = s.controller.Ended
	s.balancer = s.newBalancer()
	s.decides.Store(true)
}

// Run carries raft's messages, watches the brokers and balances them, until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	tasks, ctx := errgroup.WithContext(ctx)
	for what, task := range map[string]func(context.Context) error{
		"watch the brokers": s.brokers.run, "balance the brokers": s.balancer.Run, "carry raft messages": s.raft.run,
	} {
		tasks.Go(func() error {
			if err := task(ctx); err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			return nil
		})
	}
	return tasks.Wait()
}

// Close stops the controller's event loop.
func (s *Server) Close() { s.controller.Close() }

// Controller returns the event loop; nil before Start.
func (s *Server) Controller() *controller.Controller { return s.controller }

// Voter returns this node's member of the metadata quorum; nil before OpenVoter has succeeded.
func (s *Server) Voter() *quorum.Voter { return s.voter }

// decidingVoter returns the voter, or nil before Start. Any goroutine may call it.
func (s *Server) decidingVoter() *quorum.Voter {
	if !s.decides.Load() {
		return nil
	}
	return s.voter
}

// ReachesMajority reports whether this node is connected to enough voters to decide with them.
func (s *Server) ReachesMajority() bool { return s.raft.majority(s.voter.Voters(), s.view.NodeID) }

// Metrics returns the collector of the balancer's metrics. Start must have been called.
func (s *Server) Metrics() prometheus.Collector { return balancer.Metrics{Balancer: s.balancer} }
