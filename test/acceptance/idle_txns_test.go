//go:build slow

package acceptance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
)

// TestListingBoundsIdleTransactionalIDs: the limit never hides an open transaction.
func TestListingBoundsIdleTransactionalIDs(t *testing.T) {
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := ottla.Start(ctx, ottla.Config{Properties: map[string]string{"transaction.state.log.num.partitions": "2"}})
	must(b, err)
	defer b.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	must(client, err)
	defer client.Close()
	must(kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "t"))
	must(nil, client.BeginTransaction())
	must(client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).First())
	cluster := admin.New(client, time.Minute)
	const idle = 20
	for i := range idle {
		must(admin.AbortTxns(ctx, cluster, []string{fmt.Sprint("idle-", i)})) // which creates the id
	}

	for limit, want := range map[int32]int{0: 0, 6: 6, admin.AllIdleTxns: idle} {
		got, err := admin.ListTxns(ctx, cluster, limit)
		if err != nil || len(got.IDs) != want+1 || !slices.Contains(got.IDs, "open") || got.Truncated != (want < idle) {
			t.Errorf("limit %d: %+v, %v", limit, got, err)
		}
	}
}
