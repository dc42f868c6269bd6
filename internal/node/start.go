package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/controller"
	"ottla/internal/controller/balancer"
	"ottla/internal/coordinator"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// A start brings a node up, and has what is needed only until the node serves.
type start struct {
	*Node
	listen      func(ctx context.Context, network, address string) (net.Listener, error)
	store       objstore.Store // see Options.Store
	onOpened    func(*Node) error
	formatNew   []string                             // see Options.FormatNew
	controlling sync.Once                            // its listeners for controllers are served
	known       *storage.Dir                         // says which cluster this is; nil on the node's first start
	replaced    []string                             // ids of log directories that are gone; see noteReplaced
	stored      func(topic string) storage.LogConfig // by the metadata in this node's files, for logs that need recovery
}

// run does one step after the other. What each step begins, undo ends.
func (s *start) run(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		s.openCertificates, s.openListeners, s.openDirs, s.admitInitialUsers, s.findCluster, s.formatDirs, s.openQuorum, s.startController, s.opened, s.recoverLogs, s.followMetadata, s.serve,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// openQuorum opens the metadata log, as a voter if this node is a controller, else as an observer.
func (s *start) openQuorum(ctx context.Context) error {
	c := s.static
	files, opened := s.metadataFS(ctx)
	defer opened()
	dir := s.metadataDir()
	s.controllers = &controllers{nodeID: s.nodeID, nodes: s.quorumNodes, timeout: c.Duration("controller.socket.timeout.ms")}
	onFailure := func(err error) {
		if s.running.Err() == nil { // else it was waiting for room until now
			s.fail(fmt.Errorf("the metadata log: %w", err))
		}
	}
	var err error
	if c.IsController() {
		err = s.openVoter(files, dir, onFailure)
		s.quorum = s.voter
	} else {
		s.quorum, err = quorum.OpenObserver(ctx, quorum.ObserverOptions{
			FS: files, Dir: c.MetadataLogDir(), ClusterID: s.clusterID, NodeID: s.nodeID, DirectoryID: dir.ID(), Controllers: s.knownControllers(),
			Call: s.askControllerAt, Log: metadataLog(c), RequestTimeout: c.Duration("controller.quorum.request.timeout.ms"),
			RetryBackoff:  max(c.Duration("controller.quorum.retry.backoff.ms"), time.Millisecond), // 0 would keep a processor busy
			FetchMaxBytes: int32(c.Int("controller.quorum.fetch.max.bytes")), FetchSnapshotMaxBytes: int32(c.Int("controller.quorum.fetch.snapshot.max.bytes")),
			Logger: s.loggers.named("quorum"), OnFailure: onFailure,
		})
	}
	if err != nil {
		return fmt.Errorf("open the metadata log in %s: %w", c.MetadataLogDir(), err)
	}
	s.controllers.quorum = s.quorum
	s.quorumEnded = make(chan struct{})
	s.undo = append(s.undo, func() error {
		var err error
		hangs := within("close the metadata log", func() {
			err = s.quorum.Close()
			close(s.quorumEnded)
		})
		if hangs != nil {
			return hangs
		}
		return err
	})
	return nil
}

func (s *start) openVoter(files vfs.FS, dir *storage.Dir, onFailure func(error)) error {
	if err := s.checkMetadataLog(); err != nil {
		return err
	}
	voters, err := s.voters(dir)
	if err != nil {
		return err
	}
	belongs, err := s.hasPartitions()
	if err != nil {
		return err
	}
	s.raft = newRaftLinks(s.quorumNodes, s.logger)
	s.voter, err = quorum.OpenVoter(quorum.VoterOptions{
		FS: files, Dir: dir.Path(), ClusterID: s.clusterID, NodeID: s.nodeID, DirectoryID: dir.ID(), Endpoints: s.controllerEndpoints(), Voters: voters,
		Belongs: belongs, Join: s.static.Bool("controller.quorum.auto.join.enable"),
		Send: s.raft.send, ElectionTimeout: electionTimeout(s.static), Log: metadataLog(s.static),
		RollCallTimeout: s.static.Duration("ottla.leader.recovery.timeout.ms"),
		Logger:          s.loggers.named("quorum"), Registerer: s.registerer, OnFailure: onFailure,
	})
	s.raft.voter = s.voter
	return err
}

// electionTimeout returns how long voters wait for a silent leader. Kafka has one key for that, and
// one for an election without a winner. Raft has a single timeout, so it takes the longer of those
// that are set.
func electionTimeout(c *config.Config) time.Duration {
	const election, fetch = "controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms"
	if c.IsSet(fetch) && (!c.IsSet(election) || c.Duration(fetch) > c.Duration(election)) {
		return c.Duration(fetch)
	}
	return c.Duration(election)
}

// metadataLog says how a node keeps the metadata log.
func metadataLog(c *config.Config) quorum.LogOptions {
	o := quorum.LogOptions{
		SegmentBytes: c.Bytes("metadata.log.segment.bytes"), SegmentAge: max(c.Duration("metadata.log.segment.ms"), time.Millisecond),
		MaxBytes: c.Bytes("metadata.max.retention.bytes"), MaxAge: c.Duration("metadata.max.retention.ms"),
	}
	if !c.IsNull("internal.metadata.log.segment.bytes") {
		o.SegmentBytes = c.Bytes("internal.metadata.log.segment.bytes")
	}
	// Zero is as little as can be in Kafka, and stands for the default in LogOptions.
	o.MaxBytes, o.MaxAge = cmp.Or(o.MaxBytes, 1), cmp.Or(o.MaxAge, 1)
	return o
}

// startController starts this node's controller and its listeners, if it is one.
func (s *start) startController(context.Context) error {
	if s.voter == nil {
		return nil
	}
	if err := s.admitStoredUsers(); err != nil {
		return err
	}
	s.controller = controller.New(controller.Options{
		NodeID: s.nodeID, ClusterID: s.clusterID, Config: s.static, Listeners: s.advertised(protocol.OnController), Quorum: s.voter, Events: s.voter.Cursor(), Logger: s.loggers.named("controller"),
		Connected: s.isConnected, Voters: s.voterIDs, OnFailure: s.fail,
	})
	s.balancer = s.newBalancer()
	s.controllers.local = s.askController
	s.undo = append(s.undo, func() error { return within("stop the controller", s.controller.Close) })
	s.decides.Store(true)
	s.serveControllers()
	s.goes("watch the brokers", s.watchBrokers)
	s.goes("balance the brokers", s.balancer.Run)
	s.goes("carry raft messages", s.raft.run)
	return nil
}

// opened lets others ask how the node is.
func (s *start) opened(context.Context) error {
	s.lifecycle = s.newLifecycle()
	s.watchHealth()
	if s.balancer != nil {
		if err := s.registerMetrics(s.registerer, balancer.Metrics{Balancer: s.balancer}); err != nil {
			return err
		}
	}
	if s.guard != nil {
		if err := s.registerMetrics(s.registerer, s.guard); err != nil {
			return err
		}
	}
	if err := s.registerMetrics(s.registerer, nodeMetrics{s.Node}); err != nil || s.onOpened == nil {
		return err
	}
	return s.onOpened(s.Node)
}

// recoverLogs opens the partitions in the log directories.
func (s *start) recoverLogs(ctx context.Context) error {
	if !s.static.IsBroker() {
		return nil
	}
	if err := s.openRemoteStorage(); err != nil {
		return err
	}
	o := replica.Options{
		NodeID: s.nodeID, Dirs: s.dataDirs(), Config: s.replicaConfig, LagTimeMax: s.static.Duration("replica.lag.time.max.ms"),
		Fetch: s.fetchOptions(s.static), AlterPartition: s.alterISR, Recovered: s.endRecovery, Placed: s.placed, Moves: s.moves(),
		MoveRate:     func() int64 { return s.config().Long("replica.alter.log.dirs.io.max.bytes.per.second") },
		LeaderRate:   func() int64 { return s.config().Long("leader.replication.throttled.rate") },
		FollowerRate: func() int64 { return s.config().Long("follower.replication.throttled.rate") },
		Cordoned:     s.cordoned,
		OnDirFailure: func(uuid.UUID, error) { s.lifecycle.kick() }, Registerer: s.registerer, Logger: s.loggers.named("replica"),
	}
	if s.tier != nil {
		o.Remote = s.tier
	}
	replicas := replica.NewSet(o)
	s.replicas = replicas // at once: a directory may fail while others are still being read
	s.undo = append(s.undo, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), closeWait)
		defer cancel()
		return replicas.Close(ctx)
	})
	s.stored = s.storedLogConfig()
	if err := replicas.Load(ctx); err != nil {
		return fmt.Errorf("open the partitions in %v: %w", s.static.LogDirs(), err)
	}
	s.stored, s.recovered = nil, true
	s.startCoordinators()
	if err := s.startQueues(); err != nil {
		return err
	}
	if s.tier != nil {
		if err := s.registerMetrics(s.registerer, s.tier); err != nil {
			return err
		}
	}
	if err := s.registerMetrics(s.details, partitionMetrics{s.Node}); err != nil {
		return err
	}
	return s.registerMetrics(s.registerer, topicMetrics{s.Node}, groupMetrics{s.Node}, transactionMetrics{s.Node}, s.telemetry)
}

// startCoordinators makes the coordinators, which lead nothing yet.
func (s *start) startCoordinators() {
	o := coordinator.Options{NodeID: s.nodeID, Config: s.static, Log: s.internalLog, Authorize: s.authorize, Logger: s.loggers.named("coordinator")}
	s.producerIDs = newProducerIDs(s.allocateProducerIDs)
	s.transactions = coordinator.NewTransactions(coordinator.TransactionOptions{Options: o, NewProducerID: s.producerIDs.next, Call: s.callForTransactions})
	s.undo = append(s.undo, func() error { return within("stop the transactions", s.transactions.Close) })
	s.shares = coordinator.NewShares(coordinator.ShareOptions{Options: o, CreateTopic: s.createShareTopic, Call: s.callForShares})
	s.undo = append(s.undo, func() error { return within("stop the share coordinator", s.shares.Close) })
	o.CreateTopics = s.autoCreate
	s.groups = coordinator.NewGroups(o, s.transactions, s.shares)
	s.undo = append(s.undo, func() error { return within("stop the groups", s.groups.Close) })
}

// followMetadata applies the metadata, registers the broker, and waits until it is unfenced.
func (s *start) followMetadata(ctx context.Context) error {
	s.goes("follow the metadata", (&applier{Node: s.Node, checkPlacements: s.checkPlacements}).follow)
	if s.controller != nil {
		s.goes("register the controller", s.registerController)
	}
	if !s.static.IsBroker() {
		return nil
	}
	s.lifecycle.registration = s.registration() // says what was lost, which is known since the logs are open
	s.goes("keep the registration", s.lifecycle.run)
	s.goes("report the load", (&loadReporter{Node: s.Node}).run)
	s.goes("report the ends of logs", s.reportLogEnds)
	s.goes("send partition changes", s.changes.run)
	s.goes("send the places of replicas", s.placements.run)
	return s.awaitUnfenced(ctx)
}

// awaitUnfenced waits until the controller has unfenced this broker, and until the broker itself
// has read so: then it has applied what it leads from here on.
func (s *start) awaitUnfenced(ctx context.Context) error {
	said := s.lifecycle.unfenced
	for {
		img, changed := s.images.current()
		if br := img.Broker(s.nodeID); said == nil && br != nil && !br.Fenced {
			return nil
		}
		select {
		case <-said:
			said = nil
		case <-changed:
		case <-s.end.done:
			return s.end.err
		case <-ctx.Done():
			return fmt.Errorf("wait to be unfenced by the controller (%w); it last answered: %v", ctx.Err(), s.lifecycle.lastError())
		}
	}
}

// serve lets clients in.
func (s *start) serve(context.Context) error {
	if err := s.endFirstStart(); err != nil {
		return err
	}
	s.serveListeners(protocol.OnBroker)
	if s.static.IsBroker() {
		s.goes("watch the groups", s.watchGroups)
	}
	if s.tier != nil {
		s.goes("keep remote storage", s.tier.Run)
	}
	s.took = time.Since(s.began)
	if s.known != nil && s.static.IsBroker() && controller.TakesInitialUsers(s.image()) { // on a first start findCluster has warned
		s.warnOfMissingUsers()
	}
	for _, w := range s.config().Overruled() {
		s.logger.Warn("configuration", "key", w.Key, "warning", w.Message, "origin", w.Origin.From)
	}
	s.logger.Info("ready", "nodeId", s.nodeID, "clusterId", s.clusterID, "took", s.took.String())
	return nil
}

// registerMetrics has Prometheus collect metrics until the node closes.
func (s *start) registerMetrics(to prometheus.Registerer, metrics ...prometheus.Collector) error {
	if to == nil {
		return nil
	}
	for _, m := range metrics {
		if err := to.Register(m); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
		s.undo = append(s.undo, func() error { to.Unregister(m); return nil })
	}
	return nil
}
