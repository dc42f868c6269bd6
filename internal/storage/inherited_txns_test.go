package storage

import (
	"testing"

	"ottla/internal/record"
)

// TestInheritTxns: producer 7 has a transaction at offsets 0 and 1, which a marker at offset 2
// aborts. A follower begins between the two.
func TestInheritTxns(t *testing.T) {
	leader := open(t, newMem(t), LogOptions{})
	defer leader.abandon()
	if _, err := send(t, leader, 5, 0, 2, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	if err := endTxn(t, leader, 5, 0, false); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ start, end, want int64 }{{0, 2, 0}, {2, 2, 1}, {2, 3, 0}} {
		if got := leader.producers.TxnsBefore(c.start, c.end); int64(len(got)) != c.want {
			t.Errorf("a follower with the offsets from %d up to %d is told %+v", c.start, c.end, got)
		}
	}
	follower := open(t, newMem(t), LogOptions{})
	defer follower.abandon()
	if err := follower.TruncateFullyAndStartAt(2); err != nil {
		t.Fatal(err)
	}
	inherit := func(wantFirst int64) {
		t.Helper()
		if err := follower.InheritTxns(leader.producers.TxnsBefore(2, 2)); err != nil {
			t.Fatal(err)
		}
		if got := follower.Producers().List(); len(got) != 1 || got[0].ProducerEpoch != 5 || got[0].CurrentTxnStartOffset != wantFirst {
			t.Errorf("the follower knows %+v, want a transaction from offset %d on", got, wantFirst)
		}
		if _, held := follower.producers.FirstUnstableMirrored(follower.End().Offset); held {
			t.Error("the transaction holds the last stable offset")
		}
	}
	inherit(0)
	if err := endTxn(t, follower, 5, 0, false); err != nil {
		t.Fatal(err)
	}
	inherit(-1) // a late response does not open it again
}
