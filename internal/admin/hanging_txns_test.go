package admin

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// TestPermissionProbes: no ACL but its own matches a probe by chance.
func TestPermissionProbes(t *testing.T) {
	got := permissionProbes([]kmsg.DescribeACLsResponseResource{
		{ResourceName: "!", ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed},
		{ResourceName: "payments", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral},
	})
	if want := []string{`"ottla-permission-probe`, `!"ottla-permission-probe`, "payments"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
