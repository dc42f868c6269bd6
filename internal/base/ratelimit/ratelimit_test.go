package ratelimit

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestDebt checks an amount far above the rate, changes of the rate, and that idle time earns no
// credit.
func TestDebt(t *testing.T) {
	rate, now := int64(100), time.Unix(1, 0)
	l := New(func() int64 { return rate })
	for i, step := range []struct {
		pass time.Duration
		rate int64
		add  int
		want time.Duration
	}{
		{0, 100, 0, 0},
		{0, 100, 1000, 10 * time.Second},
		{4 * time.Second, 100, 0, 6 * time.Second},
		{0, 600, 0, time.Second},
		{0, 0, 0, 600 * time.Second},
		{time.Hour, 100, 50, time.Second / 2},
		{0, Unlimited, math.MaxInt, 0},
		{0, 100, 0, 0},
		{0, 1, math.MaxInt, 1 << 62},
	} {
		rate, now = step.rate, now.Add(step.pass)
		l.Add(step.add, now)
		if got := l.Delay(now); got != step.want {
			t.Errorf("step %d: the delay is %s, want %s", i, got, step.want)
		}
	}
}

// TestWaitSharesTheRate checks that the first transfer starts at once, and each further one when
// the earlier ones are paid.
func TestWaitSharesTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began, started := Fixed(100), time.Now(), make(chan time.Duration)
		for range 3 {
			go func() {
				if err := l.Wait(t.Context(), 200); err != nil {
					t.Error(err)
				}
				started <- time.Since(began)
			}()
		}
		got := []time.Duration{<-started, <-started, <-started}
		if want := []time.Duration{0, 2 * time.Second, 4 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("the transfers start after %s, want %s", got, want)
		}
	})
}

// TestWaitEndsWithContext checks a call that is blocked, and one that would not block.
func TestWaitEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		slow, began := Fixed(1), time.Now()
		slow.Add(1000, began)
		for _, l := range []*Limiter{slow, New(nil)} {
			if err := l.Wait(ctx, 1); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
				t.Errorf("Wait returned %v after %s", err, time.Since(began))
			}
		}
	})
}
