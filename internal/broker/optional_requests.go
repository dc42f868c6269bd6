package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/transport"
)

// isOptional reports whether ottla's tools send a request only for details, and succeed without
// them. Its denial is not logged, so that a command which is permitted logs none. No such request
// changes anything, or reads records.
func isOptional(r *transport.Request) bool {
	switch req := r.Body.(type) {
	case *protocol.DescribeReplicasRequest, *protocol.DescribeNodeRequest:
		return true
	case *kmsg.DescribeConfigsRequest:
		return protocol.IsOptional(req)
	case *kmsg.MetadataRequest: // listings check that no coordinator is offline
		software, _ := r.Conn.Software()
		return software == protocol.OwnSoftware && len(req.Topics) == 1 && req.Topics[0].Topic != nil && records.IsBrokerState(*req.Topics[0].Topic)
	}
	return false
}
