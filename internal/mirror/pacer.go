package mirror

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport"
)

// A source's quota of new connections is shared with its production clients. Amazon MSK with IAM
// admits 100 a second at each broker, and 4 at its smallest ones.
const (
	dialInterval, dialBurst = 100 * time.Millisecond, 4
	// A broker that has throttled a connection is dialled less often for a while, without bursts.
	throttledInterval, throttledFor = time.Second, 5 * time.Minute
)

// A pacer spaces the connections of all mirrors on this broker to each broker of their sources. It
// is safe for concurrent use.
type pacer struct {
	connect transport.DialFunc
	mu      sync.Mutex
	paces   map[string]pace // by address
}

type pace struct {
	next           time.Time // of the next connection; a time in the past allows a burst
	throttledUntil time.Time
}

func newPacer(connect transport.DialFunc) *pacer {
	return &pacer{connect: connect, paces: map[string]pace{}}
}

// dial connects once the pace allows it. A caller that gives up delays no other.
func (p *pacer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for wait := p.take(address); wait > 0; wait = p.take(address) {
		if err := sleep.For(ctx, wait); err != nil {
			return nil, err
		}
	}
	return p.connect(ctx, network, address)
}

// take counts a connection and returns 0, or returns how long it is too early for one.
func (p *pacer) take(address string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, at := time.Now(), p.paces[address]
	rested := now.Add(-(dialBurst - 1) * dialInterval)
	switch {
	case now.Before(at.next):
		return at.next.Sub(now)
	case now.Before(at.throttledUntil):
		at.next = now.Add(throttledInterval)
	case at.next.Before(rested):
		at.next = rested.Add(dialInterval)
	default:
		at.next = at.next.Add(dialInterval)
	}
	maps.DeleteFunc(p.paces, func(_ string, old pace) bool { return old.next.Before(rested) && old.throttledUntil.Before(now) })
	p.paces[address] = at
	return 0
}

// delay returns how long a connection would have to wait now; at most 0 if it would not.
func (p *pacer) delay(address string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(p.paces[address].next)
}

// OnBrokerConnect implements [kgo.HookBrokerConnect].
func (p *pacer) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if throttled, ok := errors.AsType[*handshake.ThrottledError](err); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		now := time.Now()
		p.paces[throttled.Address] = pace{next: now.Add(throttledInterval), throttledUntil: now.Add(throttledFor)}
	}
}
