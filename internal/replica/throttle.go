package replica

import (
	"slices"
	"sync"
	"time"

	"ottla/internal/base/uuid"
)

// A throttle bounds the bytes per second that replicas copy which are not in sync, such as those
// that are being moved (KIP-73). Only the replicas count that a topic's settings name. Each broker
// has one for what it sends as a leader, and one for what it fetches as a follower. A third one is
// for the replicas that [Set.ThrottleCopies] names.
//
// What was copied is a debt that shrinks with time, at the rate. Nobody copies while there is one.
// So a batch may be larger than the rate, and a new rate has its effect at once.
type throttle struct {
	rate func() int64 // bytes a second; 0 counts as 1
	mu   struct {
		sync.Mutex
		debt float64 // bytes, as of at
		at   time.Time
	}
}

// copied notes that n bytes were copied.
func (t *throttle) copied(n int, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.payLocked(now)
	t.mu.debt += float64(n)
}

// wait returns how long nothing may be copied; 0 if something may.
func (t *throttle) wait(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate := t.payLocked(now); t.mu.debt > 0 {
		return time.Duration(min(t.mu.debt/rate, longestHold.Seconds()) * float64(time.Second))
	}
	return 0
}

// longestHold is how long a throttle waits at most, until it looks at the rate again.
const longestHold = time.Second

func (t *throttle) payLocked(now time.Time) (rate float64) {
	rate = float64(max(t.rate(), 1))
	t.mu.debt = max(0, t.mu.debt-rate*now.Sub(t.mu.at).Seconds())
	t.mu.at = now
	return rate
}

// throttledTo reports whether what this leader sends to a follower is throttled.
func (p *Partition) throttledTo(follower int32) bool {
	named := p.config.Load().LeaderThrottled
	if named == nil || !named(p.id, follower) {
		return false
	}
	topic := p.set.Image().Topic(p.topicID)
	if topic == nil || topic.Partition(p.id) == nil {
		return false
	}
	return !slices.Contains(topic.Partition(p.id).ISR, follower)
}

// throttleAt returns what throttles this follower, whose leader has the high watermark hw; nil if
// nothing does.
func (p *Partition) throttleAt(hw int64) *throttle {
	if p.LogEndOffset() >= hw {
		return nil
	}
	if named := p.config.Load().FollowerThrottled; named != nil && named(p.id, p.set.nodeID) {
		return &p.set.fetching
	}
	if c := p.set.copies.Load(); c != nil && c.partitions[partitionKey{p.topicID, p.id}] && time.Now().Before(c.until) {
		return &p.set.copying
	}
	return nil
}

// copies are the replicas that the cluster's balance brings here, and how fast they may come.
type copies struct {
	rate       int64 // bytes a second, for all together
	partitions map[partitionKey]bool
	until      time.Time
}

// ThrottleCopies bounds the bytes a second at which followers here copy some partitions, by topic
// id, as long as they are not up to date. It replaces what the last call said, and holds for a
// while only: who asks for it may vanish.
func (s *Set) ThrottleCopies(rate int64, partitions map[uuid.UUID][]int32, during time.Duration) {
	c := &copies{rate: rate, partitions: map[partitionKey]bool{}, until: time.Now().Add(during)}
	for topic, ids := range partitions {
		for _, id := range ids {
			c.partitions[partitionKey{topic, id}] = true
		}
	}
	s.copies.Store(c)
}
