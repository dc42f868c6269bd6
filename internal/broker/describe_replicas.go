package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/broker/report"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// describeReplicas tells ottla's own client how the followers of the partitions led here are doing,
// and whether the metadata may be out of date.
func (b *Broker) describeReplicas(ctx context.Context, req *protocol.DescribeReplicasRequest) *protocol.DescribeReplicasResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribeReplicasResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := &protocol.DescribeReplicasResponse{UnheardMs: b.contact.Unheard().Milliseconds()}
	at := map[string]int{} // indexes in resp.Topics
	speeds := b.Load.Speeds()
	wanted := make(map[string]bool, len(req.Topics))
	for _, topic := range req.Topics {
		wanted[topic] = true
	}
	for s := range b.Replicas.ReplicationStatuses {
		tiered, v := b.Remote.Bytes(s.TopicID(), s.ID()), speeds[s.Partition]
		if len(s.Followers) == 0 && tiered == 0 && v == (report.Speed{}) || len(wanted) > 0 && !wanted[s.Topic()] {
			continue
		}
		i, known := at[s.Topic()]
		if !known {
			i, at[s.Topic()] = len(resp.Topics), len(resp.Topics)
			resp.Topics = append(resp.Topics, protocol.DescribeReplicasResponseTopic{Topic: s.Topic()})
		}
		p := protocol.DescribeReplicasResponsePartition{Partition: s.ID(), LeaderEpoch: s.LeaderEpoch, RemoteBytes: tiered, In: v.In, Out: v.Out}
		for _, f := range s.Followers {
			p.Followers = append(p.Followers, protocol.DescribeReplicasResponseFollower{BrokerID: f.Broker, InSync: f.InSync, Lag: f.Lag, Adding: slices.Contains(s.Adding, f.Broker)})
		}
		resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, p)
	}
	for p := range b.Replicas.Partitions {
		if p.OpenFailure() != nil && (len(wanted) == 0 || wanted[p.Topic()]) {
			resp.Unopened = append(resp.Unopened, topicpartition.ByName{Topic: p.Topic(), Partition: p.ID()})
		}
	}
	return resp
}
