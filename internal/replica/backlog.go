package replica

import (
	"time"

	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// Backlog returns what a consumer can still read from an offset on, or from the log start offset if
// that is higher. A follower responds only if anyReplica is set. The errors say that the replica
// does not serve; where only its records cannot be read, the result is an estimate.
func (p *Partition) Backlog(offset int64, anyReplica bool) (protocol.Backlog, error) {
	v, err := p.serve(-1, !anyReplica)
	if err != nil {
		return protocol.Backlog{}, err
	}
	start, bounds := v.log.ReadableStart(), p.watermarks.bounds.Load()
	from, end, stable := max(offset, start), bounds.hw.Offset, bounds.lastStable(start)
	if from >= end {
		return protocol.Backlog{First: from, End: end}, nil
	}
	counted := storage.Backlog{First: from, Timestamp: -1, Records: end - from}
	age, remembered := p.ageOf(from)
	if !remembered || !v.log.IsDenseFrom(from) {
		counted = countBacklog(v.log, from, end)
		age, remembered = p.ageOf(counted.First)
	}
	b := protocol.Backlog{First: counted.First, End: end, Records: counted.Records, RecordsEstimated: counted.Estimated}
	switch {
	case b.Records == 0:
		return b, nil
	case remembered:
		b.AgeMs = age.Milliseconds()
	case counted.Timestamp >= 0:
		b.AgeMs, b.AgeEstimated = max(time.Since(time.UnixMilli(counted.Timestamp)), age).Milliseconds(), true
	default:
		b.AgeMs = -1
	}
	// A consumer that has committed beyond the last stable offset does not wait for transactions.
	// The producer chooses the timestamps, so they say nothing about how long one has been open.
	if from <= stable && stable <= b.First {
		b.TxnOpenMs, b.TxnProducerID = max(age.Milliseconds(), 1), v.producerOfTxnAt(stable)
	}
	return b, nil
}

// ageOf returns how long ago a record was appended. If this broker does not remember that, the age
// is a lower bound.
func (p *Partition) ageOf(offset int64) (age time.Duration, remembered bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.watermarks.ages.Age(offset, time.Since(p.set.started))
}

// countBacklog is [storage.Log.Backlog], except that it counts each offset as a record where it
// cannot read the headers. It does not read remote storage: the timestamp is then that of the first
// local record.
func countBacklog(log *storage.Log, from, to int64) storage.Backlog {
	local := min(max(from, log.LocalStart()), to)
	b, err := log.Backlog(local, to)
	if err != nil {
		return storage.Backlog{First: from, Timestamp: -1, Records: to - from, Estimated: true}
	}
	if local > from {
		b.First, b.Records, b.Estimated = from, b.Records+local-from, true
	}
	return b
}

// producerOfTxnAt returns the producer of the oldest transaction that is open at an offset, or -1.
// The producer ids in a mirrored log are the source's, and would name the wrong producer here.
func (v *view) producerOfTxnAt(offset int64) int64 {
	if open := v.log.Producers().TxnsBefore(offset+1, offset); len(open) > 0 && !v.mirrored.IsReadOnly() {
		return open[0].ProducerID
	}
	return -1
}
