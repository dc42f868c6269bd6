package health

import (
	"sync"
	"time"
)

// A Diary remembers since when each problem has been there. It may be used by many goroutines; the
// zero value is empty.
type Diary struct {
	mu    sync.Mutex
	since map[entry]time.Time
}

type entry struct {
	kind    Kind
	subject string
}

// Date sets Since of the problems that have none. They must be everything that is wrong at the
// moment. A problem that is not among them is over: when it comes back, it is a new one.
func (d *Diary) Date(problems []Problem, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	since := make(map[entry]time.Time, len(problems))
	for i := range problems {
		p := &problems[i]
		if !p.Since.IsZero() {
			continue
		}
		e := entry{p.Kind, p.subject}
		p.Since = now
		if before, ok := d.since[e]; ok {
			p.Since = before
		}
		since[e] = p.Since
	}
	d.since = since
}
