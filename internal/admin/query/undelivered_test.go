package query

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/rawlog"
	"ottla/internal/record"
)

// TestOnlyBatchesShortenARange: a broker that waits for a slow object store responds without any.
func TestOnlyBatchesShortenARange(t *testing.T) {
	b := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7}})
	b.Append(record.Record{Value: []byte("aborted")})
	batch := b.Bytes()
	for _, test := range []struct {
		name          string
		batches       []byte
		err           error
		readCommitted bool
		next          int64
		found         bool
	}{
		{name: "an empty response", readCommitted: true},
		{name: "an error", batches: batch, err: kerr.NotLeaderForPartition, readCommitted: true},
		{name: "a part of a batch", batches: batch[:len(batch)-1], readCommitted: true},
		{name: "an aborted record, read_committed", batches: batch, readCommitted: true, next: 1},
		{name: "an aborted record, read_uncommitted", batches: batch, found: true},
	} {
		resp := rawlog.Response{Err: test.err}
		resp.HighWatermark, resp.LastStableOffset, resp.RecordBatches = 9, 9, test.batches
		resp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 7}}
		if next, found := nextDelivered(&resp, 0, test.readCommitted); next != test.next || found != test.found {
			t.Errorf("%s: offset %d, %t; want %d, %t", test.name, next, found, test.next, test.found)
		}
	}
}
