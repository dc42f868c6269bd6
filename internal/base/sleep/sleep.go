// Package sleep lets a goroutine rest until it is time, or until it is to end.
package sleep

import (
	"context"
	"time"
)

// For waits for d and returns nil. If ctx ends first, it returns ctx's error at once.
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wake wakes the goroutine that waits on c, now or when it next receives. c has a buffer of one, so
// that several calls count as one. Wake never blocks.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
