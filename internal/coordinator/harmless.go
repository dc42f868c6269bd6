package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/txn"
)

// isHarmless is [runner.Options.IsHarmless] for groups and transactions. A member whose heartbeat
// a replaced coordinator has accepted carries on as before, and is fenced at its next commit. The
// other answers reach no client.
func isHarmless(response any) bool {
	switch r := response.(type) {
	case *kmsg.HeartbeatResponse:
		return r.ErrorCode == 0
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return r.ErrorCode == 0
	case *kmsg.ShareGroupHeartbeatResponse:
		return r.ErrorCode == 0
	case *kmsg.StreamsGroupHeartbeatResponse:
		return r.ErrorCode == 0
	case nil, txn.NeedProducerID, []GroupStatus, []QueueStatus, TransactionStatus:
		return true
	}
	return false
}
