package capacity

import (
	"iter"
	"maps"
	"sync"

	"ottla/internal/config"
)

// Ledgers are the ledgers of a node, one for each kind of state. Health and the metrics report all
// of them, so the owner of a kind only has to keep its ledger current.
type Ledgers [stateKinds]*Ledger

// NewLedgers returns empty ledgers for a node with a memory limit in bytes.
func NewLedgers(c *config.Config, memory int64) (all Ledgers) {
	for kind := range stateKinds {
		all[kind] = NewLedger(kind, kind.Limit(c, memory))
	}
	return all
}

// Configure puts the limits of a new configuration in force.
func (all Ledgers) Configure(c *config.Config, memory int64) {
	for _, l := range all {
		limit := l.kind.Limit(c, memory)
		l.mu.Lock()
		l.mu.limit = limit
		l.mu.Unlock()
	}
}

// A Ledger counts the bytes of one kind of state on a node, by principal. Many goroutines may use
// it. A nil Ledger admits everything and counts nothing.
//
// A request calls Admit before it writes records, and their replay calls Charge. Admit reserves
// nothing, so each concurrent writer can exceed a share by one claim. State that has its sums
// elsewhere, as an image of the metadata has, uses [Claim.Check], Replace and NoteRefusal instead.
type Ledger struct {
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

// NewLedger returns an empty ledger with a limit in bytes.
func NewLedger(kind Kind, limit int64) *Ledger {
	l := &Ledger{kind: kind}
	l.mu.limit, l.mu.portion, l.mu.held = limit, 1, map[string]int64{}
	return l
}

// SetPortion keeps room for a failover. It is for state that only the leader of a partition has in
// memory. A broker that has loaded a third of the partitions that it hosts gets a third of the
// limit, so that the state still fits when it has to lead them all.
func (l *Ledger) SetPortion(loaded, hosted int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.portion = 1
	if 0 < loaded && loaded < hosted {
		l.mu.portion = float64(loaded) / float64(hosted)
	}
}

func (l *Ledger) limitLocked() int64 {
	if l.mu.portion == 1 {
		return l.mu.limit // the greatest int64 does not survive the conversion
	}
	return int64(float64(l.mu.limit) * l.mu.portion)
}

// Admit returns a *LimitError, and counts the refusal, if a claim does not fit. It charges nothing.
func (l *Ledger) Admit(c Claim) error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.checkLocked(c)
	if err != nil {
		l.mu.refusals, l.mu.refused = l.mu.refusals+1, c.Principal
	}
	return err
}

func (l *Ledger) checkLocked(c Claim) error {
	limit, own := l.limitLocked(), l.mu.held[c.Principal]
	if own+c.Bytes <= c.share(limit, l.mu.used-own) {
		return nil // the usual case needs no look at each principal
	}
	return c.Check(l.kind, limit, maps.All(l.mu.held))
}

// NoteRefusal counts a refusal that was decided without Admit.
func (l *Ledger) NoteRefusal(principal string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.refusals, l.mu.refused = l.mu.refusals+1, principal
}

// Charge adds bytes to what a principal holds, whatever the limit is. Negative bytes release them.
func (l *Ledger) Charge(principal string, bytes int64) {
	if l == nil || bytes == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.used += bytes
	if l.mu.held[principal] += bytes; l.mu.held[principal] == 0 {
		delete(l.mu.held, principal)
	}
}

// Replace replaces all that was charged by the bytes that each principal holds.
func (l *Ledger) Replace(held iter.Seq2[string, int64]) {
	if l == nil {
		return
	}
	next, used := map[string]int64{}, int64(0)
	for principal, bytes := range held {
		if bytes != 0 {
			next[principal] += bytes
			used += bytes
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.held, l.mu.used = next, used
}

// A Usage is a ledger at one moment. Sizes are in bytes.
type Usage struct {
	Kind        Kind
	Used, Limit int64            // Limit is the portion in force
	Held        map[string]int64 // by principal
	Refusals    int64            // since the node started
	Refused     string           // the principal of the last refusal
}

// Usage returns a copy of the ledger's figures.
func (l *Ledger) Usage() Usage {
	if l == nil {
		return Usage{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Usage{Kind: l.kind, Used: l.mu.used, Limit: l.limitLocked(), Held: maps.Clone(l.mu.held), Refusals: l.mu.refusals, Refused: l.mu.refused}
}
