package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTopics responds when this broker knows the new topics.
func (b *Broker) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	return b.Topics.CreateTopics(ctx, req)
}
