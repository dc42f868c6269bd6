package ingest

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

// throttles keep users to the throttle times of their quotas. A response is never held back, since
// its records are stored. The user's next requests wait, or are refused so that they hold nothing.
type throttles struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// longestThrottle is how long a request waits for its user's quota.
const longestThrottle = time.Second

func (t *throttles) note(user string, d time.Duration) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.until == nil {
		t.until = map[string]time.Time{}
	}
	if _, known := t.until[user]; !known {
		maps.DeleteFunc(t.until, func(_ string, end time.Time) bool { return end.Before(now) })
	}
	if end := now.Add(d); end.After(t.until[user]) {
		t.until[user] = end
	}
}

func (t *throttles) await(ctx context.Context, user string) *failure {
	t.mu.Lock()
	end, known := t.until[user]
	t.mu.Unlock()
	if !known {
		return nil
	}
	if d := time.Until(end); d > longestThrottle || d > 0 && sleep.For(ctx, d) != nil {
		f := fail(throttled, "The user %s has exceeded its quota. No record is stored.", user)
		f.retryAfter = int(math.Ceil(d.Seconds()))
		return f
	}
	return nil
}
