package pages

import (
	"bytes"
	"errors"
	"math"
	"runtime/debug"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
)

const (
	// readBytes is after how many bytes of decoded records a read ends, also within a batch. A
	// small compressed batch can hold a gigabyte.
	readBytes = 4 << 20
	// recordMemory is about the bytes that a fetchedRecord takes beside its contents.
	recordMemory = 200
)

// maxRecordBytes returns the memory of the largest record that the console decodes. Each of its 40
// streams may hold a few copies of one.
func maxRecordBytes() int {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 { // there is none
		return 8 << 20
	}
	return int(min(max(limit/256, 2<<20), 128<<20))
}

// A read is what a fetch brought from a partition.
type read struct {
	records []fetchedRecord
	size    int   // of the records, in bytes
	next    int64 // offset to go on from
	end     int64 // of what consumers may read
	err     error
}

// A fetchedRecord shares no memory with its response.
type fetchedRecord struct {
	*kgo.Record
	tooLarge bool // its key, value and headers are left out
}

var errReadFull = errors.New("further records are left to the next fetch")

// decode returns the committed records of a response from an offset on, up to readBytes. It
// reports a corrupt batch only if nothing precedes that.
func (r *reader) decode(a *kmsg.FetchResponseTopicPartition, offset int64) read {
	got := read{next: offset, end: a.LastStableOffset}
	var aborted []record.AbortedTxn
	for _, t := range a.AbortedTransactions {
		aborted = append(aborted, record.AbortedTxn{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	filter := record.NewAbortFilter(aborted)
	for rest := a.RecordBatches; got.err == nil && len(rest) >= record.HeaderSize; {
		h, err := record.ParseHeader(rest)
		if got.err = err; err != nil || h.Size() > len(rest) {
			break
		}
		committed, err := filter.Committed(&h, rest)
		if committed {
			err = r.decodeBatch(&got, a.Partition, h.LeaderEpoch, rest)
		}
		if got.err = err; err == nil {
			got.next, rest = max(got.next, h.NextOffset()), rest[h.Size():]
		}
	}
	if got.next > offset {
		got.err = nil
	}
	return got
}

// decodeBatch adds the records of a batch to a read, or returns errReadFull after some of them.
func (r *reader) decodeBatch(got *read, partition, leaderEpoch int32, batch []byte) error {
	return record.IterateWithin(batch, got.next, r.maxRecord, func(from record.Record, tooLarge bool) error {
		to := &kgo.Record{
			Topic: r.query.Topic, Partition: partition, LeaderEpoch: leaderEpoch, Offset: from.Offset, Timestamp: time.UnixMilli(from.Timestamp),
			Key: bytes.Clone(from.Key), Value: bytes.Clone(from.Value), Headers: make([]kgo.RecordHeader, len(from.Headers)),
		}
		got.size += recordMemory + len(from.Key) + len(from.Value)
		for i, h := range from.Headers {
			to.Headers[i] = kgo.RecordHeader{Key: string(h.Key), Value: bytes.Clone(h.Value)}
			got.size += record.HeaderMemory + len(h.Key) + len(h.Value)
		}
		got.records, got.next = append(got.records, fetchedRecord{to, tooLarge}), from.Offset+1
		if tooLarge || got.size >= readBytes { // skipping a large record takes time too
			return errReadFull
		}
		return nil
	})
}
