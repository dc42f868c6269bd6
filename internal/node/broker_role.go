package node

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/broker"
	"ottla/internal/broker/autocreate"
	"ottla/internal/broker/holds"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/broker/reach"
	"ottla/internal/broker/report"
	"ottla/internal/broker/symptoms"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/storage"
)

// A brokerRole is the broker of a node: its handlers, and the [services] that it has started.
type brokerRole struct {
	broker.Services
	node      *Node
	lifecycle *lifecycle.Lifecycle
	forwarder *broker.Forwarder
	isr       *report.ISRChanges
	placed    *report.Placements
	handlers  *broker.Broker
	holds     *holds.Keeper
	// schemaRegistryURL is empty without a schema registry.
	schemaRegistryURL string
	ingestURL         string // empty unless the broker takes records by HTTP

	started  []service // in the order of services
	caughtUp bool      // the services follow the metadata; only the applier's goroutine uses it
}

// newBrokerRole wires the parts of a broker that the services need.
func newBrokerRole(n *Node) *brokerRole {
	b := &brokerRole{node: n}
	b.Symptoms = symptoms.NewMonitor(symptoms.Options{
		View: n.view, Dirs: n.dirs, Server: n.listeners.Server, MetadataIsFull: n.metadata.space.isFull, Heartbeat: func() { b.lifecycle.Kick() }, Logger: n.logger,
		StallsChanged: func() { n.status.LookSoon() },
	})
	b.Reach = reach.NewChecker(reach.Options{View: n.view, Call: n.peers.CallBroker, Heartbeat: func() { b.lifecycle.Kick() }, Logger: n.logger})
	b.lifecycle = lifecycle.New(lifecycle.Options{
		View: n.view, Dirs: n.dirs, Monitor: b.Symptoms, Readiness: b.Reach.Readiness, Controllers: n.controllers, Contact: n.contact, Logger: n.logger,
	})
	b.forwarder = &broker.Forwarder{View: n.view, Controllers: n.controllers, Authorizer: n.authorizer, FollowsApache: b.lifecycle.FollowsApache, Voter: n.voter(), Events: n.events, Logger: n.logger}
	b.isr, b.placed = report.NewISRChanges(b.reportOptions()), report.NewPlacements(b.reportOptions())
	b.Load = report.NewLoad(b.reportOptions(), n.listeners.Server)
	b.ProducerIDs = lifecycle.NewProducerIDs(b.lifecycle)
	b.Topics = autocreate.New(n.view, b.forwarder.Forward, n.logger)
	n.dirs.Confirmer.Barrier, n.dirs.Confirmer.LeaderEpoch = lifecycle.NewBarrier(b.lifecycle).Await, b.leaderEpochOf
	b.Readers, b.holds = holds.NewReaders(n.view), b.newHoldKeeper()
	n.dirs.Confirmer.Needed = b.Readers.Needed
	return b
}

func (b *brokerRole) reportOptions() report.Options {
	n := b.node
	return report.Options{View: n.view, Dirs: n.dirs, Controllers: n.controllers, Lifecycle: b.lifecycle, Logger: n.logger}
}

// leaderEpochOf implements [storage.Confirmer].LeaderEpoch.
func (b *brokerRole) leaderEpochOf(log *storage.Log) (epoch int32, serves bool) {
	// By name: a log that no replica has opened yet may be about to adopt its topic id.
	p, err := b.Replicas.GetByName(log.Topic(), log.Partition())
	if err != nil {
		return -1, false
	}
	serving, epoch, _ := p.Leadership()
	return epoch, serving == log
}

// start starts the services. They lead nothing yet.
func (b *brokerRole) start(ctx context.Context) error {
	n := b.node
	b.handlers = broker.New(broker.Options{
		View: n.view, Services: &b.Services, Authorizer: n.authorizer, Quotas: n.quotas, Local: n.local, Forwarder: b.forwarder,
		Peers: n.peers, Dirs: n.dirs, Lifecycle: b.lifecycle, Contact: n.contact, Status: n.status, Audit: n.Audit(), Logger: n.logger,
	})
	for _, start := range services {
		s, err := start(b, ctx)
		if s.close != nil {
			n.tasks.onStop(s.close)
		}
		if err != nil {
			return err
		}
		b.started = append(b.started, s)
	}
	for _, s := range b.started { // not before, since a collector may read any service
		if err := errors.Join(n.registerMetrics(n.options.Registerer, s.metrics...), n.registerMetrics(n.options.PartitionRegisterer, s.details...)); err != nil {
			return err
		}
	}
	return nil
}

// register registers the broker, and waits until the controller has unfenced it. It also waits
// until the broker itself has read so: then it has applied what it leads from here on.
func (b *brokerRole) register(ctx context.Context) error {
	n := b.node
	registration := b.lifecycle.Registration(n.listeners.Advertised(protocol.OnBroker))
	n.tasks.start("keep the registration", func(ctx context.Context) error { return b.lifecycle.Run(ctx, registration) })
	for _, s := range b.started {
		if s.run != nil {
			n.tasks.start(s.name, s.run)
		}
	}
	for said := b.lifecycle.Unfenced(); ; {
		img, changed := n.view.Watch()
		if br := img.Broker(n.view.NodeID); said == nil && br != nil && !br.Fenced {
			return nil
		}
		select {
		case <-said:
			said = nil
		case <-changed:
		case <-n.Done():
			return n.Err()
		case <-ctx.Done():
			return fmt.Errorf("wait to be unfenced by the controller (%w); its last response: %s", ctx.Err(), fmt.Sprint(n.contact.LastError()))
		}
	}
}

// serve accepts the connections of clients, and starts the tasks that need a broker in service.
// Then it waits until it is known whether other brokers reach this one, or until ctx ends.
func (b *brokerRole) serve(ctx context.Context) {
	for _, w := range b.node.view.Static.FactorWarnings(b.node.view.Image().UsableBrokers()) {
		b.node.logger.Warn("configuration", "key", w.Key, "warning", w.Message, "origin", w.Origin.From)
	}
	b.node.listeners.Serve(protocol.OnBroker, b.node.tasks.start)
	for _, s := range b.started {
		if s.serve != nil {
			b.node.tasks.start(s.name, s.serve)
		}
	}
	b.node.tasks.start("check that other brokers reach this one", b.Reach.Run)
	select {
	case <-b.Reach.Decided():
	case <-ctx.Done():
	}
}

// apply has the services follow the metadata, once this broker has seen its own registration in
// the log. Then all that was committed before it is applied too, and what the metadata does not
// mention really is not there. An error says why this node must not go on.
func (b *brokerRole) apply(delta *metadata.Delta, img *metadata.Image) error {
	br, first := img.Broker(b.node.view.NodeID), !b.caughtUp
	isOwn := br != nil && br.Incarnation == b.node.view.Incarnation
	if !first && !isOwn && br != nil && !br.Fenced {
		// Partitions name their leader by node id, so both processes would lead. A fenced one leads
		// nothing and may be dead: then this one registers again.
		return fmt.Errorf("another process has replaced this one as broker %d: leave this one stopped, or give it a different node.id and its own log.dirs", br.ID)
	}
	if first {
		if !isOwn {
			return nil
		}
		if err := b.node.bootstrap.CheckPlacements(img); err != nil {
			return err
		}
		b.caughtUp, delta = true, img.AsDelta()
	}
	for _, s := range b.started {
		if s.apply != nil {
			s.apply(delta, img)
		}
	}
	if first {
		b.node.tasks.start("mark stray partitions", b.Replicas.SetStraysAside)
	}
	return nil
}

// configure passes a new configuration to the services.
func (b *brokerRole) configure(c *config.Config) {
	for _, s := range b.started {
		if s.configure != nil {
			s.configure(c)
		}
	}
	b.lifecycle.Kick() // the controller learns which log directories are cordoned
}

// checkGeneration returns an error if a running broker is about to apply the metadata of a
// recovered quorum. That may lack topics which this broker has, and would read as their deletion.
// After a start such partitions are marked as stray instead, and kept.
func (b *brokerRole) checkGeneration(event quorum.Event, img *metadata.Image) error {
	s, ok := event.(quorum.Snapshot)
	if !ok || !b.caughtUp || quorum.Generation(s.ID.EndOffset) == quorum.Generation(img.Offset) {
		return nil
	}
	return errors.New("the metadata quorum was recovered (ottla quorum recover) while this broker ran: start the broker again")
}
