package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker/holds"
	"ottla/internal/coordinator"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// newHoldKeeper returns the keeper before the services that it uses have started, since the share
// groups call it. It uses them only once the broker is in service.
func (b *brokerRole) newHoldKeeper() *holds.Keeper {
	n := b.node
	return holds.NewKeeper(holds.Options{
		View: n.view, BrokerEpoch: b.lifecycle.Epoch, Logger: n.logger,
		Controller: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			return n.controllers.Attempt(ctx, "holds", req)
		},
		Queues: func(ctx context.Context) ([]coordinator.QueueStatus, func(string) bool) {
			return b.Groups.SurveyQueues(ctx)
		},
		Summaries: func(ctx context.Context, keys []share.Key) map[share.Key]share.Result {
			return b.Shares.Summaries(ctx, keys)
		},
		Serves: func(key share.Key) bool { return b.Queues.Serves(key) },
		Table:  func(t *protocol.Table) []int64 { return b.Tables.Needed(t) },
		Led:    b.ledLog,
	})
}

// ledLog implements [holds.Options].Led.
func (b *brokerRole) ledLog(key protocol.HoldKey) *storage.Log {
	if p, err := b.Replicas.Get(key.TopicID, key.Partition); err == nil {
		if log, _, leads := p.Leadership(); leads {
			return log
		}
	}
	return nil
}

func (b *brokerRole) startHolds(context.Context) (service, error) {
	return service{name: "record the positions of tables and share groups", serve: b.holds.Run}, nil
}
