//go:build slow

package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const accounts = 4

func account(i int) string { return fmt.Sprint("account-", i) }

// teller returns a client that writes in transactions.
func (w *world) teller(id string) *kgo.Client {
	return w.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Second), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
}

// transfer makes the n-th transfer, a transaction that writes to two accounts. It aborts every
// fifth. It returns an error if its client is of no more use.
func transfer(cl *kgo.Client, teller string, n int) error {
	name, from, to := fmt.Sprintf("%s/%d", teller, n), n%accounts, n/accounts%(accounts-1)
	if to >= from {
		to++
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	amount := n%100 + 1
	// One after the other: while this client asks for a producer id it holds a lock, and who waits
	// for a lock stops the clock.
	for _, r := range []*kgo.Record{
		{Topic: account(from), Value: fmt.Appendf(nil, "%s %d", name, -amount)},
		{Topic: account(to), Value: fmt.Appendf(nil, "%s %d", name, amount)},
	} {
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			return errors.Join(err, cl.AbortBufferedRecords(ctx), cl.EndTransaction(ctx, kgo.TryAbort))
		}
	}
	if n%5 == 0 {
		return cl.EndTransaction(ctx, kgo.TryAbort)
	}
	return cl.EndTransaction(ctx, kgo.TryCommit)
}
