package storage

import (
	"slices"
	"sync"
	"time"

	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
)

// A commitLane has the logs that wait for a commit of one class, and decides when a worker begins
// the next. One worker at a time collects: it takes all logs that are due by then.
type commitLane struct {
	class iosched.Class
	start chan struct{} // a token for each worker that is to begin
	mu    struct {
		sync.Mutex
		due        []dueLog
		workers    int       // that have begun
		depth      int       // how many may
		collecting bool      // a worker has yet to call take
		paced      time.Time // until when the commits so far last, at one in smallCommitEvery
		idle       []*group
	}
}

// A dueLog is a log with the bytes that it had to commit when it became due.
type dueLog struct {
	log   *Log
	bytes int64
}

// A group is the logs of one commit. Each has entered it: see commitGate.
type group struct {
	due   []dueLog
	batch *journal.Batch // nil until it is needed
	logs  []*Log
	ends  []Position // of the logs, as far as batch has them
}

func (n *commitLane) init(class iosched.Class) {
	n.class, n.start, n.mu.depth = class, make(chan struct{}, iosched.MaxCommitDepth), 1
}

// add queues logs, and starts a worker if one may begin.
func (n *commitLane) add(logs ...dueLog) {
	if n.join(logs...) {
		n.start <- struct{}{}
	}
}

// join queues logs, and reports whether a worker may begin. The caller then has to be that worker,
// or to start one.
func (n *commitLane) join(logs ...dueLog) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.due = append(n.mu.due, logs...)
	return n.admitLocked()
}

// admitLocked reports whether another worker is to collect, and counts it.
func (n *commitLane) admitLocked() bool {
	if n.mu.collecting || len(n.mu.due) == 0 || n.mu.workers >= n.mu.depth {
		return false
	}
	if n.mu.depth > 1 {
		now := time.Now()
		if n.mu.workers > 0 && now.Before(n.mu.paced) && n.dueBytesLocked(smallCommit) < smallCommit {
			return false
		}
		n.mu.paced = now.Add(min(max(n.mu.paced.Sub(now), -commitBurst)+smallCommitEvery, commitBurst))
	}
	n.mu.collecting = true
	n.mu.workers++
	return true
}

// A volume allows some 3,000 requests a second, and a commit takes one however small it is. So
// commits of less than smallCommit bytes overlap others only while those are no more than one in
// smallCommitEvery, over the last commitBurst. Otherwise they wait for one in flight to end.
const (
	smallCommit                   = 4 << 10
	smallCommitEvery, commitBurst = 1500 * time.Microsecond, 15 * time.Millisecond
)

// dueBytes returns the bytes of the due logs, up to most.
func (n *commitLane) dueBytes(most int64) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dueBytesLocked(most)
}

func (n *commitLane) dueBytesLocked(most int64) (bytes int64) {
	for i := 0; i < len(n.mu.due) && bytes < most; i++ {
		bytes += n.mu.due[i].bytes
	}
	return min(bytes, most)
}

// take returns a group with the logs that have been due for longest, until it has so many bytes.
func (n *commitLane) take(most int64) *group {
	n.mu.Lock()
	var g *group
	if last := len(n.mu.idle) - 1; last >= 0 {
		g, n.mu.idle = n.mu.idle[last], n.mu.idle[:last]
	} else {
		g = new(group)
	}
	count := 0
	for bytes := int64(0); count < len(n.mu.due) && bytes < most; count++ {
		bytes += n.mu.due[count].bytes
	}
	g.due = append(g.due, n.mu.due[:count]...)
	n.mu.due, n.mu.collecting = slices.Delete(n.mu.due, 0, count), false
	n.mu.Unlock()
	return g
}

// finish takes a group back, and sets how many commits may overlap from now on. It reports whether
// the worker is to collect again.
func (n *commitLane) finish(g *group, depth int) (again bool) {
	clear(g.due)
	clear(g.logs)
	g.due, g.logs, g.ends = g.due[:0], g.logs[:0], g.ends[:0]
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.idle, n.mu.depth = append(n.mu.idle, g), depth
	n.mu.workers--
	return n.admitLocked()
}
