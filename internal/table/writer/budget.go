package writer

import (
	"context"
	"math"
	"sync/atomic"

	"ottla/internal/base/duty"
)

const (
	minSlots, maxSlots = 2, 16
	// usualSlots hide the latency of a store. There are fewer if they would be smaller than
	// smallSlotBytes, and more if they would be larger than largeSlotBytes.
	usualSlots     = 4
	minSlotBytes   = 4 << 20
	smallSlotBytes = 16 << 20
	largeSlotBytes = 256 << 20

	// cpuShare is the part of the broker's cores that all tables together may keep busy.
	cpuShare = 0.25
)

// A budget shares memory and CPU time among the tables. Its semaphores are taken in the order of
// its fields.
type budget struct {
	// long is for work whose duration depends on the size of the table. It leaves half of the slots
	// to append tables, whose cycles are short.
	long      semaphore
	slots     semaphore
	cores     semaphore // see pacer
	slotBytes int64
	// rest is how long a core stays idle for each unit of time that it has worked.
	rest    float64
	waiting atomic.Int32 // for a slot
}

func newBudget(memory int64, cores float64) *budget {
	live := memory / 2 // The garbage collector lets the heap double.
	slots := min(max(min(live/smallSlotBytes, usualSlots), live/largeSlotBytes, minSlots), maxSlots)
	busy := math.Ceil(cores * cpuShare)
	return &budget{
		long: make(semaphore, slots/2), slots: make(semaphore, slots), cores: make(semaphore, int(busy)),
		slotBytes: max(live/slots, minSlotBytes), rest: busy/(cores*cpuShare) - 1,
	}
}

// inSlot waits for a slot, and calls work, which may hold slotBytes of memory.
func (b *budget) inSlot(ctx context.Context, long bool, work func() error) error {
	if long {
		if err := b.long.acquire(ctx); err != nil {
			return err
		}
		defer b.long.release()
	}
	b.waiting.Add(1)
	err := b.slots.acquire(ctx)
	b.waiting.Add(-1)
	if err != nil {
		return err
	}
	defer b.slots.release()
	return work()
}

// A semaphore serves its waiters in the order of their arrival.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	defer duty.Queue(ctx)() // which is a step, so each time slice and each I/O of a pacer is one
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }
