package broker

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

const (
	// undeleteConcurrency is how many partitions of a request are undeleted at a time. Each waits
	// for a metadata barrier, and for a write to __remote_log_metadata.
	undeleteConcurrency = 16
	// The timeout of a request is kept within these limits. It blocks its connection for as long.
	minUndeleteTimeout, maxUndeleteTimeout = time.Second, time.Minute
)

// undeleteRecords lowers the log start offsets of partitions with tiered storage. It responds when
// the new offsets are recorded, and does not wait for followers.
func (b *Broker) undeleteRecords(ctx context.Context, req *protocol.UndeleteRecordsRequest) *protocol.UndeleteRecordsResponse {
	timeout := time.Duration(req.TimeoutMs) * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, min(max(timeout, minUndeleteTimeout), maxUndeleteTimeout))
	defer cancel()
	l, resp := b.lookup(ctx, time.Now()), new(protocol.UndeleteRecordsResponse)
	topic, err := l.topicToUndelete(req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp
	}
	if b.Remote != nil {
		resp.GraceMs = b.view.Config().Long("ottla.remote.delete.delay.ms")
	}
	partitions := slices.Compact(slices.Sorted(slices.Values(req.Partitions)))
	resp.Partitions = make([]protocol.UndeleteRecordsResponsePartition, len(partitions))
	within := time.Duration(min(req.WithinMs, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	var running errgroup.Group
	running.SetLimit(undeleteConcurrency)
	for i, id := range partitions {
		out := &resp.Partitions[i]
		out.Partition, out.PreviousStartOffset, out.LogStartOffset, out.OldestOffset = id, -1, -1, -1
		if err := l.checkTieredLeader(topic, id); err != nil {
			out.ErrorCode = errcode.Of(err)
			continue
		}
		running.Go(func() error {
			u, err := b.Remote.Tier.Undelete(ctx, topicpartition.ByID{TopicID: topic.ID, Partition: id}, within, req.ValidateOnly)
			if err != nil {
				out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
			} else {
				out.PreviousStartOffset, out.LogStartOffset, out.OldestOffset = u.From, u.To, u.Oldest
			}
			return nil
		})
	}
	_ = running.Wait() // the errors are in the response
	return resp
}

// topicToUndelete returns the topic of a request, or why the whole request is refused.
func (l *lookup) topicToUndelete(req *protocol.UndeleteRecordsRequest) (*metadata.Topic, error) {
	topic := l.img.TopicByName(req.Topic)
	switch {
	case !l.broker.authorizer.AllowsTopic(l.ctx, auth.Alter, req.Topic):
		return nil, kerr.TopicAuthorizationFailed
	case topic == nil:
		return nil, kerr.UnknownTopicOrPartition
	case req.WithinMs < 0:
		return nil, errcode.New(kerr.InvalidRequest, "WithinMs is %d, and must not be negative", req.WithinMs)
	case l.broker.Remote == nil:
		return topic, nil
	}
	if ids := l.broker.Remote.BrokersWithoutFencing(); len(ids) > 0 {
		names := each(ids, func(id int32) string { return strconv.Itoa(int(id)) })
		return nil, errcode.New(kerr.UnsupportedVersion,
			"deletions have no grace time while these brokers are registered with Apache Kafka: %s", strings.Join(names, ", "))
	}
	return topic, nil
}

// checkTieredLeader fails unless this broker leads a partition that has tiered storage, or still
// has remote segments. It also fails once the request has timed out.
func (l *lookup) checkTieredLeader(topic *metadata.Topic, partition int32) error {
	part, err := l.hosted(topic, partition)
	if err != nil {
		return err
	}
	log, _, leads := part.Leadership()
	switch {
	case !leads:
		return kerr.NotLeaderForPartition
	case l.broker.Remote == nil || !l.broker.Remote.Tier.Manages(log):
		return kerr.PolicyViolation
	}
	return l.ctx.Err()
}
