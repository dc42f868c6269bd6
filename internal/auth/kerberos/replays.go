package kerberos

import (
	"cmp"
	"errors"
	"hash/crc64"
	"slices"
	"sync"
	"time"
)

// mostRemembered is how many authenticators of one principal are kept, at 16 bytes each.
const mostRemembered = 50_000

// ErrReplay says that an authenticator was used before, or may have been.
var ErrReplay = errors.New("the request is a replay: its authenticator is not new")

// Replays remembers the authenticators that a node has accepted, for as long as their time would
// pass the check of the clock (RFC 4120, 3.2.3). A principal that sends too many loses its oldest,
// and from then on its authenticators must be newer than those. That costs no other principal.
//
// The zero value is ready, and safe for concurrent use.
type Replays struct {
	mu         sync.Mutex
	principals map[string]*authenticators
	swept      time.Time
}

type authenticators struct {
	sorted    []authenticator
	forgotten int64     // the time of the newest that was dropped
	expires   time.Time // when all of them fail the check of the clock
}

type authenticator struct {
	time int64  // by the client's clock, in microseconds
	hash uint64 // of the ciphertext; a collision could only refuse a request
}

func compare(a, b authenticator) int {
	return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.hash, b.hash))
}

// Admit notes an authenticator, or returns [ErrReplay]. The caller has verified its ciphertext, and
// that its time is within skew of now.
func (r *Replays) Admit(principal string, ciphertext []byte, made time.Time, skew time.Duration) error {
	a, now := authenticator{made.UnixMicro(), crc64.Checksum(ciphertext, crc64.MakeTable(crc64.ISO))}, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweepLocked(now)
	p := r.principals[principal]
	if p == nil {
		p = &authenticators{}
		r.principals[principal] = p
	}
	at, seen := slices.BinarySearchFunc(p.sorted, a, compare)
	if seen || a.time <= p.forgotten {
		return ErrReplay
	}
	p.sorted = slices.Insert(p.sorted, at, a)
	if end := made.Add(skew); end.After(p.expires) {
		p.expires = end
	}
	for oldest := now.Add(-skew).UnixMicro(); len(p.sorted) > mostRemembered || len(p.sorted) > 0 && p.sorted[0].time < oldest; {
		p.forgotten, p.sorted = p.sorted[0].time, p.sorted[1:]
	}
	return nil
}

// sweepLocked drops the principals that have gone quiet. It leaves them a minute more, for callers
// that checked the clock a moment ago.
func (r *Replays) sweepLocked(now time.Time) {
	if r.principals == nil {
		r.principals = map[string]*authenticators{}
	}
	if now.Sub(r.swept) < time.Minute {
		return
	}
	r.swept = now
	for name, p := range r.principals {
		if now.Sub(p.expires) > time.Minute {
			delete(r.principals, name)
		}
	}
}
