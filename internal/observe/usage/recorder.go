package usage

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
)

// interval is how often the recorder rotates. Recent counts span the current and the previous one.
const interval = 30 * time.Second

// A Recorder records the load of a broker. Many goroutines may use it.
type Recorder struct {
	meters meterSet
	// users has a table of its own, so that a user's sum is complete whatever ids it invents.
	users, clients table
	legacy         legacyTable
	replicated     [len(ByRack{})]atomic.Int64 // bytes since the last drain

	mu struct { // no Meter takes it
		sync.Mutex
		previous, current time.Time // when those intervals began
		followers         tally
	}
}

// NewRecorder returns an empty recorder. Its owner calls Run.
func NewRecorder() *Recorder {
	r, now := new(Recorder), time.Now()
	r.mu.previous, r.mu.current = now, now
	return r
}

// Replicated counts the bytes of a response to a follower.
func (r *Recorder) Replicated(bytes int, at Locality) { r.replicated[at].Add(int64(bytes)) }

// Run ages the counts until ctx ends, and returns the error of ctx.
func (r *Recorder) Run(ctx context.Context) error {
	for sleep.For(ctx, interval) == nil {
		r.rotate()
	}
	return ctx.Err()
}

func (r *Recorder) rotate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drainLocked()
	r.users.rotate()
	r.clients.rotate()
	r.legacy.expire()
	r.mu.followers.rotate()
	r.mu.previous, r.mu.current = r.mu.current, time.Now()
}

func (r *Recorder) drainLocked() {
	r.meters.drain()
	var c Counts
	for at := range r.replicated {
		c.Fetched[at] = r.replicated[at].Swap(0)
	}
	r.mu.followers.add(c)
}

// An Entry is the load of a client, of a user, or of many.
type Entry struct {
	Client
	Total  Counts // since the recorder last began to track it
	Recent Counts // during [Snapshot].Window
}

// A Snapshot is the content of a recorder.
type Snapshot struct {
	// Window is 30 to 60 seconds, or less just after the start.
	Window time.Duration
	// Users and Clients have up to 1,024 entries each, the heaviest first. They never overstate.
	Users, Clients []Entry
	// All is the load of all clients, listed or not. Followers has only fetched bytes.
	All, Followers Entry
	// Legacy has the uses of the last [LegacyMemory], those with the most requests first.
	Legacy []LegacyUse
}

// Snapshot returns all that was counted until now. It visits each open connection.
func (r *Recorder) Snapshot() Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drainLocked()
	s := Snapshot{Window: time.Since(r.mu.previous), Legacy: r.legacy.read()}
	s.Clients, _ = r.clients.read() // first, so that no client has more than its user
	s.Users, s.All = r.users.read()
	r.mu.followers.addTo(&s.Followers)
	return s
}
