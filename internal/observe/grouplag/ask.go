package grouplag

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// positionsPerRequest is for how many positions a request asks. The response has about 1 MB.
const positionsPerRequest = 10_000

// AskBacklogs sets the backlogs of positions whose partitions have one leader. It gives up at the
// first failure, as with a broker of Apache Kafka. Those lags stay estimates without an age.
func AskBacklogs(ctx context.Context, leader kmsg.Requestor, positions []*Position) {
	for asked := range slices.Chunk(positions, positionsPerRequest) {
		answer, err := leader.Request(ctx, backlogRequest(asked))
		resp, ok := answer.(*protocol.DescribeLagResponse)
		if err != nil || !ok {
			return
		}
		i := 0 // the response has the order of the request
		for _, t := range resp.Topics {
			for _, r := range t.Partitions {
				switch {
				case i >= len(asked) || r.ErrorCode != 0:
				case i < len(resp.Backlogs):
					asked[i].Backlog = &resp.Backlogs[i]
				default:
					p := asked[i]
					p.Backlog = &protocol.Backlog{First: p.from(), End: p.End, Records: p.End - p.from(), RecordsEstimated: true, AgeMs: r.AgeMs, AgeEstimated: r.Estimated}
				}
				i++
			}
		}
	}
}

func backlogRequest(positions []*Position) *protocol.DescribeLagRequest {
	req := new(protocol.DescribeLagRequest)
	for i, p := range positions {
		if i == 0 || p.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, protocol.DescribeLagRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.DescribeLagRequestPartition{Partition: p.Partition, Offset: p.from()})
	}
	return req
}

// TransactionalIDs returns the transactional ids of those producers whose open transaction a broker
// coordinates. It has none if the broker does not respond.
func TransactionalIDs(ctx context.Context, broker kmsg.Requestor, producers []int64) map[int64]string {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters, req.StateFilters = producers, []string{"Ongoing", "PrepareCommit", "PrepareAbort"}
	ids := map[int64]string{}
	if resp, err := req.RequestWith(ctx, broker); err == nil {
		for _, t := range resp.TransactionStates {
			ids[t.ProducerID] = t.TransactionalID
		}
	}
	return ids
}
