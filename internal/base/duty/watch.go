package duty

import (
	"sync"
	"time"
)

// A Watch remembers since when work is due, and when it last advanced. Both are as precise as the
// calls of [Watch.Stalled] are frequent, and are never too early. The zero value is ready for many
// goroutines.
type Watch struct {
	mu   sync.Mutex
	seen map[key]State
}

type key struct {
	duty    Name
	subject string
	id      any
}

// Stalled takes all work that is due at now, and returns that which is stalled. It forgets the work
// that is no longer listed.
func (w *Watch) Stalled(due []Work, now time.Time) (stalled []State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := make(map[key]State, len(due))
	for _, work := range due {
		k := key{work.Duty, work.Subject, work.ID}
		s, known := w.seen[k]
		if !known || work.Progress != s.Progress || work.Queued || s.Queued {
			s.Advanced = now
		} else if work.Err == nil { // a retry has begun, or the alarm would end and come back
			work.Err = s.Err
		}
		s.Work = work
		seen[k] = s
		if s.IsStalled(now) {
			stalled = append(stalled, s)
		}
	}
	w.seen = seen
	return stalled
}
