package broker

import (
	"context"
	"time"

	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// describeLag returns what consumers can still read. Only ottla's own client asks for it.
func (b *Broker) describeLag(ctx context.Context, req *protocol.DescribeLagRequest) *protocol.DescribeLagResponse {
	resp := &protocol.DescribeLagResponse{Topics: make([]protocol.DescribeLagResponseTopic, len(req.Topics))}
	l := b.lookup(ctx, time.Now())
	for i := range req.Topics {
		t := &req.Topics[i]
		out := protocol.DescribeLagResponseTopic{Topic: t.Topic, Partitions: make([]protocol.DescribeLagResponsePartition, len(t.Partitions))}
		for j, p := range t.Partitions {
			backlog, err := l.backlog(ctx, t.Topic, p)
			out.Partitions[j] = protocol.DescribeLagResponsePartition{Partition: p.Partition, AgeMs: backlog.AgeMs, Estimated: backlog.AgeEstimated}
			if err != nil {
				out.Partitions[j].ErrorCode, out.Partitions[j].AgeMs = errcode.Of(err), -1
			}
			resp.Backlogs = append(resp.Backlogs, backlog)
		}
		resp.Topics[i] = out
	}
	return resp
}

func (l *lookup) backlog(ctx context.Context, topic string, p protocol.DescribeLagRequestPartition) (protocol.Backlog, error) {
	part, err := l.describable(topic, p.Partition)
	if err != nil {
		return protocol.Backlog{}, err
	}
	return part.Backlog(ctx, p.Offset, false)
}
