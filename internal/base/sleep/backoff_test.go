package sleep

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// TestBackoffDelays checks the doubling, the limit, a limit that changes, and Reset.
func TestBackoffDelays(t *testing.T) {
	b := Backoff{Min: 10, Max: 50}
	expect := func(delays ...time.Duration) {
		t.Helper()
		for i, want := range delays {
			if got := b.Next(); got != want || b.Last() != want {
				t.Fatalf("delay %d is %d and Last is %d, want %d", i, got, b.Last(), want)
			}
		}
	}
	expect(10, 20, 40, 50, 50)
	b.Max = 300
	expect(100, 200, 300)
	b.Max = 15
	expect(15, 15)
	if b.Reset(); b.Last() != 0 {
		t.Errorf("Last is %d after Reset", b.Last())
	}
	expect(10, 15)

	b = Backoff{Min: 10, Max: 3}
	expect(3, 3)
	b = Backoff{Min: 1 << 62, Max: math.MaxInt64}
	expect(1<<62, math.MaxInt64, math.MaxInt64)
}

// TestBackoffWait checks that Wait takes the delay, and ends with its context.
func TestBackoffWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		b, began := Backoff{Min: time.Second, Max: time.Minute}, time.Now()
		for _, want := range []struct {
			at  time.Duration
			err error
		}{{time.Second, nil}, {3 * time.Second, nil}, {5 * time.Second, context.DeadlineExceeded}} {
			if err := b.Wait(ctx); !errors.Is(err, want.err) || time.Since(began) != want.at {
				t.Errorf("Wait returned %v at %s, want %v at %s", err, time.Since(began), want.err, want.at)
			}
		}
	})
}
