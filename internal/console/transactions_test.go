package console_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/console/pages"
)

// TestTransactions: an open transaction is listed, as far as the visitor may see it, and aborted.
func TestTransactions(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	writers := map[string]*kgo.Client{}
	for _, id := range []string{"shop/1", "payroll"} {
		writer, err := kgo.NewClient(kgo.SeedBrokers(s.broker.Addr()), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		check(t, err)
		defer writer.Close()
		writers[id] = writer
		check(t, writer.BeginTransaction())
		check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "salaries"}).FirstErr())
	}
	s.grant("ALLOW DESCRIBE TRANSACTIONAL_ID shop…", "ALLOW DESCRIBE TOPIC orders")
	if page := ask[pages.Transactions](t, s.admin+"/api/v1/transactions"); page.Answer.Text != "2 transactions are open." || page.Transactions[0].ID != "shop/1" {
		t.Errorf("%+v", page)
	}
	page := ask[pages.Transactions](t, s.vera+"/api/v1/transactions")
	if len(page.Transactions) != 1 || !slices.Equal(page.Transactions[0].Partitions, []admin.TxnPartition{{Topic: "orders"}}) {
		t.Errorf("%+v", page)
	}
	abort := s.vera + "/api/v1/transactions/shop%2F1/abort"
	refused(t, abort, `{"name":"shop/1"}`, http.StatusForbidden, "WRITE on transactional id shop/1")
	s.grant("ALLOW WRITE TRANSACTIONAL_ID shop…")
	made[any](t, abort+"?dry_run", `{}`)
	refused(t, abort, `{"name":"shop"}`, http.StatusBadRequest, "nothing was changed")
	refused(t, s.vera+"/api/v1/transactions/shop2/abort", `{"name":"shop2"}`, http.StatusNotFound, "shop2")
	if _, aborted := made[[]admin.Txn](t, abort, `{"name":"shop/1"}`); len(aborted[0].Partitions) != 1 {
		t.Errorf("%+v", aborted)
	}
	s.expectAudited("abort", "transaction")
	await(t, s.admin+"/api/v1/transactions", func(p pages.Transactions) bool {
		return p.Answer.Text == "1 transaction is open." && p.Transactions[0].ID == "payroll"
	})
	if ended := ask[pages.Transactions](t, s.admin+"/api/v1/transactions").Transactions[1]; ended.State != "CompleteAbort" || ended.TimeoutMs != 600_000 {
		t.Errorf("after the abort: %+v", ended)
	}
	if err := writers["shop/1"].EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the fenced producer has committed")
	}
	refused(t, abort, `{"name":"shop/1"}`, http.StatusBadRequest, "no open transaction")
}
