package replica

import (
	"maps"
	"sync"
	"time"

	"ottla/internal/base/uuid"
)

// A fetcher has one response in flight, and all its partitions wait for the largest. So a follower
// keeps up to three for each leader, and hands a partition to the one of its kind.
type laneKind uint8

const (
	liveLane    laneKind = iota // in sync, of a small topic
	bulkLane                    // in sync, of a topic beyond bulkRate
	catchUpLane                 // behind the high watermark: the leader may have to read its disk
	laneKinds
)

// laneSuffixes end the client ids of the fetchers.
var laneSuffixes = [laneKinds]string{"", "-bulk", "-catch-up"}

// next returns the lane of a replica after a response in lane k. One that is behind by little is
// not worth another connection.
func (k laneKind) next(behind, bulk bool) laneKind {
	switch {
	case behind && (bulk || k == catchUpLane):
		return catchUpLane
	case bulk:
		return bulkLane
	}
	return liveLane
}

// A reroute is a replica that is to change its fetcher.
type reroute struct {
	following *following
	to        laneKind
}

const (
	// A topic is bulk once it has brought bulkBurst bytes more than bulkRate a second allows, and
	// until it has fallen back to that rate. That takes bulkMemory at most.
	bulkRate, bulkBurst = 4 << 20, 256 << 10
	bulkMemory          = 2 * time.Second
)

// topicRates finds the bulk topics among those that come from one leader. The zero value is ready.
type topicRates struct {
	mu struct {
		sync.Mutex
		topics map[uuid.UUID]topicRate
		kept   int // len(topics) after the last removal of idle ones
	}
}

// A topicRate is a leaky bucket.
type topicRate struct {
	emptyAt time.Time
	bulk    bool
}

// add counts bytes of a topic, and reports whether it is bulk.
func (r *topicRates) add(topic uuid.UUID, bytes int, now time.Time) (bulk bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.topics == nil {
		r.mu.topics = map[uuid.UUID]topicRate{}
	}
	if len(r.mu.topics) > 2*r.mu.kept+16 {
		maps.DeleteFunc(r.mu.topics, func(_ uuid.UUID, t topicRate) bool { return t.emptyAt.Before(now) })
		r.mu.kept = len(r.mu.topics)
	}
	t := r.mu.topics[topic]
	before := max(0, t.emptyAt.Sub(now))
	level := min(before+time.Duration(bytes)*time.Second/bulkRate, bulkMemory)
	t = topicRate{emptyAt: now.Add(level), bulk: t.bulk && before > 0 || level >= bulkBurst*time.Second/bulkRate}
	r.mu.topics[topic] = t
	return t.bulk
}
