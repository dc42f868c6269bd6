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
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/broker/autocreate"
	"ottla/internal/config"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/replica"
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

	o              Options
	view           *view.View
	remoteMetadata *tiered.RemoteMetadata
	reader         *tiered.Reader
	deleted        tiered.DeletedTopics
}

// Remote records for which no disk has space may take 1/cacheMemoryShare of the memory limit, and
// maxCacheMemory bytes at most.
const cacheMemoryShare, maxCacheMemory = 32, 256 << 20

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
	remoteMetadata, err := tiered.NewRemoteMetadata(tiered.RemoteMetadataOptions{
		Broker: s.view.NodeID, Logger: logger, Client: s.ownClient(), Moved: func(p topicpartition.ByID) { s.Tier.Moved(p) },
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
	reader := tiered.NewReader(tiered.ReaderOptions{
		Store: store, Catalog: remoteMetadata.Catalog, FS: s.o.Dirs.FS, Dirs: s.o.Dirs.Data(), Segments: s.o.Dirs.Segments,
		Memory:  min(s.view.MemoryLimit()/cacheMemoryShare, maxCacheMemory),
		Size:    func() int64 { return s.view.Config().Long("remote.log.index.file.cache.total.size.bytes") },
		TTL:     c.Duration("remote.log.index.file.cache.ttl.ms"),
		AtATime: func() int { return s.view.Config().Int("remote.log.reader.threads") },
		Rate:    func() int64 { return s.view.Config().Long("remote.log.manager.fetch.max.bytes.per.second") },
		Arrived: func(p topicpartition.ByID) { s.o.Replicas().RemoteArrived(p.TopicID, p.Partition) }, Logger: logger,
	})
	s.remoteMetadata, s.reader = remoteMetadata, reader
	s.Tier = tiered.NewTier(tiered.Options{
		Reader: reader, Store: store, RemoteMetadata: remoteMetadata, Replicas: s.Replicas, Barrier: s.o.Dirs.Confirmer.Barrier, Claim: s.claimOptions(remoteMetadata),
		Replica: s.replica, StartMoved: func(p topicpartition.ByID) { s.o.Replicas().RemoteStartMoved(p.TopicID, p.Partition) },
		Fencing: func() bool { return len(s.BrokersWithoutFencing()) == 0 }, Grace: s.grace,
		Deleted: s.topicWasDeleted, RemoteMetadataLeaders: s.remoteMetadataLeaders, RemoteMetadataReplica: s.remoteMetadataReplica,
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
func (s *Storage) CloseMetadata() { s.remoteMetadata.Close() }

// storeFile, in the directory of the metadata log, names the object store that this broker has
// used.
const storeFile = "ottla-store"

// claimOptions returns the evidence by which the broker tells a new store from an empty mount
// point.
func (s *Storage) claimOptions(remoteMetadata *tiered.RemoteMetadata) tiered.ClaimOptions {
	address, _ := s.view.Static.RemoteURL() // empty if Options.Store is set instead
	return tiered.ClaimOptions{
		ClusterID: s.view.ClusterID, Broker: s.view.NodeID, Address: address, FS: s.o.Dirs.FS, File: filepath.Join(s.view.Static.MetadataLogDir(), storeFile),
		Alone: func() bool {
			for b := range s.view.Image().Brokers() {
				if metadata.RunsOttla(b.Features) && b.ID != s.view.NodeID {
					return false
				}
			}
			return true
		},
		Used: func(ctx context.Context) (bool, error) {
			if s.view.Image().TopicByName(records.RemoteTopic) == nil {
				return false, nil
			}
			return remoteMetadata.HasSegments(ctx)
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
	replicas := 0
	if p := t.Partition(0); p != nil {
		replicas = len(p.Replicas) - len(p.Removing)
	}
	return tiered.TopicSettings{Partitions: t.PartitionCount(), Replicas: replicas, Config: kept}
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
	return append(s.o.Peers.ClientOptions(name), kgo.SeedBrokers(seeds...), kgo.ClientID(protocol.NodeClientID(s.view.NodeID)+"-remote"))
}

// BrokersWithoutFencing returns the ids of the registered brokers that know neither fencing nor the
// grace time: those of Apache Kafka. They ignore the records for these, so no level of
// ottla.version has to be finalized.
func (s *Storage) BrokersWithoutFencing() []int32 { return s.view.Image().ApacheBrokers() }

func (s *Storage) grace() time.Duration {
	return s.view.Config().Duration("ottla.remote.delete.delay.ms")
}

// remoteMetadataLeaders returns the leader of each partition of __remote_log_metadata.
func (s *Storage) remoteMetadataLeaders() []int32 {
	t := s.view.Image().TopicByName(records.RemoteTopic)
	if t == nil {
		return nil
	}
	leaders := make([]int32, t.PartitionCount())
	for id, p := range t.Partitions() {
		leaders[id] = p.Leader
	}
	return leaders
}

// remoteMetadataReplica returns a partition of __remote_log_metadata, if this broker leads it.
func (s *Storage) remoteMetadataReplica(partition int32) (tiered.RemoteMetadataReplica, bool) {
	t := s.view.Image().TopicByName(records.RemoteTopic)
	if t == nil {
		return tiered.RemoteMetadataReplica{}, false
	}
	p, err := s.o.Replicas().Get(t.ID, partition)
	if err != nil {
		return tiered.RemoteMetadataReplica{}, false
	}
	log, epoch, leads := p.Leadership()
	if !leads || !log.Config().CleanupDelete {
		return tiered.RemoteMetadataReplica{}, false
	}
	trim := func(ctx context.Context, offset int64) error {
		if err := log.Flush(log.End().Offset); err != nil { // ottla.acks.durable may be false
			return err
		}
		if _, now, leads := p.Leadership(); !leads || now != epoch {
			return nil
		}
		if _, _, err := p.DeleteRecords(ctx, offset); err != nil {
			return err
		}
		return p.SaveLogStart()
	}
	return tiered.RemoteMetadataReplica{Start: log.VerifiedStart(), LeaderEpoch: epoch, Trim: trim}, true
}

// Replicas yields the replicas here whose topics have remote storage, or have had it.
func (s *Storage) Replicas(yield func(tiered.Replica) bool) {
	for p := range s.o.Replicas().Partitions {
		if r, ok := s.remoteReplica(p); ok && !yield(r) {
			return
		}
	}
}

func (s *Storage) replica(key topicpartition.ByID) (tiered.Replica, bool) {
	p, err := s.o.Replicas().Get(key.TopicID, key.Partition)
	if err != nil {
		return tiered.Replica{}, false
	}
	return s.remoteReplica(p)
}

// remoteReplica returns a replica for package tiered, or false if that has nothing to do with it.
func (s *Storage) remoteReplica(p *replica.Partition) (tiered.Replica, bool) {
	log, _, _ := p.Leadership()
	if log == nil || !s.Tier.Manages(log) {
		return tiered.Replica{}, false
	}
	basis, serves := s.o.Dirs.Confirmer.Basis(log)
	grace, unfenced := s.grace(), len(s.BrokersWithoutFencing())
	serving, epoch, leads := p.Leadership()
	return tiered.Replica{
		Log: log, Config: log.Config(), Leads: leads, LeaderEpoch: epoch, HighWatermark: p.HighWatermark(), LastStable: p.CopyLimit(log),
		Hold:      basis.Hold(),
		Unchanged: func() bool { return basis.Holds() && s.grace() == grace && len(s.BrokersWithoutFencing()) == unfenced },
	}, serves && serving == log
}

// Bytes returns the bytes of a partition's records that remote storage has; 0 if s is nil.
func (s *Storage) Bytes(topic uuid.UUID, partition int32) int64 {
	if s == nil {
		return 0
	}
	return s.Tier.Size(topicpartition.ByID{TopicID: topic, Partition: partition})
}

// topicWasDeleted reports whether a topic, which was there at a time, was certainly deleted.
func (s *Storage) topicWasDeleted(id uuid.UUID, at time.Time) bool {
	img := s.view.Image()
	return img.Topic(id) == nil && s.deleted.IsCertain(id, at, time.UnixMilli(img.Timestamp))
}

// Apply remembers which topics a delta deletes.
func (s *Storage) Apply(delta *metadata.Delta) {
	for c := range delta.Topics() {
		if c.New == nil {
			s.deleted.Add(c.ID(), time.UnixMilli(delta.Image().Timestamp))
		}
	}
}
