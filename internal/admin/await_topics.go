package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
)

// awaitTopics returns when all brokers know of new topics, so that the next command of a script
// finds them whichever broker it asks. It gives up on a broker that fails or takes longer than
// [Wait]: the topics exist all the same.
func (c *Cluster) awaitTopics(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	var waiting sync.WaitGroup
	for _, broker := range c.client.DiscoveredBrokers() {
		waiting.Go(func() {
			req := kmsg.NewPtrMetadataRequest()
			req.AllowAutoTopicCreation = false
			for _, name := range names {
				req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
			}
			for {
				resp, err := req.RequestWith(ctx, broker)
				if err != nil || !slices.ContainsFunc(resp.Topics, isUnknown) || sleep.For(ctx, 10*time.Millisecond) != nil {
					return
				}
			}
		})
	}
	waiting.Wait()
}

func isUnknown(t kmsg.MetadataResponseTopic) bool {
	return t.ErrorCode == kerr.UnknownTopicOrPartition.Code
}
