package capacity

import (
	"iter"
	"maps"
	"sync"

	"ottla/internal/config"
)

// Trackers are the trackers of a node, one for each kind of state. Health and the metrics report
// all of them, so the owner of a kind only has to keep its tracker current.
type Trackers [stateKinds]*Tracker

// NewTrackers returns empty trackers for a node with a memory limit in bytes.
func NewTrackers(c *config.Config, memory int64) (all Trackers) {
	for kind := range stateKinds {
		all[kind] = NewTracker(kind, kind.Limit(c, memory))
	}
	return all
}

// Configure puts the limits of a new configuration in force.
func (all Trackers) Configure(c *config.Config, memory int64) {
	for _, t := range all {
		limit := t.kind.Limit(c, memory)
		t.mu.Lock()
		t.mu.limit = limit
		t.mu.Unlock()
	}
}

// A Tracker counts the bytes of one kind of state on a node, by principal. Many goroutines may use
// it. A nil Tracker admits everything and counts nothing.
//
// A request calls Admit before it writes records, and their replay calls Charge. Admit reserves
// nothing, so each concurrent writer can exceed a share by one claim. State that has its sums
// elsewhere, as an image of the metadata has, uses [Claim.Check], Replace and NoteRefusal instead.
type Tracker struct {
	kind Kind
	mu   struct {
		sync.Mutex
		limit    int64
		portion  float64          // of limit that is in force
		held     map[string]int64 // by principal; no value is 0
		used     int64            // the sum of held
		refusals int64
		refused  string
	}
}

// NewTracker returns an empty tracker with a limit in bytes.
func NewTracker(kind Kind, limit int64) *Tracker {
	t := &Tracker{kind: kind}
	t.mu.limit, t.mu.portion, t.mu.held = limit, 1, map[string]int64{}
	return t
}

// SetPortion keeps room for a failover. It is for state that only the leader of a partition has in
// memory. A broker that has loaded a third of the partitions that it hosts gets a third of the
// limit, so that the state still fits when it has to lead them all.
func (t *Tracker) SetPortion(loaded, hosted int) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.portion = 1
	if 0 < loaded && loaded < hosted {
		t.mu.portion = float64(loaded) / float64(hosted)
	}
}

func (t *Tracker) limitLocked() int64 {
	if t.mu.portion == 1 {
		return t.mu.limit // the greatest int64 does not survive the conversion
	}
	return int64(float64(t.mu.limit) * t.mu.portion)
}

// Admit returns a *LimitError, and counts the refusal, if a claim does not fit. It charges nothing.
func (t *Tracker) Admit(c Claim) error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.checkLocked(c)
	if err != nil {
		t.mu.refusals, t.mu.refused = t.mu.refusals+1, c.Principal
	}
	return err
}

func (t *Tracker) checkLocked(c Claim) error {
	limit, own := t.limitLocked(), t.mu.held[c.Principal]
	if own+c.Bytes <= c.share(limit, t.mu.used-own) {
		return nil // the usual case needs no look at each principal
	}
	return c.Check(t.kind, limit, maps.All(t.mu.held))
}

// NoteRefusal counts a refusal that was decided without Admit.
func (t *Tracker) NoteRefusal(principal string) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.refusals, t.mu.refused = t.mu.refusals+1, principal
}

// Charge adds bytes to what a principal holds, whatever the limit is. Negative bytes release them.
func (t *Tracker) Charge(principal string, bytes int64) {
	if t == nil || bytes == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.used += bytes
	if t.mu.held[principal] += bytes; t.mu.held[principal] == 0 {
		delete(t.mu.held, principal)
	}
}

// Replace replaces all that was charged by the bytes that each principal holds.
func (t *Tracker) Replace(held iter.Seq2[string, int64]) {
	if t == nil {
		return
	}
	next, used := map[string]int64{}, int64(0)
	for principal, bytes := range held {
		if bytes != 0 {
			next[principal] += bytes
			used += bytes
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.held, t.mu.used = next, used
}

// A Usage is a tracker at one moment. Sizes are in bytes.
type Usage struct {
	Kind        Kind
	Used, Limit int64            // Limit is the portion in force
	Held        map[string]int64 // by principal
	Refusals    int64            // since the node started
	Refused     string           // the principal of the last refusal
}

// Usage returns a copy of the tracker's figures.
func (t *Tracker) Usage() Usage {
	if t == nil {
		return Usage{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return Usage{Kind: t.kind, Used: t.mu.used, Limit: t.limitLocked(), Held: maps.Clone(t.mu.held), Refusals: t.mu.refusals, Refused: t.mu.refused}
}
