package pages

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

func batchOf(o record.BatchOptions, records ...record.Record) []byte {
	b := record.NewBuilder(nil, o)
	for _, r := range records {
		b.Append(r)
	}
	return b.Bytes()
}

func TestTinyRecordsAreDecodedInParts(t *testing.T) {
	const count = 50_000
	r := &reader{maxRecord: 1000}
	for _, codec := range []record.Codec{record.None, record.Zstd} {
		batch := batchOf(record.BatchOptions{Compression: record.Compression{Codec: codec}}, make([]record.Record, count)...)
		for at := int64(0); at != count; {
			got := r.decode(&kmsg.FetchResponseTopicPartition{RecordBatches: batch}, at)
			if n := int64(len(got.records)); got.err != nil || n == 0 || n > count/2 || got.records[0].Offset != at || got.next != at+n {
				t.Fatalf("%s: %d records from offset %d to %d: %v", codec, n, at, got.next, got.err)
			}
			at = got.next
		}
	}
}

func TestDecodeReadsCommittedRecords(t *testing.T) {
	inTxn := func(offset int64, records ...record.Record) []byte {
		return batchOf(record.BatchOptions{BaseOffset: offset, Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7}}, records...)
	}
	abort := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{}, 0)
	abort[7] = 1 // its base offset
	corrupt := inTxn(6, record.Record{})
	corrupt[len(corrupt)-1]++
	committed := inTxn(2, record.Record{Timestamp: 20, Value: []byte("a")}, record.Record{Timestamp: 30, Value: make([]byte, 1000)},
		record.Record{Timestamp: 40, Headers: slices.Repeat([]record.RecordHeader{{Key: []byte("k")}}, 20)}, record.Record{Timestamp: 50, Value: []byte("b")})
	response := &kmsg.FetchResponseTopicPartition{
		RecordBatches:       slices.Concat(inTxn(0, record.Record{}), abort, committed, corrupt),
		AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 7}},
	}
	var got read
	var seen []string
	for range 4 {
		got = (&reader{maxRecord: 1000}).decode(response, got.next)
		for _, r := range got.records {
			seen = append(seen, fmt.Sprintf("%d@%d:%s:%v", r.Offset, r.Timestamp.UnixMilli(), r.Value, r.tooLarge))
		}
	}
	if want := "[2@20:a:false 3@30::true 4@40::true 5@50:b:false]"; fmt.Sprint(seen) != want || got.next != 6 || got.err == nil {
		t.Errorf("read %v up to offset %d, with the error %v; want %s", seen, got.next, got.err, want)
	}
}
