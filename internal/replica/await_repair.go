package replica

import (
	"errors"
	"slices"
	"sync"
	"time"

	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// Some clients exit at CORRUPT_MESSAGE, and a repair from an intact replica takes seconds. So a
// consumer that reaches corrupt records waits for their repair, as for records that are yet to be
// written.

// repairTimeout is how long consumers wait for the repair of a range, from when the first one has
// reached it. After that they get the error: the replicas that have the records may be down.
const repairTimeout = 30 * time.Second

// awaitedRepairs are the ranges at which consumers have waited. The zero value has none.
type awaitedRepairs struct {
	mu struct {
		sync.Mutex
		ranges []awaitedRepair
	}
}

type awaitedRepair struct {
	to    int64 // the offset at which the range ends
	since time.Time
}

// isOverdue notes that a consumer has reached the range that ends at an offset, and reports whether
// the first one did so more than repairTimeout ago.
func (a *awaitedRepairs) isOverdue(to int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.mu.ranges, func(r awaitedRepair) bool { return r.to == to })
	if i < 0 {
		a.mu.ranges = append(a.mu.ranges, awaitedRepair{to, time.Now()})
		return false
	}
	return time.Since(a.mu.ranges[i].since) >= repairTimeout
}

// forgetRepaired forgets the ranges that a log no longer has.
func (a *awaitedRepairs) forgetRepaired(known *integrity.State) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.ranges = slices.DeleteFunc(a.mu.ranges, func(awaited awaitedRepair) bool {
		return !slices.ContainsFunc(known.Ranges, func(r integrity.Range) bool { return r.To == awaited.to })
	})
}

// expectsRepair reports whether a consumer waits, instead of getting the error of its read. known
// is the log's integrity before that read.
func (p *Partition) expectsRepair(v *view, known *integrity.State, err error) bool {
	corrupt, ok := errors.AsType[*storage.CorruptError](err)
	if !ok || p.hasNoSource(v) {
		return false
	}
	if corrupt.Next > 0 { // a read skips a range that is given up, and returns no error
		return !p.awaited.isOverdue(corrupt.Next)
	}
	// The error at unresolved transactions names no range. Any repair may resolve them.
	return slices.ContainsFunc(known.Ranges, func(r integrity.Range) bool { return !known.IsGivenUp(r) && !p.awaited.isOverdue(r.To) })
}
