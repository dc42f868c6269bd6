package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/clientconfig"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

const (
	// requestTimeout bounds a request to the source that is no fetch, with its retries.
	requestTimeout = 10 * time.Second
	// responseTimeout bounds the transfer of one response.
	responseTimeout = 30 * time.Second
)

// A source is a client of the cluster that a mirror copies. It only sends requests that change
// nothing. It is safe for concurrent use.
type source struct {
	options   []kgo.Opt
	client    *kgo.Client
	clusterID string       // that it must have; empty for any
	fastest   atomic.Int64 // of its responses to Metadata, ns; 0 before the first
}

// openSource returns the client for a mirror's source. It connects when it is first used. The
// caller must close it. An error says which client property cannot be used, and has no secret.
func openSource(spec *protocol.MirrorSpec, o *Options) (*source, error) {
	properties := map[string]string{}
	for _, s := range spec.SourceConfig {
		properties[s.Key] = s.Value
	}
	seeds, options, err := clientconfig.Connect(spec.Source, properties, o.pacer.dial)
	if err != nil {
		return nil, err
	}
	s := &source{clusterID: spec.SourceClusterID}
	s.options = append([]kgo.Opt{
		kgo.ClientID("ottla-mirror-" + spec.Name), kgo.DisableClientMetrics(), kgo.RequestTimeoutOverhead(responseTimeout),
		kgo.RetryTimeout(requestTimeout), kgo.RequestRetries(2), kgo.BrokerMaxReadBytes(256 << 20), kgo.WithHooks(o.pacer),
	}, options...)
	if s.client, err = s.newClient(kgo.SeedBrokers(seeds...)); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *source) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(s.options, options)...)
}

func (s *source) close() { s.client.Close() }

// roundTrip returns an upper bound of the round trip to the source.
func (s *source) roundTrip() time.Duration { return time.Duration(s.fastest.Load()) }

// explain adds the right that is missing to an error of authorization.
func explain(err error, right string) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return fmt.Errorf("%w The mirror's user needs %s at the source", err, right)
	}
	return err
}

// A survey is what the source has said of some topics. It is immutable once it is shared.
type survey struct {
	at        time.Time // before the first request
	clusterID string
	topics    map[string]*sourceTopic
}

type sourceTopic struct {
	id         uuid.UUID // zero if the source has none
	err        error
	partitions []sourcePartition
	replicas   int // of the partition with the fewest: one that is being moved has more
}

// idText returns the id as the metadata has it.
func (t *sourceTopic) idText() string {
	if t.id.IsZero() {
		return ""
	}
	return t.id.String()
}

type sourcePartition struct {
	leader  int32
	address string // of the leader
	epoch   int32  // -1 if the source has none
	// These are -1 unless they were asked for.
	start, lastStable, end int64
	// undeletable is the offset down to which the source can take back its deletions. It comes with
	// start, and is that if the source cannot.
	undeletable int64
	// isCopy says that a mirror of the source copies the partition. It and upstream come with
	// start.
	isCopy   bool
	upstream protocol.Upstream
	err      error // why there is no leader, or an offset is missing
}

var (
	errNotSurveyed = errors.New("the source was not asked for the partition yet")
	errNoTopic     = errors.New("the source does not have the topic")
	errRecreated   = errors.New("the source has recreated the topic")
)

// find returns a mirrored partition with its offsets. s may be nil. The error is errNotSurveyed,
// errNoTopic, errRecreated, or the source's.
func (s *survey) find(topic string, partition int32, m *metadata.Mirrored) (*sourceTopic, *sourcePartition, error) {
	if s == nil || s.topics[topic] == nil {
		return nil, nil, errNotSurveyed
	}
	t := s.topics[topic]
	hasIDs, lacks := m.SourceTopicID != "" && t.idText() != "", partition < 0 || int(partition) >= len(t.partitions)
	switch {
	case errors.Is(t.err, kerr.UnknownTopicOrPartition):
		return nil, nil, errNoTopic
	case t.err != nil:
		return nil, nil, explain(t.err, "Read on the topic")
	case hasIDs && m.SourceTopicID != t.idText(), lacks && !hasIDs:
		return nil, nil, errRecreated
	case lacks:
		return nil, nil, errors.New("the source's metadata lacks the partition")
	}
	p := &t.partitions[partition]
	if p.err == nil && p.end < 0 {
		return nil, nil, errNotSurveyed
	}
	return t, p, p.err
}

// survey returns the leaders of some topics, or of all if names is nil.
func (s *source) survey(ctx context.Context, names []string) (*survey, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(names))
	}
	for i := range names {
		req.Topics[i].Topic = &names[i]
	}
	found := &survey{at: time.Now(), topics: map[string]*sourceTopic{}}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	if took, fastest := time.Since(found.at), s.roundTrip(); fastest == 0 || took < fastest {
		s.fastest.Store(int64(took))
	}
	if resp.ClusterID != nil {
		found.clusterID = *resp.ClusterID
	}
	if s.clusterID != "" && found.clusterID != s.clusterID {
		return nil, fmt.Errorf("its address belongs to cluster %q, and the mirror copies %q", found.clusterID, s.clusterID)
	}
	addresses := map[int32]string{}
	for _, b := range resp.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			found.topics[*t.Topic] = newSourceTopic(t, addresses, resp.Version >= reliableEpochsSince)
		}
	}
	return found, nil
}

// reliableEpochsSince is the version of Metadata of Kafka 2.4. Earlier brokers report old leader
// epochs during a reassignment. Source: Kafka's MetadataResponse.hasReliableLeaderEpochs.
const reliableEpochsSince = 9

func newSourceTopic(t *kmsg.MetadataResponseTopic, addresses map[int32]string, hasEpochs bool) *sourceTopic {
	topic := &sourceTopic{id: t.TopicID, err: kerr.ErrorForCode(t.ErrorCode), partitions: make([]sourcePartition, len(t.Partitions))}
	noLeader := fmt.Errorf("the partition has no leader at the source: %w", kerr.LeaderNotAvailable)
	for i := range topic.partitions {
		topic.partitions[i] = sourcePartition{epoch: -1, start: -1, lastStable: -1, end: -1, err: noLeader}
	}
	for _, p := range t.Partitions {
		if n := len(p.Replicas); n > 0 && (topic.replicas == 0 || n < topic.replicas) {
			topic.replicas = n
		}
		if p.Partition < 0 || int(p.Partition) >= len(topic.partitions) || addresses[p.Leader] == "" {
			continue
		}
		sp := &topic.partitions[p.Partition]
		if sp.leader, sp.address, sp.err = p.Leader, addresses[p.Leader], nil; hasEpochs {
			sp.epoch = p.LeaderEpoch
		}
	}
	return topic
}

// A bound is one of a partition's offsets, as ListOffsets asks for it.
type bound struct {
	timestamp int64
	isolation replica.Isolation
	field     func(*sourcePartition) *int64
}

var (
	logStart   = bound{replica.EarliestTimestamp, replica.ReadUncommitted, func(p *sourcePartition) *int64 { return &p.start }}
	lastStable = bound{replica.LatestTimestamp, replica.ReadCommitted, func(p *sourcePartition) *int64 { return &p.lastStable }}
	logEnd     = bound{replica.LatestTimestamp, replica.ReadUncommitted, func(p *sourcePartition) *int64 { return &p.end }}
)

// addOffsets adds bounds to the partitions of a survey that wanted selects. A partition for which
// that fails gets the error.
func (s *source) addOffsets(ctx context.Context, to *survey, wanted func(topic string, partition int32) bool, bounds ...bound) {
	byLeader := map[int32]map[string][]int32{}
	for name, t := range to.topics {
		for id := range int32(len(t.partitions)) {
			p := &t.partitions[id]
			if t.err != nil || p.err != nil || !wanted(name, id) {
				continue
			}
			if byLeader[p.leader] == nil {
				byLeader[p.leader] = map[string][]int32{}
			}
			byLeader[p.leader][name] = append(byLeader[p.leader][name], id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for leader, topics := range byLeader {
		asking.Go(func() {
			for _, b := range bounds {
				s.listOffsets(ctx, to, leader, topics, b)
			}
		})
	}
	asking.Wait()
}

// listOffsets adds one bound to partitions of one leader.
func (s *source) listOffsets(ctx context.Context, to *survey, leader int32, topics map[string][]int32, b bound) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel, req.TimeoutMillis = -1, int8(b.isolation), int32(requestTimeout.Milliseconds())
	asksStart := b.timestamp == replica.EarliestTimestamp
	if asksStart {
		protocol.AskUndeletable(req)
		protocol.AskUpstream(req)
	}
	missing := map[topicpartition.ByName]*sourcePartition{}
	for name, ids := range topics {
		t := kmsg.ListOffsetsRequestTopic{Topic: name}
		for _, id := range ids {
			p, rp := &to.topics[name].partitions[id], kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition, rp.CurrentLeaderEpoch, rp.Timestamp = id, p.epoch, b.timestamp
			t.Partitions, missing[topicpartition.ByName{Topic: name, Partition: id}] = append(t.Partitions, rp), p
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, s.client.Broker(int(leader)))
	if err == nil {
		err = errors.New("the response lacks the partition")
		for _, t := range resp.Topics {
			for _, rp := range t.Partitions {
				tp := topicpartition.ByName{Topic: t.Topic, Partition: rp.Partition}
				p := missing[tp]
				if rp.Offset < 0 && b.timestamp >= 0 { // no record is as young
					rp.Offset = math.MaxInt64
				}
				if p == nil || rp.ErrorCode == 0 && rp.Offset < 0 {
					continue
				}
				delete(missing, tp)
				if asksStart {
					p.undeletable = protocol.Undeletable(&rp)
					p.upstream, p.isCopy = protocol.UpstreamOf(&rp)
				}
				if *b.field(p) = rp.Offset; rp.ErrorCode != 0 {
					p.err = fmt.Errorf("list the offsets at the source: %w", explain(kerr.ErrorForCode(rp.ErrorCode), "Read on the topic"))
				}
			}
		}
	}
	for _, p := range missing {
		p.err = fmt.Errorf("list the offsets at the source's broker %s: %w", p.address, err)
	}
}

// sourceSettings are the settings in force for a topic at the source.
type sourceSettings struct {
	values map[string]string
	own    map[string]bool // the keys that are set on the topic itself
	err    error
}

// settings returns the settings of topics, by their names.
func (s *source) settings(ctx context.Context, topics []string) (map[string]sourceSettings, error) {
	const perRequest = 500
	all := map[string]sourceSettings{}
	for names := range slices.Chunk(topics, perRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range names {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
			all[name] = sourceSettings{err: errors.New("the source's response lacks the topic")}
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		resp, err := req.RequestWith(ctx, s.client)
		if cancel(); err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			found := sourceSettings{map[string]string{}, map[string]bool{}, explain(kerr.ErrorForCode(r.ErrorCode), "DescribeConfigs on the topic")}
			for _, c := range r.Configs {
				if c.Value != nil {
					found.values[c.Name], found.own[c.Name] = *c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig
				}
			}
			all[r.ResourceName] = found
		}
	}
	return all, nil
}
