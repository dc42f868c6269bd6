// Package ratelimit limits the bytes per second of background I/O: replication of replicas that are
// out of sync, tiered storage, compaction, scrubbing, and moves between disks. Client quotas follow
// Kafka's sample windows instead, in package quota.
//
// It is not golang.org/x/time/rate, because that token bucket rejects an amount above its burst
// size, and a burst that fits the largest fetch response would let that much pass after each pause.
package ratelimit

import (
	"context"
	"math"
	"sync"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
)

// Unlimited is the rate at which a Limiter delays nothing. It is the default of Kafka's settings.
const Unlimited = math.MaxInt64

// A Limiter treats transferred bytes as a debt that is paid off at the current rate. A transfer may
// start when there is no debt, and may have any size. Idle time earns no credit. A Limiter is safe
// for concurrent use; its users share the rate.
type Limiter struct {
	rate func() int64
	mu   struct {
		sync.Mutex
		debt float64 // bytes, as of at; never negative
		at   time.Time
	}
}

// New returns a Limiter that calls rate, for bytes per second, at each use. A new rate also applies
// to the existing debt. A rate below 1 counts as 1, and a nil function as [Unlimited].
func New(rate func() int64) *Limiter {
	if rate == nil {
		return Fixed(Unlimited)
	}
	return &Limiter{rate: rate}
}

// Fixed returns a Limiter whose rate does not change.
func Fixed(bytesPerSecond int64) *Limiter { return New(func() int64 { return bytesPerSecond }) }

// Add records that n bytes were transferred.
func (l *Limiter) Add(n int, now time.Time) { l.reserve(n, now) }

// Delay returns the time until the debt is paid at the current rate; 0 if a transfer may start.
func (l *Limiter) Delay(now time.Time) time.Duration { return l.reserve(0, now) }

// Wait records a transfer of n bytes, and blocks until the debt from before that transfer is paid.
// Concurrent callers therefore proceed in the order of their calls. A change of the rate does not
// affect a call that is already blocked. Wait returns ctx's error if ctx has ended. A [duty.Task]
// of ctx counts as queued meanwhile.
func (l *Limiter) Wait(ctx context.Context, n int) error {
	if delay := l.reserve(n, time.Now()); delay > 0 {
		defer duty.Queue(ctx)()
		return sleep.For(ctx, delay)
	}
	return ctx.Err()
}

// reserve adds n bytes to the debt, and returns the time that it takes to pay the earlier debt.
func (l *Limiter) reserve(n int, now time.Time) time.Duration {
	const longest = 1 << 62 // ns; the conversion to a Duration must not overflow
	rate := max(l.rate(), 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if rate == Unlimited {
		l.mu.debt = 0
		return 0
	}
	earlier := max(0, l.mu.debt-float64(rate)*now.Sub(l.mu.at).Seconds())
	l.mu.debt, l.mu.at = earlier+float64(n), now
	return time.Duration(min(earlier*float64(time.Second)/float64(rate), longest))
}
