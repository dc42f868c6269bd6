package replica

import (
	"slices"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// send appends a batch of producer 7 through the partition.
func (l *txnLog) send(raw []byte) {
	l.t.Helper()
	h, err := record.ParseHeader(raw)
	l.ok(err)
	_, err = l.p.Append(raw, h, AppendOptions{LeaderEpoch: -1, Unverified: true, TxnVersion: 2})
	l.ok(err)
}

func txnRecord(epoch int16, value string) []byte {
	b := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, Epoch: epoch}})
	b.Append(record.Record{Timestamp: 1, Value: []byte(value)})
	return b.Bytes()
}

func commitMarker(epoch int16) []byte {
	return record.AppendEndTxnBatch(nil, 7, epoch, record.EndTxnMarker{Commit: true}, 1)
}

// TestTransactionWithLostMarker: it is not committed with a later transaction of its producer.
func TestTransactionWithLostMarker(t *testing.T) {
	for name, c := range map[string]struct {
		next     [][]byte
		want     []string
		reported bool
	}{
		"its own marker":  {[][]byte{commitMarker(1)}, []string{"first"}, false},
		"later records":   {[][]byte{txnRecord(1, "second"), commitMarker(2)}, []string{"second"}, true},
		"a later marker":  {[][]byte{commitMarker(2)}, nil, true},
		"much later ones": {[][]byte{txnRecord(9, "second"), commitMarker(10)}, []string{"second"}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newTxnLog(t, "", 0)
			for _, raw := range slices.Concat([][]byte{txnRecord(0, "first")}, c.next) {
				l.send(raw)
			}
			l.ok(l.p.view.Load().log.Flush(l.p.LogEndOffset()))
			synctest.Wait()
			l.expect(name, 0, c.want)
			if reported := l.p.Integrity().MayHaveLostAcknowledged(0); reported != c.reported {
				t.Errorf("%s: reported is %t", name, reported)
			}
			l.restart(false, nil)
			l.expect(name+", after a kill", 0, c.want)
		})
	}
}

// TestUncommittedAbortIsNotReported: a leader that cannot commit its abort marker may be deposed,
// and its successor may have the transaction's own.
func TestUncommittedAbortIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &txnLog{fixture: newFixture(t, vfs.NewMem(), nil, "/d")}
		l.p = l.lead([]int32{1, 2}, []int32{1, 2})
		l.send(txnRecord(0, "first"))
		l.send(txnRecord(1, "second"))
		l.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
		synctest.Wait()
		if end := l.p.LogEndOffset(); end != 3 || l.p.Integrity().MayHaveLostAcknowledged(0) {
			t.Errorf("the log ends at %d, and has the losses %v", end, l.p.Integrity().Losses)
		}
	})
}
