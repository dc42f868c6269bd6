//go:build browser

package browser

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

// TestBrowserTransactions finds an open transaction, and aborts it without a mouse.
func TestBrowserTransactions(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	begin := func(id string) *kgo.Client {
		writer := connect(t, b.Addr(), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.AllowAutoTopicCreation())
		check(t, writer.BeginTransaction())
		check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "invoices"}).FirstErr())
		return writer
	}
	check(t, begin("billing-0").EndTransaction(t.Context(), kgo.TryCommit))
	stuck := begin("shop/<1>")
	ctx := browse(t, b.ConsoleURL())
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/transactions"]`)), waitFor("1 transaction is open."), waitForIn("main table", "committed"))
	inspect(t, ctx, "transactions")
	do(t, ctx, chromedp.EmulateViewport(1280, 900), tabTo("Abort shop/<1>"), enter, waitFor("Its producer is fenced"), tabTo("To abort it, type shop/<1>"), chromedp.KeyEvent("shop/<1>"), enter,
		waitFor("No transaction is open."), waitForIn("main table", "aborted"))
	if err := stuck.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the aborted transaction was committed")
	}
}

// TestBrowserWrongClock: an age goes by the node's clock.
func TestBrowserWrongClock(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	writer := connect(t, b.Addr(), kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute), kgo.AllowAutoTopicCreation())
	check(t, writer.BeginTransaction())
	check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	ctx := browse(t, b.ConsoleURL())
	expect(ctx, t, `(right => { Date.now = () => right() + 3 * 86400e3; return 'set'; })(Date.now)`, "set")
	do(t, ctx, chromedp.Click(chromedp.CSS(`header nav a[href="/transactions"]`)), waitForIn("main table", "shop"))
	expect(ctx, t, `String(/day/.test(document.querySelector('main table').textContent))`, "false")
}

// TestBrowserDefaultQuotas: Access shows the default quota in a user's row, and those of client
// ids.
func TestBrowserDefaultQuotas(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	cluster := admin.New(connect(t, b.Addr()), time.Minute)
	for whose, key := range map[admin.Quota]string{{User: "*"}: "producer_byte_rate", {User: "shop"}: "consumer_byte_rate", {ClientID: "etl"}: "consumer_byte_rate"} {
		check(t, cluster.AlterQuotas(t.Context(), whose, []kadm.AlterClientQuotaOp{{Key: key, Value: 1 << 20}}, false))
	}
	do(t, browse(t, b.ConsoleURL()+"/access"), waitForIn(`tr[data-key="User:shop"]`, "by default"), waitFor("client id etl"))
}

// TestBrowserReassign moves a partition. Another move waits for a broker that has stopped, and is
// cancelled.
func TestBrowserReassign(t *testing.T) {
	brokers := startCluster(t, nil)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Partition: 0, Replicas: []int32{1, 2}}, {Partition: 1, Replicas: []int32{1, 2}}}}}
	client := connect(t, brokers[0].Addr())
	check(t, admin.New(client, time.Minute).PauseBalance(t.Context(), true, false))
	created, err := create.RequestWith(t.Context(), client)
	check(t, err)
	check(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	ctx := browse(t, brokers[0].ConsoleURL()+"/topics/orders")
	reassign := func(partition, to, preview string) {
		do(t, ctx, chromedp.EmulateViewport(1280, 900), waitFor("Reassign partitions"), tabTo("Reassign partitions"), enter, waitForIn("#change", "preferred leader"), chromedp.KeyEvent(partition),
			tabTo("Brokers, the preferred leader first"), chromedp.KeyEvent(to), enter, waitForIn("#change", preview))
	}
	reassign("1", "2", "The replication factor falls from 2 to 1")
	inspect(t, ctx, "form-reassign")
	do(t, ctx, tabTo("Move them"), enter, waitFor("Started to move orders:1 to broker 2."), waitFor("Reassignments that have ended"), waitForIn("main", "1Broker 2"))

	check(t, brokers[2].Close())
	reassign("0", "3, 2", "Broker 3 is out of service")
	do(t, ctx, tabTo("Move them"), enter, waitFor("Reassignments in progress"), waitFor("except for those that a reassignment is adding"))
	inspect(t, ctx, "reassigning")
	do(t, ctx, chromedp.EmulateViewport(1280, 900), tabTo("Cancel the reassignment of partition 0"), enter, waitFor("the replicas stay on brokers 1, 2."), tabTo("Cancel it"), enter,
		waitFor("Cancelled the reassignment of orders:0."), waitFor("Every replica is in sync."))
	expect(ctx, t, `[...document.querySelectorAll('table.map td[title^="partition 0"]')].map(e => e.textContent).join()`, "Lleader,in sync")
}
