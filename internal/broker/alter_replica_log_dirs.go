package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// alterReplicaLogDirs begins to move replicas of this broker to other log directories (KIP-113). It
// does not wait: DescribeLogDirs tells how far they are. For a replica that is not here yet, the
// answer is REPLICA_NOT_AVAILABLE, and it will be made in the directory that was named.
func (n *Node) alterReplicaLogDirs(ctx context.Context, req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	if !n.authorizeCluster(ctx, auth.Alter) {
		return failed[*kmsg.AlterReplicaLogDirsResponse](req, kerr.ClusterAuthorizationFailed)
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
				err := n.replicas.Move(t.Topic, id, d.Dir)
				if errors.Is(err, replica.ErrUnknownPartition) {
					err = kerr.ReplicaNotAvailable
				}
				rp.Partition, rp.ErrorCode = id, code(err)
				resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, rp)
			}
		}
	}
	return resp
}

// moves is how many replicas move at the same time; 0, as many as there are log directories.
func (n *Node) moves() int {
	if n.static.IsNull("num.replica.alter.log.dirs.threads") {
		return 0
	}
	return n.static.Int("num.replica.alter.log.dirs.threads")
}

// placed has the controller told where a replica is, see replica.Options.Placed.
func (n *Node) placed(topicID uuid.UUID, partition int32, dir uuid.UUID) bool {
	if n.image().MetadataVersion() < protocol.DirectoriesSince {
		return false
	}
	n.placements.add(placement{topicID, partition, dir})
	return true
}
