package capacity

import "errors"

// An Account is the part of a node's trackers that belongs to state which is dropped as a whole,
// such as that of one partition of a coordinator. It serves one goroutine at a time. A nil Account
// admits everything and counts nothing.
type Account struct {
	trackers Trackers
	charged  map[charge]int64 // bytes; no value is 0
}

type charge struct {
	kind      Kind
	principal string
}

// Open returns an empty account.
func (all Trackers) Open() *Account { return &Account{all, map[charge]int64{}} }

// Admit is [Tracker.Admit] of a kind's tracker.
func (a *Account) Admit(kind Kind, c Claim) error {
	if a == nil || c.Bytes <= 0 {
		return nil
	}
	return a.trackers[kind].Admit(c)
}

// Charge is [Tracker.Charge] of a kind's tracker.
func (a *Account) Charge(kind Kind, principal string, bytes int64) {
	if a == nil || bytes == 0 {
		return
	}
	a.trackers[kind].Charge(principal, bytes)
	c := charge{kind, principal}
	if a.charged[c] += bytes; a.charged[c] == 0 {
		delete(a.charged, c)
	}
}

// IsScarce reports whether over half of a kind's limit is used. Health warns from there on, and no
// small claim is refused before.
func (a *Account) IsScarce(kind Kind) bool {
	if a == nil || a.trackers[kind] == nil {
		return false
	}
	t := a.trackers[kind]
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.used > t.limitLocked()/2
}

// Excess returns by how many bytes a claim would exceed its principal's share, or 0 if it fits. It
// counts no refusal.
func (a *Account) Excess(kind Kind, c Claim) int64 {
	if a == nil || a.trackers[kind] == nil {
		return 0
	}
	t := a.trackers[kind]
	t.mu.Lock()
	defer t.mu.Unlock()
	if e, ok := errors.AsType[*LimitError](t.checkLocked(c)); ok {
		return e.Held + c.Bytes - e.Share
	}
	return 0
}

// Limit returns the node's whole limit of a kind in bytes, or 0 if the account has no tracker.
func (a *Account) Limit(kind Kind) int64 {
	if a == nil || a.trackers[kind] == nil {
		return 0
	}
	t := a.trackers[kind]
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.limit
}

// Close releases all that was charged.
func (a *Account) Close() {
	if a == nil {
		return
	}
	for c, bytes := range a.charged {
		a.Charge(c.kind, c.principal, -bytes)
	}
}
