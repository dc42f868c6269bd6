package sleep

import (
	"context"
	"time"
)

// A Backoff yields the delays between the attempts of a retry loop: Min first, then twice the
// previous delay, and never more than Max. Both limits may be changed between two delays, and apply
// to the next one. A Backoff is not safe for concurrent use. A copy continues on its own.
type Backoff struct {
	Min  time.Duration
	Max  time.Duration // takes precedence if it is less than Min
	last time.Duration
}

// Wait waits for the next delay and returns nil. If ctx ends first, it returns ctx's error at once.
func (b *Backoff) Wait(ctx context.Context) error { return For(ctx, b.Next()) }

// Next advances to the next delay and returns it, for callers that do their own waiting.
func (b *Backoff) Next() time.Duration {
	if b.last > b.Max/2 { // doubling could overflow
		b.last = b.Max
	} else {
		b.last = min(max(2*b.last, b.Min), b.Max)
	}
	return b.last
}

// Last returns the latest delay, or 0 if there was none since the start or since Reset.
func (b *Backoff) Last() time.Duration { return b.last }

// Reset makes the next delay Min again. Call it after a success.
func (b *Backoff) Reset() { b.last = 0 }
