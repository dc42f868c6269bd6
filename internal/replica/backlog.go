package replica

import (
	"context"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// Backlog returns what a consumer can still read from an offset on, or from the log start offset if
// that is higher. A follower responds only if anyReplica is set. The errors say that the replica
// does not serve; where only its records cannot be read, the result is an estimate. It reads no
// disk after ctx has ended, and waits for one no longer than countTimeout.
func (p *Partition) Backlog(ctx context.Context, offset int64, anyReplica bool) (protocol.Backlog, error) {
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
		var wasRead bool
		counted, wasRead = p.dir.Load().countBacklog(ctx, v.log, from, end)
		age, remembered = p.ageOf(counted.First)
		remembered = remembered && wasRead // otherwise the age may be that of a marker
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
// local record. wasRead is false if it has read no header.
func (d *directory) countBacklog(ctx context.Context, log *storage.Log, from, to int64) (_ storage.Backlog, wasRead bool) {
	local := min(max(from, log.LocalStart()), to)
	b, wasRead := d.readBacklog(ctx, log, local, to)
	if !wasRead {
		return storage.Backlog{First: from, Timestamp: -1, Records: to - from, Estimated: true}, false
	}
	if local > from {
		b.First, b.Records, b.Estimated = from, b.Records+local-from, true
	}
	return b, true
}

// countTimeout is how long the count of a backlog waits for the disk.
const countTimeout = 250 * time.Millisecond

// readBacklog calls [storage.Log.Backlog] on another goroutine, since a read cannot be interrupted.
// While such a call is overdue, no other begins in the directory. So a stalled disk delays a caller
// once, however many partitions it has, and the goroutines do not pile up.
func (d *directory) readBacklog(ctx context.Context, log *storage.Log, from, to int64) (_ storage.Backlog, ok bool) {
	if ctx.Err() != nil || d.overdueCounts.Load() > 0 {
		return storage.Backlog{}, false
	}
	var (
		b   storage.Backlog
		err error
	)
	done, timeout := make(chan struct{}), time.NewTimer(countTimeout)
	defer timeout.Stop()
	d.set.start(func() {
		defer close(done)
		b, err = log.Backlog(from, to)
	})
	select {
	case <-done:
		return b, err == nil
	case <-timeout.C:
		d.overdueCounts.Add(1)
		d.set.start(func() {
			<-done
			d.overdueCounts.Add(-1)
		})
		return storage.Backlog{}, false
	}
}

// producerOfTxnAt returns the producer of the oldest transaction that is open at an offset, or -1.
// The producer ids in a mirrored log are the source's, and would name the wrong producer here.
func (v *view) producerOfTxnAt(offset int64) int64 {
	if open := v.log.Producers().TxnsBefore(offset+1, offset); len(open) > 0 && !v.mirrored.IsReadOnly() {
		return open[0].ProducerID
	}
	return -1
}
