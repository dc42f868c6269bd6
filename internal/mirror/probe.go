package mirror

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// This file has what administrators ask of a source through a broker, which has the credentials.
// Package errcode knows the errors.

// unreachable returns the error for a client that the source has failed a request.
// The source's own code would tell the client that its authentication here has failed.
func unreachable(source string, err error) error {
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		why := strings.TrimPrefix(err.Error(), kerr.SaslAuthenticationFailed.Error()+": ")
		return errcode.New(kerr.InvalidConfig, "%s Correct them, and give the file as --source-config.",
			sentence("the source "+source+" refuses the mirror's credentials", errors.New(why)))
	}
	return errcode.New(kerr.BrokerNotAvailable, "%s", sentence("the source "+source+" cannot be read", err))
}

// CheckSource connects to the source of a new or changed mirror, and returns its cluster id.
func (s *Service) CheckSource(ctx context.Context, spec *protocol.MirrorSpec) (clusterID string, err error) {
	source, err := openSource(spec, &s.o)
	if err != nil {
		return "", errcode.New(kerr.InvalidConfig, "%s", sentence("the source cannot be used", err))
	}
	defer source.close()
	found, err := source.survey(ctx, []string{})
	if err != nil {
		return "", unreachable(spec.Source, err)
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "mirror"
	versions, err := req.RequestWith(ctx, source.client)
	if err != nil {
		return "", unreachable(spec.Source, err)
	}
	if version, _ := kversion.FromApiVersionsResponse(versions).LookupMaxKeyVersion(kmsg.Fetch.Int16()); version < oldestFetchVersion {
		return "", errcode.New(kerr.UnsupportedVersion, "%s cannot be mirrored: it serves Fetch up to version %d, and a mirror needs version %d. "+
			"Kafka before 2.1 and Azure Event Hubs lack that. Use MirrorMaker 2, which changes the offsets.", spec.Source, version, oldestFetchVersion)
	}
	return found.clusterID, nil
}

// Probe returns the offsets and the groups of a mirror's source, for the topics that the mirror has
// or is to have.
func (s *Service) Probe(ctx context.Context, mirror string) (*protocol.ProbeMirrorResponse, error) {
	c, err := s.connection(ctx, mirror)
	if err != nil {
		return nil, err
	}
	resp := new(protocol.ProbeMirrorResponse)
	img := s.o.View.Image()
	wanted := func(topic string) bool { return c.follower.selector.selects(topic) || c.has(img.TopicByName(topic)) }
	found, err := c.source.survey(ctx, nil)
	if err == nil {
		maps.DeleteFunc(found.topics, func(name string, _ *sourceTopic) bool { return !wanted(name) })
		resp.Partitions, err = c.source.probePartitions(ctx, found)
	}
	if err != nil {
		return nil, unreachable(c.mirror.Source, err)
	}
	resp.Groups, resp.Doubt, err = c.source.probeGroups(ctx, found, wanted)
	refused := errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
	if err != nil && (c.mirror.Offsets || !refused) {
		return nil, unreachable(c.mirror.Source, err)
	}
	return resp, nil
}

func (s *source) probePartitions(ctx context.Context, found *survey) (all []protocol.ProbedPartition, err error) {
	s.addOffsets(ctx, found, func(string, int32) bool { return true }, logStart, lastStable, logEnd)
	var errs errorList
	for _, name := range slices.Sorted(maps.Keys(found.topics)) {
		t := found.topics[name]
		if t.err != nil {
			errs.add(fmt.Errorf("topic %s: %w", name, t.err))
		}
		for id, p := range t.partitions {
			if p.err != nil {
				errs.add(fmt.Errorf("partition %d of %s: %w", id, name, p.err))
			}
			all = append(all, protocol.ProbedPartition{
				Topic: name, Partition: int32(id), Start: p.start, LastStable: p.lastStable, End: p.end,
				Stale: p.upstream.Stale != "" || p.upstream.Lag != 0 || p.upstream.LagMs < 0,
			})
		}
	}
	return all, errs.err()
}

// probeGroups returns the groups that use some topics, and [protocol.ProbeMirrorResponse.Doubt].
func (s *source) probeGroups(ctx context.Context, found *survey, wanted func(topic string) bool) (all []protocol.ProbedGroup, doubt string, err error) {
	groups, confirmed, err := s.allGroups(ctx)
	if err != nil {
		return nil, "", err
	}
	var consumers []string
	for _, g := range groups {
		if !g.isShare() {
			consumers = append(consumers, g.Group)
		}
	}
	// In this order, a transaction that ends meanwhile shows as pending or in the offsets.
	pending, complete, err := s.pending(ctx, consumers, found.topics)
	if err != nil {
		return nil, "", err
	}
	switch {
	case !confirmed:
		doubt = hiddenCoordinators
	case !complete && !s.hasNoPending(ctx):
		doubt = "transactions with offsets are open at the source, which has too many groups and partitions to tell whose: let them end"
	}
	offsets, err := s.commits(ctx, groups, wanted)
	if err != nil {
		return nil, "", err
	}
	readers, err := s.readers(ctx, groups, wanted)
	if err != nil {
		return nil, "", err
	}
	for _, g := range groups {
		if assigned, hasMembers := readers[g.Group]; assigned || pending[g.Group] || offsets[g.Group] != nil {
			all = append(all, protocol.ProbedGroup{Group: g.Group, HasMembers: hasMembers, Unstable: pending[g.Group], OffsetsHash: offsets[g.Group].hash()})
		}
	}
	return all, doubt, nil
}

// hash returns a number that does not depend on the order of the map.
func (c commits) hash() (sum uint64) {
	for tp, commit := range c {
		h := fnv.New64a()
		h.Write(fmt.Appendf(nil, "%s %d", tp, commit.Offset))
		sum += h.Sum64()
	}
	return sum
}

// FetchSource reads a mirrored partition at the source.
func (s *Service) FetchSource(ctx context.Context, req *protocol.FetchMirrorSourceRequest) (*protocol.FetchMirrorSourceResponse, error) {
	c, err := s.connection(ctx, req.Mirror)
	if err != nil {
		return nil, err
	}
	topic := s.o.View.Image().TopicByName(req.Topic)
	if !c.has(topic) || topic.Partition(req.Partition) == nil {
		return nil, errcode.New(kerr.UnknownTopicOrPartition, "mirror %s has no partition %d of %s", req.Mirror, req.Partition, req.Topic)
	}
	found, err := c.source.survey(ctx, []string{req.Topic})
	if err != nil {
		return nil, unreachable(c.mirror.Source, err)
	}
	c.source.addOffsets(ctx, found, func(_ string, id int32) bool { return id == req.Partition }, logStart, logEnd)
	t, p, err := found.find(req.Topic, req.Partition, topic.Mirrored())
	if errors.Is(err, errRecreated) {
		return nil, errcode.New(kerr.InconsistentTopicID, "%v", err)
	}
	if err != nil {
		return nil, unreachable(c.mirror.Source, err)
	}
	resp := &protocol.FetchMirrorSourceResponse{Start: p.start, End: p.end}
	if req.Offset < p.start || req.Offset >= p.end {
		return resp, nil
	}
	got, err := c.source.fetchOnce(ctx, req, t, p, tieredWait)
	if err != nil {
		return nil, unreachable(c.mirror.Source, err)
	}
	if resp.Batches = got.batches; got.isEmpty() {
		settings, err := c.source.settings(ctx, []string{req.Topic})
		if err == nil && mayEndInGap(settings[req.Topic].values) { // or else the caller asks again
			resp.End = req.Offset
		}
	}
	return resp, nil
}

// tieredWait is for how long a source may have to read its tiered storage.
const tieredWait = requestTimeout / 2

// A chunk is the response to a fetch of one partition.
type chunk struct {
	batches   []byte
	end       int64 // the high watermark
	throttled bool
}

// isEmpty reports whether the source has sent no batch, and not because of a quota.
func (c chunk) isEmpty() bool { return len(c.batches) == 0 && !c.throttled }

var errNotOnePartition = errors.New("the response does not have exactly one partition")

// fetchOnce returns the batches from an offset on, by a fetch without a session. The source may
// wait for some.
func (s *source) fetchOnce(ctx context.Context, r *protocol.FetchMirrorSourceRequest, t *sourceTopic, p *sourcePartition, wait time.Duration) (chunk, error) {
	size := min(max(r.MaxBytes, 1), maxResponseBytes)
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.CurrentLeaderEpoch, rp.FetchOffset, rp.PartitionMaxBytes = r.Partition, p.epoch, r.Offset, size
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = -1, -1, int32(wait.Milliseconds()), 1, size
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{rp}}}
	resp, err := fetch(ctx, s.client.Broker(int(p.leader)), req, !t.id.IsZero())
	if err != nil {
		return chunk{}, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return chunk{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return chunk{}, errNotOnePartition
	}
	got := &resp.Topics[0].Partitions[0]
	return chunk{got.RecordBatches, got.HighWatermark, resp.ThrottleMillis > 0}, explain(kerr.ErrorForCode(got.ErrorCode), "Read on the topic")
}
