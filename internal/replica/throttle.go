package replica

import (
	"slices"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

// Throttles bound the bytes per second that replicas copy which are not in sync, such as those that
// are being moved (KIP-73). Only the replicas count that a topic's settings name. Each broker has
// one limiter for what it sends as a leader, and one for what it fetches as a follower. A third one
// is for the replicas that [Set.ThrottleCopies] names.

// longestHold is how long a throttled replica waits at most, until it looks at the rate again.
const longestHold = time.Second

// holdFor returns how long a replica that is throttled by l must wait; 0 if it may copy.
func holdFor(l *ratelimit.Limiter, now time.Time) time.Duration {
	return min(l.Delay(now), longestHold)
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
func (f *follower) throttleAt(hw int64) *ratelimit.Limiter {
	if f.LogEndOffset() >= hw {
		return nil
	}
	if named := f.config.Load().FollowerThrottled; named != nil && named(f.id, f.set.nodeID) {
		return f.set.fetching
	}
	if c := f.set.copies.Load(); c != nil && c.partitions[f.key()] && time.Now().Before(c.until) {
		return f.set.copying
	}
	return nil
}

// copies are the replicas that the cluster's balance brings here, and how fast they may come.
type copies struct {
	rate       int64 // bytes a second, for all together
	partitions map[topicpartition.ByID]bool
	until      time.Time
}

// ThrottleCopies bounds the bytes a second at which followers here copy some partitions, by topic
// id, as long as they are not up to date. It replaces what the last call said, and holds for a
// while only: who asks for it may vanish.
func (s *Set) ThrottleCopies(rate int64, partitions map[uuid.UUID][]int32, during time.Duration) {
	c := &copies{rate: rate, partitions: map[topicpartition.ByID]bool{}, until: time.Now().Add(during)}
	for topic, ids := range partitions {
		for _, id := range ids {
			c.partitions[topicpartition.ByID{TopicID: topic, Partition: id}] = true
		}
	}
	s.copies.Store(c)
}
