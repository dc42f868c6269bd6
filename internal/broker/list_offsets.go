package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// listOffsets finds offsets by timestamp. Some negative timestamps have a special meaning.
func (b *Broker) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	if req.IsolationLevel != 0 && req.IsolationLevel != 1 {
		return errcode.Response[*kmsg.ListOffsetsResponse](req, kerr.InvalidRequest)
	}
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	l := b.lookup(ctx, time.Now())
	asked := map[topicpartition.ByName]int{}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			asked[topicpartition.ByName{Topic: req.Topics[i].Topic, Partition: req.Topics[i].Partitions[j].Partition}]++
		}
	}
	var searches []offsetSearch
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.Partitions = t.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			s := offsetSearch{out: &out.Partitions[j]}
			s.out.Default()
			s.out.Partition, s.out.Offset, s.out.Timestamp = t.Partitions[j].Partition, -1, -1
			err := error(kerr.InvalidRequest) // for a partition that the request names twice
			if asked[topicpartition.ByName{Topic: t.Topic, Partition: t.Partitions[j].Partition}] == 1 {
				err = s.prepare(&l, req, t.Topic, &t.Partitions[j])
			}
			if err != nil {
				s.out.ErrorCode = errcode.ForVersion(kmsg.ListOffsets, req.Version, err)
				continue
			}
			searches = append(searches, s)
		}
	}
	for _, s := range searches {
		if err := s.run(&l, req); err != nil {
			s.out.ErrorCode = errcode.ForVersion(kmsg.ListOffsets, req.Version, err)
		}
	}
	return resp
}

// timestampSince has the version of ListOffsets that introduced a special timestamp.
var timestampSince = map[int64]int16{
	replica.MaxTimestamp: 7, replica.EarliestLocalTimestamp: 8, replica.LatestTieredTimestamp: 9, replica.EarliestPendingTimestamp: 11,
}

// An offsetSearch is one partition of a ListOffsets request.
type offsetSearch struct {
	part    *replica.Partition
	options replica.ListOffsetsOptions
	sync    replica.PendingSync
	most    int // offsets in the response, in version 0
	out     *kmsg.ListOffsetsResponseTopicPartition
}

// prepare finds the replica and starts its pending sync. All partitions of a request are prepared
// before the first waits, so that they share a commit.
func (s *offsetSearch) prepare(l *lookup, req *kmsg.ListOffsetsRequest, topic string, p *kmsg.ListOffsetsRequestTopicPartition) (err error) {
	if s.part, err = l.describable(topic, p.Partition); err != nil {
		return err
	}
	if req.Version < timestampSince[p.Timestamp] {
		return kerr.UnsupportedVersion
	}
	s.most = max(0, int(p.MaxNumOffsets))
	s.options = replica.ListOffsetsOptions{
		Timestamp: p.Timestamp, LeaderEpoch: p.CurrentLeaderEpoch, Isolation: replica.Isolation(req.IsolationLevel),
		AnyReplica: req.ReplicaID == debugConsumerID,
	}
	switch {
	case req.ReplicaID >= 0:
		s.options.Isolation = replica.ReadReplica
	case p.Timestamp >= 0, p.Timestamp == replica.LatestTimestamp, p.Timestamp == replica.MaxTimestamp:
		s.sync = s.part.PendingSync()
	}
	return nil
}

// run waits for the sync, and fills in the response.
func (s *offsetSearch) run(l *lookup, req *kmsg.ListOffsetsRequest) error {
	s.sync.Await(l.ctx)
	ctx, cancel := context.WithTimeout(l.ctx, l.broker.view.Config().Duration("remote.list.offsets.request.timeout.ms")) // only remote storage may take long
	defer cancel()
	if req.Version == 0 {
		return s.runLegacy(ctx)
	}
	found, err := s.part.ListOffsets(ctx, s.options)
	if err != nil {
		return err
	}
	s.out.Offset, s.out.Timestamp, s.out.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if protocol.AsksUndeletable(req) {
		protocol.SetUndeletable(s.out, s.part.UndeletableOffset())
	}
	if protocol.AsksUpstream(req) {
		if upstream, isCopy := l.broker.Mirrors.Upstream(s.part.TopicID(), s.out.Partition); isCopy {
			protocol.SetUpstream(s.out, upstream)
		}
	}
	return nil
}

// runLegacy fills in the response of version 0: a descending list of offsets at which a consumer
// may begin. It has the offset that later versions find, or else the end, and then the log start
// offset. Kafka lists the base offsets of segments instead, and goes by the times of their files.
func (s *offsetSearch) runLegacy(ctx context.Context) error {
	timestamps := []int64{replica.EarliestTimestamp}
	if s.options.Timestamp != replica.EarliestTimestamp {
		// The end precedes the search, so that it is not past a record that the search has missed.
		timestamps = slices.Compact(append(timestamps, replica.LatestTimestamp, s.options.Timestamp))
	}
	var found []int64
	for _, s.options.Timestamp = range timestamps {
		f, err := s.part.ListOffsets(ctx, s.options)
		if err != nil {
			return err
		}
		if f.Offset >= 0 {
			found = append(found, f.Offset)
		}
	}
	offsets := slices.Compact([]int64{found[len(found)-1], found[0]})
	s.out.OldStyleOffsets = offsets[:min(len(offsets), s.most)]
	return nil
}

// describable returns the replica of a partition, if the client may describe the topic.
func (l *lookup) describable(topic string, partition int32) (*replica.Partition, error) {
	if !l.follower && !l.broker.authorizer.AllowsTopic(l.ctx, auth.Describe, topic) {
		return nil, kerr.TopicAuthorizationFailed
	}
	t := l.img.TopicByName(topic)
	if t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return l.hosted(t, partition)
}
