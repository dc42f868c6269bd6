package admin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestUnclaimed: a transaction hangs only if its coordinator says that it does not have it.
func TestUnclaimed(t *testing.T) {
	open := []HangingTxn{{Topic: "t", ProducerID: 7}}
	left, err := unclaimed(open, kadm.DescribedTransactions{"x": {TxnID: "x", Err: kerr.CoordinatorLoadInProgress}})
	if len(left) > 0 || !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		t.Errorf("while the coordinator loads: %v, %v", left, err)
	}
	left, err = unclaimed(open, kadm.DescribedTransactions{"x": {TxnID: "x", Err: kerr.TransactionalIDNotFound}})
	if len(left) != 1 || err != nil {
		t.Errorf("after the id has expired: %v, %v", left, err)
	}
}
