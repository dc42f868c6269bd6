package tiered

import (
	"testing"
	"time"

	"ottla/internal/base/uuid"
)

// A topic is deleted each ten minutes, for a day. All count as deleted, and few take memory.
func TestDeletedTopics(t *testing.T) {
	var d DeletedTopics
	at := func(i int) time.Time { return time.Unix(int64(i)*600, 0) }
	for i := range 144 {
		if d.IsCertain(uuid.UUID{byte(i)}, at(i), at(i)) {
			t.Fatalf("topic %d counts as deleted, though the metadata may be behind", i)
		}
		d.Add(uuid.UUID{byte(i)}, at(i))
		for j := range i + 1 {
			if !d.IsCertain(uuid.UUID{byte(j)}, at(j).Add(clockDifference), at(i)) { // by a clock that is ahead
				t.Fatalf("topic %d does not count as deleted at %v", j, at(i))
			}
		}
	}
	if len(d.seen) > 20 {
		t.Errorf("%d topics are remembered", len(d.seen))
	}
}
