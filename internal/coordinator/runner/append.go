package runner

import (
	"encoding/binary"
	"fmt"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

const (
	recordOverhead = 32      // bytes that a record takes besides its key and value, at most
	maxKeptBuffer  = 1 << 20 // bytes; a larger buffer is not kept between turns
)

// appendPending appends the pending records. Then the end of each answer and task is known.
func (p *partition[Op]) appendPending(now time.Time) error {
	writes := len(p.pending) > 0
	for len(p.pending) > 0 {
		n := p.buildBatch(now)
		end, err := p.log.Append(p.batch, p.leaderEpoch.Load())
		if err != nil {
			return fmt.Errorf("append %d records: %w", n, err)
		}
		p.end = end
		p.pending = withoutFirst(p.pending, n)
	}
	if cap(p.batch) > maxKeptBuffer {
		p.batch = nil
	}
	if cap(p.record) > maxKeptBuffer {
		p.record = nil
	}
	deadline := now.Add(p.known.ReplicationTimeout)
	for i := len(p.answers) - 1; i >= 0 && p.answers[i].end == notAppended; i-- {
		a := &p.answers[i]
		a.end, a.deadline, a.confirm = p.end, deadline, !writes && p.runner.needsConfirmation(a.response)
	}
	for i := len(p.tasks) - 1; i >= 0 && p.tasks[i].end == notAppended; i-- {
		p.tasks[i].end = p.end
	}
	return nil
}

// buildBatch makes p.batch of the first n pending records: as many as fit and belong to the same
// transaction, or to none.
func (p *partition[Op]) buildBatch(now time.Time) (n int) {
	txn := p.pending[0].Txn
	if txn != nil && txn.End != nil {
		p.batch = record.AppendEndTxnBatch(p.batch[:0], txn.ProducerID, txn.ProducerEpoch, *txn.End, now.UnixMilli())
		return 1
	}
	options := record.BatchOptions{Compression: p.known.Compression}
	if txn != nil {
		options.Flags = record.FlagTransactional
		// The log does not check the sequence numbers of a coordinator.
		options.Producer = &record.ProducerState{ID: txn.ProducerID, Epoch: txn.ProducerEpoch}
	}
	b := record.NewBuilder(p.batch[:0], options)
	for ; n < len(p.pending) && p.pending[n].Txn.sharesBatch(txn); n++ {
		r := p.encode(&p.pending[n])
		if n > 0 && b.Size()+maxSize(&r) > p.known.MaxBatchBytes {
			break
		}
		r.Timestamp = now.UnixMilli()
		b.Append(r)
	}
	p.batch = b.Bytes()
	return n
}

// maxSize returns how many bytes a record takes in a batch at most.
func maxSize(r *record.Record) int {
	size := len(r.Key) + len(r.Value) + recordOverhead
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 2*binary.MaxVarintLen32
	}
	return size
}

// encode returns a record in p.record.
func (p *partition[Op]) encode(r *Record) record.Record {
	b := records.AppendKey(p.record[:0], r.Key)
	keySize := len(b)
	var value []byte
	if r.Value != nil {
		b = records.AppendValue(b, r.Value, r.Version)
		value = b[keySize:]
	}
	p.record = b
	return record.Record{Key: b[:keySize], Value: value, Headers: r.Headers}
}

// sharesBatch reports whether records of two transactions, or of none, may be in one batch.
func (t *Txn) sharesBatch(o *Txn) bool {
	if t == nil || o == nil {
		return t == o
	}
	return t.End == nil && o.End == nil && t.ProducerID == o.ProducerID && t.ProducerEpoch == o.ProducerEpoch
}
