package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/replica"
)

// alterReplicaLogDirs begins to move replicas of this broker to other log directories (KIP-113). It
// does not wait: DescribeLogDirs tells how far they are. For a replica that is not here yet, the
// answer is REPLICA_NOT_AVAILABLE, and it will be made in the directory that was named.
func (b *Broker) alterReplicaLogDirs(ctx context.Context, req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Alter) {
		return errcode.Response[*kmsg.AlterReplicaLogDirsResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	at := map[string]int{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			i, ok := at[t.Topic]
			if !ok {
				i, at[t.Topic] = len(resp.Topics), len(resp.Topics)
				rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
				rt.Topic = t.Topic
				resp.Topics = append(resp.Topics, rt)
			}
			for _, id := range t.Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				err := b.Replicas.Move(t.Topic, id, d.Dir)
				if errors.Is(err, replica.ErrUnknownPartition) {
					err = kerr.ReplicaNotAvailable
				}
				rp.Partition, rp.ErrorCode = id, errcode.Of(err)
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, rp)
			}
		}
	}
	return resp
}
