package report

import (
	"context"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

// An outbox collects items for the controller. Many goroutines add items, and one sends them. All
// the items that are added during a request go out with the next one.
type outbox[T any] struct {
	wake chan struct{}                                    // has a value if there are items
	send func(ctx context.Context, items []T) (again []T) // returns the items that are to be sent again
	mu   struct {
		sync.Mutex
		waiting []T
	}
}

func newOutbox[T any](send func(context.Context, []T) []T) *outbox[T] {
	return &outbox[T]{wake: make(chan struct{}, 1), send: send}
}

func (o *outbox[T]) add(items ...T) {
	if len(items) == 0 {
		return
	}
	o.mu.Lock()
	o.mu.waiting = append(o.mu.waiting, items...)
	o.mu.Unlock()
	sleep.Wake(o.wake)
}

// take empties the outbox.
func (o *outbox[T]) take() []T {
	o.mu.Lock()
	defer o.mu.Unlock()
	taken := o.mu.waiting
	o.mu.waiting = nil
	return taken
}

// outboxRetry is the pause before items are sent again.
const outboxRetry = 100 * time.Millisecond

// run sends what is added until ctx ends.
func (o *outbox[T]) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.wake:
		}
		items := o.take()
		if len(items) == 0 {
			continue
		}
		if again := o.send(ctx, items); len(again) > 0 {
			o.add(again...)
			if err := sleep.For(ctx, outboxRetry); err != nil {
				return err
			}
		}
	}
}
