package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/coordinator"
	"ottla/internal/coordinator/share"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// shareOffsetsWait is how long DescribeShareGroupOffsets waits for other brokers.
const shareOffsetsWait = 10 * time.Second

// describeShareGroupOffsets returns the start offsets of share groups, and their lags (KIP-1226).
// It waits for the share coordinators and the leaders. Only this connection has to wait.
func (b *Broker) describeShareGroupOffsets(ctx context.Context, req *kmsg.DescribeShareGroupOffsetsRequest) *kmsg.DescribeShareGroupOffsetsResponse {
	if b.view.Image().FeatureLevel(protocol.FeatureShare) < 1 {
		return errcode.Response[*kmsg.DescribeShareGroupOffsetsResponse](req, kerr.UnsupportedVersion)
	}
	ctx, cancel := context.WithTimeout(ctx, shareOffsetsWait)
	defer cancel()
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	for _, g := range req.Groups {
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		if topics, err := b.askedShareTopics(ctx, g); err != nil {
			out.ErrorCode, out.ErrorMessage = errcode.WithMessage(err)
		} else {
			out.Topics = b.shareOffsets(ctx, g.GroupID, topics)
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

// askedShareTopics returns the topics that a request names. Null stands for all topics of the group
// that the client may describe.
func (b *Broker) askedShareTopics(ctx context.Context, g kmsg.DescribeShareGroupOffsetsRequestGroup) ([]kmsg.DescribeShareGroupOffsetsRequestGroupTopic, error) {
	if !b.authorizer.Allows(ctx, auth.Describe, auth.Group, g.GroupID) {
		return nil, kerr.GroupAuthorizationFailed
	}
	if g.Topics != nil {
		return g.Topics, nil
	}
	keys, err := b.Groups.SharePartitions(ctx, g.GroupID)
	if err != nil {
		return nil, err
	}
	var topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic
	for _, k := range keys {
		t := b.view.Image().Topic(k.TopicID)
		if t == nil || !b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, t.Name) {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != t.Name {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Name})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, k.Partition)
	}
	return topics, nil
}

// shareOffsets describes partitions of one group. A partition that does not exist, or in which the
// group has not begun, has start offset -1. One whose share coordinator does not answer has an
// error. (Apache answers -1 for that as well.)
func (b *Broker) shareOffsets(ctx context.Context, group string, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	img, status := b.view.Image(), coordinator.GroupStatus{Group: group}
	out := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, len(topics))
	var answers []*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition // to status.SharePartitions
	for i, t := range topics {
		allowed := b.authorizer.AllowsTopic(ctx, auth.Describe, t.Topic)
		out[i].Topic, out[i].Partitions = t.Topic, make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(t.Partitions))
		if topic := img.TopicByName(t.Topic); allowed && topic != nil {
			out[i].TopicID = topic.ID
		}
		for j, p := range t.Partitions {
			a := &out[i].Partitions[j]
			a.Partition, a.StartOffset, a.Lag = p, share.Unknown, share.Unknown
			if !allowed {
				a.ErrorCode = kerr.TopicAuthorizationFailed.Code
			} else if img.Partition(out[i].TopicID, p) != nil {
				status.SharePartitions = append(status.SharePartitions, share.Key{Group: group, TopicID: out[i].TopicID, Partition: p})
				answers = append(answers, a)
			}
		}
	}
	results := b.Shares.Summaries(ctx, status.SharePartitions)
	status.SetShareOffsets(img, results)
	lags := b.Lags.Groups(ctx, []coordinator.GroupStatus{status})[0]
	for i, k := range status.SharePartitions {
		a, r := answers[i], results[k]
		if a.ErrorCode, a.ErrorMessage = r.Code, r.Message; r.Code != 0 {
			continue
		}
		a.StartOffset, a.LeaderEpoch = r.State.StartOffset, r.State.LeaderEpoch
		if of := lags[img.Topic(k.TopicID).Name]; a.StartOffset >= 0 && r.State.DeliveryCompleteCount >= 0 && int(k.Partition) < len(of) {
			a.Lag = of[k.Partition].Records
		}
	}
	return out
}
