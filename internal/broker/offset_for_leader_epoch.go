package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/replica"
)

// offsetForLeaderEpoch returns where leader epochs end. Consumers and followers detect with it that
// the log was truncated.
func (b *Broker) offsetForLeaderEpoch(ctx context.Context, req *kmsg.OffsetForLeaderEpochRequest) *kmsg.OffsetForLeaderEpochResponse {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	l := b.lookup(ctx, time.Now())
	l.follower = b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.ClusterAction)
	replicaID := req.ReplicaID
	if req.Version < 3 { // it has no such field, and the default would let a follower respond
		replicaID = -1
	}
	resp.Topics = make([]kmsg.OffsetForLeaderEpochResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := kmsg.NewOffsetForLeaderEpochResponseTopic()
		out.Topic = t.Topic
		for j := range t.Partitions {
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition = t.Partitions[j].Partition
			end, err := l.epochEnd(replicaID, t.Topic, &t.Partitions[j])
			rp.ErrorCode, rp.LeaderEpoch, rp.EndOffset = errcode.Of(err), end.Epoch, end.Offset
			out.Partitions = append(out.Partitions, rp)
		}
		resp.Topics[i] = out
	}
	return resp
}

var unknownEpochEnd = replica.EpochEnd{Epoch: -1, Offset: -1}

func (l *lookup) epochEnd(replicaID int32, topic string, p *kmsg.OffsetForLeaderEpochRequestTopicPartition) (replica.EpochEnd, error) {
	part, err := l.describable(topic, p.Partition)
	end, anyReplica := unknownEpochEnd, replicaID == debugConsumerID
	if err == nil {
		end, err = part.EpochEnd(p.CurrentLeaderEpoch, p.LeaderEpoch, anyReplica)
	}
	if err == nil {
		return end, nil
	}
	// A leader that asks for a successor must learn of it even if the replica is gone or offline.
	if now := l.broker.view.Image().PartitionByName(topic, p.Partition); anyReplica && l.follower && now != nil &&
		0 <= p.CurrentLeaderEpoch && p.CurrentLeaderEpoch < now.LeaderEpoch {
		return unknownEpochEnd, kerr.FencedLeaderEpoch
	}
	return unknownEpochEnd, err
}
