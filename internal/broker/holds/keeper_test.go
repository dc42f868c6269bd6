package holds

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
)

func TestQueueHold(t *testing.T) {
	type hold = protocol.Hold
	const now, idleLimit = 100_000, 10 * time.Second
	at := func(offset int64) share.Result { return share.Result{State: share.State{StartOffset: offset}} }
	unavailable := share.Result{Code: kerr.CoordinatorNotAvailable.Code}
	for name, c := range map[string]struct {
		old        hold
		summary    share.Result
		subscribed bool
		want       hold
	}{
		"it follows the group":      {hold{Offset: 3}, at(9), true, hold{Offset: 9}},
		"no coordinator responds":   {hold{Offset: 3}, unavailable, true, hold{Offset: 3}},
		"the workers stop":          {hold{Offset: 3}, at(9), false, hold{Offset: 9, IdleSinceMs: now}},
		"they are down for a while": {hold{Offset: 9, IdleSinceMs: 90_001}, at(9), false, hold{Offset: 9, IdleSinceMs: 90_001}},
		"the queue is abandoned":    {hold{Offset: 9, IdleSinceMs: 90_000}, at(9), false, hold{Offset: 9, IdleSinceMs: 90_000, Released: true}},
		"the workers are back":      {hold{Offset: 9, IdleSinceMs: 1, Released: true}, at(9), true, hold{Offset: 9}},
		"a member never reads":      {hold{IdleSinceMs: 1}, at(share.Unknown), true, hold{IdleSinceMs: 1, Released: true}},
	} {
		if got := queueHold(c.old, c.summary, c.subscribed, time.UnixMilli(now), idleLimit); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
