package history

import (
	"iter"
	"maps"
	"sync"
	"time"

	"ottla/internal/base/uuid"
)

// A Use says when clients last used a topic. Its times are in ms since 1970, and 0 if there is
// none.
type Use struct {
	// Since is when the topic was first seen. A use before it is unknown.
	Since   int64 `json:"since"`
	Written int64 `json:"written,omitempty"`
	Read    int64 `json:"read,omitempty"`
}

// Merge returns what two brokers know together. Each sees only the traffic that it serves, but all
// brokers watch, so the earlier Since holds for all. Merging in any order gives the same result.
func (u Use) Merge(other Use) Use {
	if u.Since == 0 || 0 < other.Since && other.Since < u.Since {
		u.Since = other.Since
	}
	u.Written, u.Read = max(u.Written, other.Written), max(u.Read, other.Read)
	return u
}

const (
	// maxTopics is how many topics have a [Use]. That of any others is unknown.
	maxTopics = 100_000
	// MaxClockError is by how much a clock may jump, or differ from another, before the times that
	// it has given are distrusted.
	MaxClockError = time.Hour
	// maxDowntime is the same for the time between a broker's stop and its start.
	maxDowntime = 24 * time.Hour
	// quietTime is the pause after which a use is saved at once, and not with the next routine
	// save.
	quietTime = 10 * time.Minute
)

// TopicUses has the last use of each topic, as far as one broker knows. The zero value is empty.
// Many goroutines may use it.
//
// A topic that looks unused gets deleted. So whatever may have hidden a use moves the time blind,
// before which nothing counts as watched.
type TopicUses struct {
	mu       sync.Mutex
	topics   map[uuid.UUID]Use
	blind    int64 // ms
	looked   int64 // ms of the last Watch, also of an earlier process
	watching bool  // this process has called Watch
	urgent   bool  // there is a change that a crash should not lose
}

// Watch notes that the cluster has these topics, and forgets the others. It is called every few
// seconds. complete says that all brokers of the cluster record uses.
func (t *TopicUses) Watch(now time.Time, topics iter.Seq[uuid.UUID], exists func(uuid.UUID) bool, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ms, longest := now.UnixMilli(), maxDowntime
	if t.watching {
		longest = MaxClockError
	}
	if pause := ms - t.looked; t.looked != 0 && (pause < -MaxClockError.Milliseconds() || pause > longest.Milliseconds()) {
		t.blind, t.urgent = ms, true
	}
	if !complete || t.blind > ms {
		t.blind = ms
	}
	t.looked, t.watching = ms, true
	maps.DeleteFunc(t.topics, func(id uuid.UUID, _ Use) bool { return !exists(id) })
	for id := range topics {
		t.mergeLocked(ms, id, Use{Since: ms})
	}
}

// Merge adds what the broker or a peer has seen of a topic.
func (t *TopicUses) Merge(now time.Time, id uuid.UUID, u Use) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mergeLocked(now.UnixMilli(), id, u)
}

// mergeLocked also pulls times in the future back to now, or they would hide all later uses.
func (t *TopicUses) mergeLocked(now int64, id uuid.UUID, u Use) {
	was, known := t.topics[id]
	if !known && len(t.topics) == maxTopics {
		return
	}
	if t.topics == nil {
		t.topics = map[uuid.UUID]Use{}
	}
	u = was.Merge(u)
	u = Use{Since: min(u.Since, now), Written: min(u.Written, now), Read: min(u.Read, now)}
	t.urgent = t.urgent || max(u.Written-was.Written, u.Read-was.Read) > quietTime.Milliseconds()
	t.topics[id] = u
}

// MissedUntil notes that the cluster may have missed uses until a time, in ms.
func (t *TopicUses) MissedUntil(ms int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.blind = max(t.blind, ms)
}

// Blind returns until when the cluster may have missed uses, in ms.
func (t *TopicUses) Blind() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.blind
}

// Of returns the use of a topic. It is zero if that is unknown.
func (t *TopicUses) Of(id uuid.UUID) Use {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.topics[id]
}
