// Package remote connects package tiered to a broker: it gives it the object store, the replicas,
// the metadata and the settings that it needs. It decides nothing about segments.
package remote

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/broker/autocreate"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/node/logdirs"
	"ottla/internal/node/network"
	"ottla/internal/node/view"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/replica"
	"ottla/internal/storage"
	"ottla/internal/tiered"
)

// Options say which broker uses tiered storage.
type Options struct {
	View   *view.View
	Dirs   *logdirs.Set
	Peers  *network.Peers
	Topics *autocreate.Creator
	// Endpoints are the broker's advertised listeners.
	Endpoints []config.Endpoint
	// Replicas returns the broker's replicas. They are opened after the storage, which they use.
	Replicas func() *replica.Set
	// Store is the object store; nil for the one that ottla.remote.url names.
	Store  objstore.Store
	Logger *slog.Logger
}

// A Storage is the tiered storage of a broker.
type Storage struct {
	Tier *tiered.Tier

	o             Options
	view          *view.View
	ledger        *tiered.Ledger
	reader        *tiered.Reader
	deletedTopics sync.Map // ids of those that this node has seen being deleted
}

// Open opens the object store, and sends it no request yet. The caller runs the Tier.
func Open(o Options) (*Storage, error) {
	s, c, store, logger := &Storage{o: o, view: o.View}, o.View.Static, o.Store, o.Logger
	if store == nil {
		address, err := c.RemoteURL()
		if err != nil {
			return nil, err
		}
		if store, err = objstore.Open(address); err != nil {
			return nil, fmt.Errorf("open the object store for remote.log.storage.system.enable=true: %w", err)
		}
	}
	ledger, err := tiered.NewLedger(tiered.LedgerOptions{
		Broker: s.view.NodeID, Logger: logger, Client: s.ownClient(),
		Partitions: func(ctx context.Context) (int32, error) {
			t, err := s.o.Topics.InternalTopic(ctx, records.RemoteTopic)
			if err != nil {
				return 0, err
			}
			return int32(t.PartitionCount()), nil
		},
	})
	if err != nil {
		return nil, err
	}
	reader, err := tiered.NewReader(tiered.ReaderOptions{
		Store: store, Catalog: ledger.Catalog, FS: s.o.Dirs.FS, Dir: filepath.Join(c.LogDirs()[0], storage.RemoteCacheDir), Segments: s.o.Dirs.Segments,
		Size:    func() int64 { return s.view.Config().Long("remote.log.index.file.cache.total.size.bytes") },
		AtATime: func() int { return s.view.Config().Int("remote.log.reader.threads") },
		Rate:    func() int64 { return s.view.Config().Long("remote.log.manager.fetch.max.bytes.per.second") },
		Arrived: func(p topicpartition.ByID) { s.o.Replicas().RemoteArrived(p.TopicID, p.Partition) }, Logger: logger,
	})
	if err != nil {
		ledger.Close()
		return nil, err
	}
	s.ledger, s.reader = ledger, reader
	s.Tier = tiered.NewTier(tiered.Options{
		Reader: reader, Store: store, Ledger: ledger, Replicas: s.Replicas, Barrier: s.o.Dirs.Confirmer.Barrier, Claim: s.claimOptions(ledger),
		MarksWithdrawn: func() bool { return s.view.Image().Supports(protocol.OttlaVersion1) },
		Deleted:        s.topicWasDeleted, LedgerLed: s.ledgerLed,
		Interval: c.Duration("remote.log.manager.task.interval.ms"), Logger: logger,
		AtATime:          func() int { return s.view.Config().Int("remote.log.manager.copier.thread.pool.size") },
		Settings:         s.settingsToKeep,
		CompactionMemory: func() int64 { return s.view.Config().Long("log.cleaner.dedupe.buffer.size") },
		Rate:             func() int64 { return s.view.Config().Long("remote.log.manager.copy.max.bytes.per.second") },
	})
	return s, nil
}

// CloseReader stops reading the object store. It may wait for the disk of its cache.
func (s *Storage) CloseReader() { s.reader.Close() }

// CloseMetadata stops reading __remote_log_metadata. It follows CloseReader, also if that hangs.
func (s *Storage) CloseMetadata() { s.ledger.Close() }

// storeFile, in the directory of the metadata log, names the object store that this broker has
// used.
const storeFile = "ottla-store"

// claimOptions returns the evidence by which the broker tells a new store from an empty mount
// point.
func (s *Storage) claimOptions(ledger *tiered.Ledger) tiered.ClaimOptions {
	address, _ := s.view.Static.RemoteURL() // empty if Options.Store is set instead
	return tiered.ClaimOptions{
		ClusterID: s.view.ClusterID, Broker: s.view.NodeID, Address: address, FS: s.o.Dirs.FS, File: filepath.Join(s.view.Static.MetadataLogDir(), storeFile),
		Alone: func() bool {
			for b := range s.view.Image().Brokers() {
				if _, ottla := metadata.OttlaSupport(b.Features); ottla && b.ID != s.view.NodeID {
					return false
				}
			}
			return true
		},
		Used: func(ctx context.Context) (bool, error) {
			if s.view.Image().TopicByName(records.RemoteTopic) == nil {
				return false, nil
			}
			return ledger.HasSegments(ctx)
		},
	}
}

// settingsToKeep returns with which settings a topic is to be restored if the cluster is lost. The
// cluster's defaults are lost with it. So those that decide which records are deleted are among
// them, also if the topic has none of its own.
func (s *Storage) settingsToKeep(topic uuid.UUID) tiered.TopicSettings {
	img := s.view.Image()
	t := img.Topic(topic)
	if t == nil {
		return tiered.TopicSettings{}
	}
	own := img.Config(metadata.TopicResource(t.Name))
	inForce, kept := s.view.Config().Topic(own), map[string]string{}
	for _, key := range []string{"cleanup.policy", "retention.bytes", "retention.ms"} {
		kept[key] = inForce.String(key)
	}
	maps.Copy(kept, own)
	return tiered.TopicSettings{Partitions: t.PartitionCount(), Config: kept}
}

// ownClient returns the options of a client that reaches the brokers as they reach each other.
func (s *Storage) ownClient() []kgo.Opt {
	name := s.view.Static.String("remote.log.metadata.manager.listener.name")
	if name == "" {
		name = s.view.Static.InterBrokerListenerName()
	}
	var seeds []string
	for _, e := range s.o.Endpoints {
		if e.Name == name {
			seeds = append(seeds, net.JoinHostPort(e.Host, strconv.Itoa(e.Port)))
		}
	}
	return append(s.o.Peers.ClientOptions(name), kgo.SeedBrokers(seeds...), kgo.ClientID(fmt.Sprintf("ottla-%d-remote", s.view.NodeID)))
}

// ledgerLed returns the partitions of __remote_log_metadata that this broker leads.
func (s *Storage) ledgerLed() (led []int32) {
	t := s.view.Image().TopicByName(records.RemoteTopic)
	if t == nil {
		return nil
	}
	for id, p := range t.Partitions() {
		if p.Leader == s.view.NodeID {
			led = append(led, id)
		}
	}
	return led
}

// Replicas yields the replicas here whose topics have remote storage, or have had it.
func (s *Storage) Replicas(yield func(tiered.Replica) bool) {
	for p := range s.o.Replicas().Partitions {
		if r, ok := s.remoteReplica(p); ok && !yield(r) {
			return
		}
	}
}

// remoteReplica returns a replica for package tiered, or false if that has nothing to do with it.
func (s *Storage) remoteReplica(p *replica.Partition) (tiered.Replica, bool) {
	log, _, _ := p.Leadership()
	if log == nil || !log.Config().Remote && !log.RemoteEnds() {
		return tiered.Replica{}, false
	}
	// Replicas apply a change before its image is published. So what is read below is at least as
	// new as these two.
	partitionEpoch := s.partitionEpoch(p)
	basis, serves := s.o.Dirs.Confirmer.Basis(log)
	serving, epoch, leads := p.Leadership()
	return tiered.Replica{
		Log: log, Leads: leads, LeaderEpoch: epoch, LastStable: p.LastStableOffset(), AllInSync: p.AllInSync(),
		ReadOnly: p.Config().RemoteReadOnly || log.RemoteEnds(), OthersBegin: p.OthersBegin,
		Unchanged: func() bool { return basis.Holds() && s.partitionEpoch(p) == partitionEpoch },
	}, serves && serving == log
}

// partitionEpoch returns the partition epoch by the published image, -1 if that lacks the
// partition.
func (s *Storage) partitionEpoch(p *replica.Partition) int32 {
	if t := s.view.Image().Topic(p.TopicID()); t != nil && t.Partition(p.ID()) != nil {
		return t.Partition(p.ID()).PartitionEpoch
	}
	return -1
}

// Bytes returns the bytes of a partition's records that remote storage has; 0 if s is nil.
func (s *Storage) Bytes(topic uuid.UUID, partition int32) int64 {
	if s == nil {
		return 0
	}
	return s.Tier.Size(topicpartition.ByID{TopicID: topic, Partition: partition})
}

// topicWasDeleted reports whether a topic, which was there at a time, was certainly deleted. That
// is so if this node has seen it, or if the metadata are known up to a time long after, and do not
// have the topic.
func (s *Storage) topicWasDeleted(id uuid.UUID, at time.Time) bool {
	img := s.view.Image()
	if img.Topic(id) != nil {
		return false
	}
	_, seen := s.deletedTopics.Load(id)
	return seen || at.Add(clockDifference).Before(time.UnixMilli(img.Timestamp))
}

// clockDifference is more than the clocks of two brokers differ.
const clockDifference = time.Hour

// Apply remembers which topics a delta deletes.
func (s *Storage) Apply(delta *metadata.Delta) {
	for c := range delta.Topics() {
		if c.New == nil {
			s.deletedTopics.Store(c.ID(), nil)
		}
	}
}
