package storage

import (
	"errors"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A joiner appends batches of the transactions of producer 7.
type joiner struct {
	t *testing.T
	*Log
}

func (j joiner) batch(epoch int16, sequence int32) ([]byte, record.Header) {
	return build(j.t, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, Epoch: epoch, BaseSequence: sequence}}, 1, 10, 1)
}

func (j joiner) join(epoch int16, sequence int32) *Joining {
	_, h := j.batch(epoch, sequence)
	return j.producers.BeginVerification(&h, false, 1)
}

func (j joiner) send(epoch int16, sequence int32, joined *Joining) error {
	b, h := j.batch(epoch, sequence)
	_, err := j.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, Joined: joined})
	return err
}

// TestJoinTxn: no batch opens a transaction of which its coordinator may not know.
func TestJoinTxn(t *testing.T) {
	l := joiner{t, open(t, vfs.NewMem(), LogOptions{})}
	unknown := func(what string, err error) {
		t.Helper()
		if e := new(InvalidTxnStateError); !errors.As(err, &e) || !e.Unknown {
			t.Errorf("%s: %v", what, err)
		}
	}
	ok := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	unknown("a batch about which nobody was asked", l.send(0, 0, nil))
	j := l.join(0, 0)
	ok("first batch", l.send(0, 0, j))
	if l.join(0, 1) != nil {
		t.Error("the coordinator is to be asked again, though the transaction is open")
	}
	ok("second batch", l.send(0, 1, nil))

	// The transaction ends while the coordinator is asked about the next, in the protocol in which
	// the epoch stays.
	ok("marker", endTxn(t, l.Log, 0, 1, true))
	j = l.join(0, 2)
	ok("marker of the next transaction", endTxn(t, l.Log, 0, 2, false))
	unknown("a batch that comes behind its marker", l.send(0, 2, j))
	unknown("one that relied on the transaction before", l.send(0, 2, nil))

	// The next transaction begins before the marker of the one before is here: since KIP-890 its
	// epoch tells.
	ok("a batch", l.send(0, 2, l.join(0, 2)))
	j = l.join(1, 0)
	b := record.AppendEndTxnBatch(nil, 7, 1, record.EndTxnMarker{CoordinatorEpoch: 2}, 1)
	h, err := record.ParseHeader(b)
	ok("marker", err)
	_, err = l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, TxnVersion: 2})
	ok("marker of the transaction before", err)
	ok("first batch of the next", l.send(1, 0, j))
	ok("marker", endTxn(t, l.Log, 1, 2, true))

	// The answers for two batches come in the wrong order.
	first, second := l.join(2, 0), l.join(2, 1)
	if e := new(OutOfOrderSequenceError); !errors.As(l.send(2, 1, second), &e) {
		t.Error("the second batch was appended before the first")
	}
	ok("first batch", l.send(2, 0, first))
	ok("second batch", l.send(2, 1, nil))

	j = l.join(3, 0) // of a newer producer; the coordinator refuses it
	l.producers.EndVerification(7, j)
	unknown("a batch that was refused", l.send(3, 0, j))
}

// TestJoiningEndsWithTheLeadership: while the coordinator is asked, another broker leads and gets
// the marker. The batch must not open the transaction again when this one leads once more.
func TestJoiningEndsWithTheLeadership(t *testing.T) {
	l := joiner{t, open(t, vfs.NewMem(), LogOptions{})}
	j := l.join(0, 0)
	marker := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{CoordinatorEpoch: 1}, 1)
	if _, err := l.AppendAsFollower(marker); err != nil {
		t.Fatal(err)
	}
	if e := new(InvalidTxnStateError); !errors.As(l.send(0, 0, j), &e) {
		t.Error("the batch was appended behind the marker of its transaction")
	}
}

// TestRepeatedMarker: a marker that comes again is not written again, unless it may be of another
// transaction. Before KIP-890 any may be.
func TestRepeatedMarker(t *testing.T) {
	l := joiner{t, open(t, vfs.NewMem(), LogOptions{})}
	for i, c := range []struct {
		epoch       int16
		coordinator int32
		version     int8
		end         int64
	}{{1, 3, 2, 2}, {1, 3, 2, 2}, {1, 4, 2, 3}, {2, 4, 2, 4}, {2, 4, 2, 4}, {2, 4, 0, 5}} {
		if i == 0 {
			if err := l.send(0, 0, l.join(0, 0)); err != nil {
				t.Fatal(err)
			}
		}
		b := record.AppendEndTxnBatch(nil, 7, c.epoch, record.EndTxnMarker{Commit: true, CoordinatorEpoch: c.coordinator}, 1)
		h, err := record.ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, TxnVersion: c.version}); err != nil {
			t.Errorf("marker %d: %v", i, err)
		}
		if got := l.End().Offset; got != c.end {
			t.Errorf("the log ends at %d after marker %d, want %d", got, i, c.end)
		}
	}
}
