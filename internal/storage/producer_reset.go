package storage

import (
	"fmt"

	"ottla/internal/record"
)

// A mirrored log has the batches of another cluster's producers. That cluster gives out the same
// producer ids as this one. When the log becomes writable, their epochs and sequence numbers would
// fence this cluster's producers, or make their batches look like duplicates. So every replica
// forgets them at the same place in the log, and begins a segment there, with an empty producer
// snapshot. No record marks the place, so Apache Kafka can read the log.

// A ProducerReset says where a log forgets its producers. The zero value is nowhere.
type ProducerReset struct {
	// Epoch is the first leader epoch of this cluster's producers. It decides, since a leader that
	// was elected uncleanly begins it at another offset.
	Epoch int32
	// Offset is where that epoch begins. It decides for records that the log no longer has.
	Offset int64
}

// producerResetFile is the name of an empty file in the log's directory, with Epoch and Offset. It
// is written before the first batch behind the reset, because recovery precedes the metadata. It is
// ours; Apache ignores it.
const producerResetFile = "ottla-producer-reset-%d-%d"

func (r ProducerReset) fileName() string { return fmt.Sprintf(producerResetFile, r.Epoch, r.Offset) }

// parseProducerReset is the reverse of fileName. ok is false for another file.
func parseProducerReset(name string) (r ProducerReset, ok bool) {
	if len(name) == 0 || name[0] != producerResetFile[0] { // most are segments, and Sscanf is slow
		return r, false
	}
	_, err := fmt.Sscanf(name, producerResetFile, &r.Epoch, &r.Offset)
	return r, err == nil && r.fileName() == name
}

// SetProducerReset tells the log of a reset, unless it knows a later one. Call it before a batch
// behind the reset can be appended. It does no I/O. The error is that of a log that is closed or
// has failed.
func (l *Log) SetProducerReset(r ProducerReset) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	l.producers.noteReset(r)
	if end := l.End().Offset; end == r.Offset && l.producers.isBeforeReset(end) {
		l.producers.forget() // so that a clean stop saves none
	}
	return nil
}

func (p *Producers) noteReset(r ProducerReset) {
	if known := p.reset.Load(); r.Epoch > 0 && (known == nil || known.Epoch < r.Epoch) {
		p.reset.Store(&r)
	}
}

// isBeforeReset reports whether the log has a producer reset, and all batches below an offset
// precede it.
func (p *Producers) isBeforeReset(offset int64) bool {
	r := p.reset.Load()
	if r == nil {
		return false
	}
	if epoch := p.epochs.At(offset - 1); epoch != UnknownEpoch {
		return epoch < r.Epoch
	}
	return offset <= r.Offset
}

// crossesReset reports whether a batch of a leader epoch would be the first behind the reset. The
// append lock is held.
func (p *Producers) crossesReset(epoch int32) bool {
	r := p.reset.Load()
	return r != nil && epoch >= r.Epoch && p.isBeforeReset(p.extent.endOffset())
}

// resetsBetween reports whether the reset lies between two batches.
func (p *Producers) resetsBetween(before, after *record.Header) bool {
	r := p.reset.Load()
	return r != nil && before.LeaderEpoch < r.Epoch && r.Epoch <= after.LeaderEpoch
}

// crossReset prepares the log for the first batch behind the reset. It may be repeated. The segment
// is begun only now, since compaction could leave a log with an empty one without its last offsets.
func (l *Log) crossReset(now int64) error {
	if err := l.producers.saveReset(); err != nil {
		return err
	}
	l.producers.forget()
	_, err := l.roll(l.End().Offset, now)
	return err
}

// saveReset durably creates the file of the reset.
func (p *Producers) saveReset() error {
	if err := createMarker(p.dir.fs, p.dir.path, p.reset.Load().fileName()); err != nil {
		return p.dir.health.judge(fmt.Errorf("record the producer reset of %s: %w", p.dir.tp, err))
	}
	return nil
}

// forget forgets the producers as of the log's end. The append lock is held.
func (p *Producers) forget() {
	p.mu.Lock()
	known := p.mu.state.Len() > 0
	p.mu.state.Reset()
	p.mu.Unlock()
	if known { // in place of any snapshot at this offset
		p.queueSnapshot(p.extent.endOffset())
	}
}

// pendingReset returns the leader epoch at which a replay from offset has to forget the producers,
// or 0 if it does not.
func (p *Producers) pendingReset(offset int64) int32 {
	if p.isBeforeReset(offset) {
		return p.reset.Load().Epoch
	}
	return 0
}
