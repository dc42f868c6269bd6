package broker

import (
	"context"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/tiered"
)

// openRemoteStorage opens the object store, if the node is to use one. Nothing is asked of it yet.
func (s *start) openRemoteStorage() error {
	c := s.static
	if !c.Bool("remote.log.storage.system.enable") {
		return nil
	}
	store := s.store
	if store == nil {
		address, err := c.RemoteURL()
		if err != nil {
			return err
		}
		if store, err = objstore.Open(address); err != nil {
			return fmt.Errorf("open the object store for remote.log.storage.system.enable=true: %w", err)
		}
	}
	logger := s.loggers.named("tiered")
	ledger, err := tiered.NewLedger(tiered.LedgerOptions{
		Broker: s.nodeID, Logger: logger, Client: s.ownClient(),
		Partitions: func(ctx context.Context) (int32, error) {
			t, err := s.internalTopic(ctx, records.RemoteTopic)
			if err != nil {
				return 0, err
			}
			return int32(t.PartitionCount()), nil
		},
	})
	if err != nil {
		return err
	}
	s.undo = append(s.undo, func() error { return within("stop the reading of "+records.RemoteTopic, ledger.Close) })
	reader, err := tiered.NewReader(tiered.ReaderOptions{
		Store: store, Catalog: ledger.Catalog, FS: s.fs, Dir: filepath.Join(c.LogDirs()[0], storage.RemoteCacheDir), Segments: s.segments,
		Size:    func() int64 { return s.config().Long("remote.log.index.file.cache.total.size.bytes") },
		AtATime: func() int { return s.config().Int("remote.log.reader.threads") },
		Rate:    func() int64 { return s.config().Long("remote.log.manager.fetch.max.bytes.per.second") },
		Arrived: func(p tiered.Partition) { s.replicas.RemoteArrived(p.TopicID, p.ID) }, Logger: logger,
	})
	if err != nil {
		return err
	}
	s.undo = append(s.undo, func() error { return within("stop reading remote storage", reader.Close) })
	s.tier = tiered.NewTier(tiered.Options{
		Reader: reader, Store: store, Ledger: ledger, Replicas: s.remoteReplicas, Barrier: s.confirmer.Barrier, Claim: s.claimOptions(ledger),
		MarksWithdrawn: func() bool { return s.image().Supports(protocol.OttlaVersion1) },
		Deleted:        s.topicWasDeleted, LedgerLed: s.ledgerLed,
		Interval: c.Duration("remote.log.manager.task.interval.ms"), Logger: logger,
		AtATime:          func() int { return s.config().Int("remote.log.manager.copier.thread.pool.size") },
		Settings:         s.settingsToKeep,
		CompactionMemory: func() int64 { return s.config().Long("log.cleaner.dedupe.buffer.size") },
		Rate:             func() int64 { return s.config().Long("remote.log.manager.copy.max.bytes.per.second") },
	})
	return nil
}

// storeFile, in the directory of the metadata log, names the object store that this broker has
// used.
const storeFile = "ottla-store"

// claimOptions returns the evidence by which the broker tells a new store from an empty mount
// point.
func (n *Node) claimOptions(ledger *tiered.Ledger) tiered.ClaimOptions {
	address, _ := n.static.RemoteURL() // empty if Options.Store is set instead
	return tiered.ClaimOptions{
		ClusterID: n.clusterID, Broker: n.nodeID, Address: address, FS: n.fs, File: filepath.Join(n.static.MetadataLogDir(), storeFile),
		Alone: func() bool {
			for b := range n.image().Brokers() {
				if _, ottla := metadata.OttlaSupport(b.Features); ottla && b.ID != n.nodeID {
					return false
				}
			}
			return true
		},
		Used: func(ctx context.Context) (bool, error) {
			if n.image().TopicByName(records.RemoteTopic) == nil {
				return false, nil
			}
			return ledger.HasSegments(ctx)
		},
	}
}

// settingsToKeep returns with which settings a topic is to be restored if the cluster is lost. The
// cluster's defaults are lost with it. So those that decide which records are deleted are among
// them, also if the topic has none of its own.
func (n *Node) settingsToKeep(topic uuid.UUID) tiered.TopicSettings {
	img := n.image()
	t := img.Topic(topic)
	if t == nil {
		return tiered.TopicSettings{}
	}
	own := img.Config(metadata.TopicResource(t.Name))
	inForce, kept := n.config().Topic(own), map[string]string{}
	for _, key := range []string{"cleanup.policy", "retention.bytes", "retention.ms"} {
		kept[key] = inForce.String(key)
	}
	maps.Copy(kept, own)
	return tiered.TopicSettings{Partitions: t.PartitionCount(), Config: kept}
}

// ownClient returns the options of a client that reaches the brokers as they reach each other.
func (s *start) ownClient() []kgo.Opt {
	name := s.static.String("remote.log.metadata.manager.listener.name")
	if name == "" {
		name = s.static.InterBrokerListenerName()
	}
	var seeds []string
	for _, e := range s.advertised(protocol.OnBroker) {
		if e.Name == name {
			seeds = append(seeds, net.JoinHostPort(e.Host, strconv.Itoa(e.Port)))
		}
	}
	opts := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.Dialer(s.dialTo(name)), kgo.ClientID(fmt.Sprintf("ottla-%d-remote", s.nodeID))}
	const key = "sasl.mechanism.inter.broker.protocol"
	if login := s.loginAt(name, key); login != nil {
		opts = append(opts, kgo.SASL(currentLogin{s.static.String(key), login}))
	}
	return opts
}

// ledgerLed returns the partitions of __remote_log_metadata that this broker leads.
func (n *Node) ledgerLed() (led []int32) {
	t := n.image().TopicByName(records.RemoteTopic)
	if t == nil {
		return nil
	}
	for id, p := range t.Partitions() {
		if p.Leader == n.nodeID {
			led = append(led, id)
		}
	}
	return led
}

// remoteReplicas yields the replicas here whose topics have remote storage, or have had it.
func (n *Node) remoteReplicas(yield func(tiered.Replica) bool) {
	for p := range n.replicas.Partitions {
		if r, ok := n.remoteReplica(p); ok && !yield(r) {
			return
		}
	}
}

// remoteReplica returns a replica for package tiered, or false if that has nothing to do with it.
func (n *Node) remoteReplica(p *replica.Partition) (tiered.Replica, bool) {
	log, _, _ := p.Leadership()
	if log == nil || !log.Config().Remote && !log.RemoteEnds() {
		return tiered.Replica{}, false
	}
	// Replicas apply a change before its image is published. So what is read below is at least as
	// new as these two.
	partitionEpoch := n.partitionEpoch(p)
	basis, serves := n.confirmer.Basis(log)
	serving, epoch, leads := p.Leadership()
	return tiered.Replica{
		Log: log, Leads: leads, LeaderEpoch: epoch, LastStable: p.LastStableOffset(), AllInSync: p.AllInSync(),
		ReadOnly: p.Config().RemoteReadOnly || log.RemoteEnds(), OthersBegin: p.OthersBegin,
		Unchanged: func() bool { return basis.Holds() && n.partitionEpoch(p) == partitionEpoch },
	}, serves && serving == log
}

// partitionEpoch returns the partition epoch by the published image, -1 if that lacks the
// partition.
func (n *Node) partitionEpoch(p *replica.Partition) int32 {
	if t := n.image().Topic(p.TopicID()); t != nil && t.Partition(p.ID()) != nil {
		return t.Partition(p.ID()).PartitionEpoch
	}
	return -1
}

// remoteBytes returns the bytes of a partition's records that remote storage has.
func (n *Node) remoteBytes(topic uuid.UUID, partition int32) int64 {
	if n.tier == nil {
		return 0
	}
	return n.tier.Size(tiered.Partition{TopicID: topic, ID: partition})
}

// topicWasDeleted reports whether a topic, which was there at a time, was certainly deleted. That
// is so if this node has seen it, or if the metadata are known up to a time long after, and do not
// have the topic.
func (n *Node) topicWasDeleted(id uuid.UUID, at time.Time) bool {
	img := n.image()
	if img.Topic(id) != nil {
		return false
	}
	_, seen := n.deletedTopics.Load(id)
	return seen || at.Add(clockDifference).Before(time.UnixMilli(img.Timestamp))
}

// clockDifference is more than the clocks of two brokers differ.
const clockDifference = time.Hour

// noteDeletedTopics remembers which topics a delta deletes, if remote storage may have some of
// them.
func (n *Node) noteDeletedTopics(delta *metadata.Delta) {
	if n.tier == nil {
		return
	}
	for c := range delta.Topics() {
		if c.New == nil {
			n.deletedTopics.Store(c.ID(), nil)
		}
	}
}
