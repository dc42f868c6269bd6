package protocol

import "ottla/internal/base/topicpartition"

// A DescribeReplicasRequest asks a broker how the followers of the partitions that it leads are
// doing. It knows that by itself, also while no controller answers.
type DescribeReplicasRequest struct {
	own
	Topics []string // none: all
}

// A DescribeReplicasResponse lists partitions that have followers, remote storage or clients.
type DescribeReplicasResponse struct {
	own
	ErrorCode int16
	UnheardMs int64 // for how long no active controller has answered the broker; 0 if one does
	Topics    []DescribeReplicasResponseTopic
	// Unopened are the broker's replicas that cannot be opened, whether it leads them or not.
	Unopened []topicpartition.ByName `own:"added"`
}

// A DescribeReplicasResponseTopic is a topic of a [DescribeReplicasResponse].
type DescribeReplicasResponseTopic struct {
	Topic      string
	Partitions []DescribeReplicasResponsePartition
}

// A DescribeReplicasResponsePartition is a partition that the asked broker leads.
type DescribeReplicasResponsePartition struct {
	Partition, LeaderEpoch int32
	RemoteBytes            int64 // of its records that remote storage has
	Followers              []DescribeReplicasResponseFollower
	In, Out                float64 // bytes a second that clients write and read
}

// A DescribeReplicasResponseFollower is a replica that follows the asked broker.
type DescribeReplicasResponseFollower struct {
	BrokerID int32
	InSync   bool
	Lag      int64 // records that it lacks
	Adding   bool  `own:"added"` // a reassignment is adding it
}
