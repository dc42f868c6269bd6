package tiered

import (
	"maps"
	"sync"
	"time"

	"ottla/internal/base/uuid"
)

// clockDifference is more than the clocks of two brokers differ.
const clockDifference = time.Hour

// DeletedTopics tells a deleted topic from one that a broker has yet to hear of. Times of the
// metadata are by the controllers' clock. The zero value is ready, and may be used by many
// goroutines.
type DeletedTopics struct {
	mu       sync.Mutex
	seen     map[uuid.UUID]time.Time
	prunedAt time.Time
}

// Add notes that the metadata have deleted a topic at a time. It forgets those for which the time
// alone is evidence by then.
func (d *DeletedTopics) Add(id uuid.UUID, at time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seen == nil {
		d.seen = map[uuid.UUID]time.Time{}
	}
	if at.Sub(d.prunedAt) > clockDifference {
		maps.DeleteFunc(d.seen, func(_ uuid.UUID, deleted time.Time) bool { return at.Sub(deleted) > 2*clockDifference })
		d.prunedAt = at
	}
	d.seen[id] = at
}

// IsCertain reports whether a topic that existed at a time was certainly deleted, given that the
// metadata as of another time lack it. That is so if its deletion was seen, or if these are much
// later.
func (d *DeletedTopics) IsCertain(id uuid.UUID, existed, lacking time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, seen := d.seen[id]
	return seen || lacking.Sub(existed) > clockDifference
}
