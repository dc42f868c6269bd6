package replica

import (
	"errors"
	"time"

	"ottla/internal/storage"
)

// An Age is how long ago a record was appended, by this broker's clock.
type Age struct {
	Duration time.Duration
	// Known is false if there is no age: the broker no longer remembers the append, and the record
	// has no timestamp. If nothing is unread the age is known and 0.
	Known bool
	// Estimated is set if the broker does not remember the append. The age is then that of the
	// record's timestamp, which the producer chose unless message.timestamp.type says otherwise.
	Estimated bool
}

// Age returns the age of the oldest record that a consumer has not read. offset is the one that
// the consumer committed. If it is below the log start offset, the age is that of the first
// record. Errors are those of Read, except *storage.OffsetOutOfRangeError. A follower answers only
// if anyReplica is set.
func (p *Partition) Age(offset int64, anyReplica bool) (Age, error) {
	v, err := p.serve(-1, !anyReplica)
	if err != nil {
		return Age{}, err
	}
	offset = max(offset, v.log.ReadableStart())
	if offset >= p.HighWatermark() {
		return Age{Known: true}, nil
	}
	p.mu.Lock()
	age, known := p.watermarks.ages.Age(offset, time.Since(p.set.started))
	p.mu.Unlock()
	if known {
		return Age{Duration: age, Known: true}, nil
	}
	ts, found, err := v.log.TimestampAt(offset)
	if errors.As(err, new(*storage.OffsetOutOfRangeError)) { // deleted or truncated in the meantime
		return Age{}, nil
	}
	if err != nil || !found {
		return Age{}, err
	}
	return Age{Duration: max(time.Since(time.UnixMilli(ts)), age), Known: true, Estimated: true}, nil
}
