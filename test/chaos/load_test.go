//go:build chaos

package chaos

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A load writes records of a kilobyte at an even rate.
type load struct {
	stop func()
	rate atomic.Int64 // records a second

	mu struct {
		sync.Mutex
		took    []time.Duration // of each record, since the last call of percentile
		lastAck time.Time
		gapFrom time.Time     // lastAck, or the last call of gap if that was later
		lastDue time.Time     // of the record that was acknowledged last
		longest time.Duration // between two acknowledgements, since the last call of gap
		err     error         // why a record was given up
	}
}

// newLoad writes to the client's default topic, and closes the client in the end.
func newLoad(t *testing.T, rate int64, cl *kgo.Client) *load {
	l := &load{}
	l.rate.Store(rate)
	l.mu.lastAck, l.mu.gapFrom = time.Now(), time.Now()
	l.stop = inBackground(func(ctx context.Context) {
		defer cl.Close()
		value := make([]byte, 1000)
		for next := time.Now(); ctx.Err() == nil; next = next.Add(time.Second / time.Duration(l.rate.Load())) {
			if wait := time.Until(next); wait > time.Millisecond {
				pause(ctx, wait)
			}
			due := next
			cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { l.answered(due, err) })
		}
	})
	t.Cleanup(l.stop)
	return l
}

func (l *load) answered(due time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.mu.took = append(l.mu.took, now.Sub(due))
	if err != nil {
		l.mu.err = err
		return
	}
	l.mu.longest = max(l.mu.longest, now.Sub(l.mu.gapFrom))
	l.mu.lastAck, l.mu.gapFrom, l.mu.lastDue = now, now, due
}

func (l *load) p99() time.Duration { return l.percentile(99) }

// percentile returns the latency since it was called last, from when records were due until they
// were answered. If none was answered, it returns the time since the last acknowledgement.
func (l *load) percentile(p int) time.Duration {
	l.mu.Lock()
	took, lastAck := l.mu.took, l.mu.lastAck
	l.mu.took = nil
	l.mu.Unlock()
	if len(took) == 0 {
		return time.Since(lastAck)
	}
	slices.Sort(took)
	return took[len(took)*p/100].Round(10 * time.Microsecond)
}

// gap returns the longest time without an acknowledgement since it was called last. Of a wait that
// spans a call, each side gets its part.
func (l *load) gap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	longest := max(l.mu.longest, now.Sub(l.mu.gapFrom))
	l.mu.longest, l.mu.gapFrom = 0, now
	return longest
}

// reached reports whether a record that was due after a moment has been acknowledged.
func (l *load) reached(moment time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.lastDue.After(moment)
}

// err returns why the client gave a record up, or nil.
func (l *load) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.err
}
