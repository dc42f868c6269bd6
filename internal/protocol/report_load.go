package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// A ReportLoadRequest tells the active controller how busy a broker is.
type ReportLoadRequest struct {
	own
	BrokerID    int32
	BrokerEpoch int64
	CPU, Cores  float64 // cores that the broker uses, and that it may use
	DiskUsed    int64   // bytes, in all log directories
	DiskSize    int64
	Topics      []ReportLoadRequestTopic
	ProduceP99  float64 // seconds that one Produce request in a hundred exceeds; 0 if there was none
	// Copied and CopyRate are those of the last answer that the broker got. By them a new active
	// controller knows the moves of the one before.
	Copied   []ReportLoadResponseTopic
	CopyRate int64
}

// A ReportLoadRequestTopic has the partitions of a topic that the broker leads.
type ReportLoadRequestTopic struct {
	TopicID    uuid.UUID
	Partitions []ReportLoadRequestPartition
}

// A ReportLoadRequestPartition is what one partition was asked to do.
type ReportLoadRequestPartition struct {
	Partition int32
	In, Out   float64 // bytes a second that clients wrote and read
	Size      int64   // bytes on the leader's disk
}

// A ReportLoadResponse tells the broker how fast it may copy the replicas that it gets to even the
// load out. Any broker can then tell an autoscaler what is wanted.
type ReportLoadResponse struct {
	own
	ErrorCode int16
	CopyRate  int64 // bytes a second, for all of Copied together; 0 for no bound
	Copied    []ReportLoadResponseTopic
	Wanted    int32 // how many brokers the load wants; 0 if that is not known
}

// A ReportLoadResponseTopic has partitions of a topic.
type ReportLoadResponseTopic struct {
	TopicID    uuid.UUID
	Partitions []int32
}

// wantsLoadTag is the number of a tagged field of the answer to a heartbeat. Its one byte is 1.
const wantsLoadTag = 10_004

// SetWantsLoad has the answer to a broker's heartbeat ask for a [ReportLoadRequest] now and then.
// Apache's controllers do not know that request, and its brokers pass over the field.
func SetWantsLoad(resp *kmsg.BrokerHeartbeatResponse) { resp.UnknownTags.Set(wantsLoadTag, []byte{1}) }

// WantsLoad reports whether SetWantsLoad was called.
func WantsLoad(resp *kmsg.BrokerHeartbeatResponse) bool {
	return FindTag(&resp.UnknownTags, wantsLoadTag) != nil
}

// unlessMovingTag is the number of a tagged field of a reassignment of partitions. Its one byte is
// 1.
const unlessMovingTag = 10_005

// SetUnlessMoving has the controller refuse what would replace a reassignment that is under way.
// The request must be of version 0 or later.
func SetUnlessMoving(req *kmsg.AlterPartitionAssignmentsRequest) {
	req.UnknownTags.Set(unlessMovingTag, []byte{1})
}

// UnlessMoving reports whether SetUnlessMoving was called.
func UnlessMoving(req *kmsg.AlterPartitionAssignmentsRequest) bool {
	return FindTag(&req.UnknownTags, unlessMovingTag) != nil
}
