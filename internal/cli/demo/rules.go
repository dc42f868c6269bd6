package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/policy"
)

// configure sets the queue's settings, and a topic policy and a quota for the shop.
func (d *Demo) configure(ctx context.Context) error {
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := d.client(ctx, shopUser, "demo", admin.ClientOptions(ottla.Version)...)
	if err != nil {
		return err
	}
	defer client.Close()
	cluster := admin.New(client, timeout)
	if err := configureQueue(ctx, cluster); err != nil {
		return err
	}
	if err := cluster.AlterQuotas(ctx, admin.Quota{User: shopUser}, []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 10 << 20}}, false); err != nil {
		return err
	}
	rules := policy.FromSettings(map[string]string{
		policy.Key("shop.", policy.Replicas): "3..", policy.Key("shop.", policy.TotalPartitions): "..30", policy.Key("shop.", "retention.ms"): "..7d",
	})
	for { // a new cluster may not have finalized ottla.version yet
		err := admin.AlterPolicies(ctx, cluster, rules, nil, false)
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("set the policy of the shop: %w", err)
		}
	}
}
