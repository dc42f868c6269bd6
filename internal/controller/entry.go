package controller

import (
	"slices"
	"time"

	"ottla/internal/audit"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// An entry holds the records that the loop proposes at once, for requests that waited together or
// for a timer. Mostly they are one batch of the metadata log. If they do not fit into one, they
// become a metadata transaction of several batches (KIP-868). Controllers and brokers, also
// Apache's, apply that as a whole or not at all.
type entry struct {
	messages []records.Message
	values   [][]byte // the same, framed
	bytes    int      // of values
	waiters  []waiter
	turns    []*turn // that have emitted the records

	// The fields below are set when the entry is proposed.

	proposed time.Time
	batches  []int // number of records in each batch that is not committed yet
	base     int64 // offset of the first of messages; -1 until it is committed
	lead     int64 // 1 if a BeginTransactionRecord stands before that
}

// A waiter is a request whose answer leaves when its entry is committed.
type waiter struct {
	op      *operation
	answer  answer
	first   int           // index in the entry of the request's first record
	changes []audit.Entry // that the request makes
}

const (
	// maxBatchBytes bounds a batch of the metadata log, unless a single record is larger. Small
	// batches do not hold up raft's heartbeats. The 10,000 partitions that one request may create
	// fit into one batch.
	maxBatchBytes = 2 << 20
	// maxEntryRecords and maxEntryRequests say when an entry takes no further requests.
	maxEntryRecords  = 10_000
	maxEntryRequests = 1_000
	// maxRecordBytes is the size of the largest record that is written. It fits into a batch of its
	// own.
	maxRecordBytes = quorum.MaxBatchBytes - 1<<10
	// recordOverhead is the most that a record takes in a batch beside its value.
	recordOverhead = 32
)

func (e *entry) add(messages []records.Message, values [][]byte) {
	e.messages = append(e.messages, messages...)
	e.values = append(e.values, values...)
	for _, v := range values {
		e.bytes += len(v) + recordOverhead
	}
}

// full reports whether the entry should take no further requests.
func (e *entry) full() bool {
	return len(e.values) >= maxEntryRecords || e.bytes >= maxBatchBytes
}

// split returns the entry's records, batch by batch. Below the metadata.version that has
// transactions there is nothing around them; Apache's controllers of that time did the same.
func (e *entry) split(version protocol.MetadataVersion) [][][]byte {
	e.base = -1
	if e.bytes <= maxBatchBytes {
		e.batches = []int{len(e.values)}
		return [][][]byte{e.values}
	}
	values := e.values
	begin, end := &records.BeginTransactionRecord{Name: new("Large change")}, &records.EndTransactionRecord{}
	if v, ok := records.MetadataRecordVersion(begin, int16(version)); ok {
		values = slices.Concat([][]byte{records.AppendMetadata(nil, begin, v)}, e.values, [][]byte{records.AppendMetadata(nil, end, v)})
		e.lead = 1
	}
	var batches [][][]byte
	for len(values) > 0 {
		n, size := 0, 0
		for ; n < len(values); n++ {
			if size += len(values[n]) + recordOverhead; size > maxBatchBytes && n > 0 {
				break
			}
		}
		batches, values = append(batches, values[:n]), values[n:]
		e.batches = append(e.batches, n)
	}
	return batches
}

// committed notes that a batch is committed. It returns false if the batch is not the next one of
// the entry.
func (e *entry) committed(b quorum.Batch) bool {
	if len(b.Values) != e.batches[0] {
		return false
	}
	if e.base < 0 {
		e.base = b.BaseOffset + e.lead
	}
	e.batches = e.batches[1:]
	return true
}

// registers reports whether an entry registers a broker whose epoch will be the record's own
// offset.
func (e *entry) registers() bool {
	return slices.ContainsFunc(e.messages, func(m records.Message) bool {
		r, ok := m.(*records.RegisterBrokerRecord)
		return ok && r.BrokerEpoch == stampedEpoch
	})
}

// refuse answers everything that waits for the entry with NOT_CONTROLLER.
func (e *entry) refuse() {
	for _, w := range e.waiters {
		w.op.refuse()
	}
}
