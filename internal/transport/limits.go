package transport

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/sleep"
)

// NoConnections is the limit on the number of connections that admits none.
const NoConnections = -1

// Limits bound the connections of a server. Zero means no limit.
type Limits struct {
	MaxConnections      int            // max.connections
	MaxConnectionsPerIP int            // max.connections.per.ip
	PerIPOverrides      map[string]int // max.connections.per.ip.overrides, by address; 0 refuses it
	CreationRate        int            // max.connection.creation.rate, connections a second
	// Listeners are further limits of single listeners, by name. Their connections count for both.
	Listeners map[string]ListenerLimits
}

// ListenerLimits bound the connections of one listener. Zero means no limit of its own.
type ListenerLimits struct {
	MaxConnections int // listener.name.<name>.max.connections
	CreationRate   int // listener.name.<name>.max.connection.creation.rate, connections a second
}

// A limiter counts connections. Beyond max.connections newcomers wait in their listener's
// accept loop; beyond the limit of their address they are turned away.
type limiter struct {
	mu       sync.Mutex
	limits   Limits
	total    int
	perIP    map[string]int
	pace     pace                      // of Limits.CreationRate
	hostRate func(host string) float64 // see Options.HostRate
	hosts    map[string]*pace          // by address, if there is a hostRate
	room     chan struct{}             // closed, and made anew, when there may be room for those who wait
}

// A pace lets a number of connections a second begin, and up to a second's worth at once.
type pace struct{ next time.Time } // when the next one may begin

// reserve returns when a connection that has come now may begin.
func (p *pace) reserve(now time.Time, rate int) time.Time {
	if rate <= 0 {
		return now
	}
	if burst := now.Add(-time.Second); p.next.Before(burst) {
		p.next = burst
	}
	start := p.next
	p.next = start.Add(time.Second / time.Duration(rate))
	return start
}

// allow reports whether another connection may begin now, and counts it if so.
func (p *pace) allow(now time.Time, rate float64) bool {
	if burst := now.Add(-time.Second); p.next.Before(burst) {
		p.next = burst
	}
	if p.next.After(now) {
		return false
	}
	p.next = p.next.Add(time.Duration(float64(time.Second) / rate))
	return true
}

// A listener is a Listener that is being served, and its connections.
type listener struct {
	Listener
	count       int  // guarded by limiter.mu
	pace        pace // likewise; of ListenerLimits.CreationRate
	connections prometheus.Gauge
}

func (m *limiter) setLimits(limits Limits) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limits = limits
	m.signalRoomLocked()
}

// enter counts a connection of host, after waiting for the rate and for room. On an internal
// listener it does not wait for room of the server; see Conn.notePrincipal.
func (m *limiter) enter(ctx context.Context, l *listener, host string) error {
	if !m.withinRate(host, time.Now()) {
		return refuse("connection_creation_rate", "%s opens more connections a second than its quota connection_creation_rate allows", host)
	}
	if !sleepUntil(ctx, m.reserveStart(time.Now(), l)) {
		return ErrClosed
	}
	for {
		room, err := m.tryEnter(l, host)
		if room == nil {
			return err
		}
		select {
		case <-room:
		case <-ctx.Done():
			return ErrClosed
		}
	}
}

// maxHosts is how many addresses are told apart while connections come too fast.
const maxHosts = 10_000

// withinRate reports whether an address may begin another connection now.
func (m *limiter) withinRate(host string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hostRate == nil {
		return true
	}
	rate := m.hostRate(host)
	if rate <= 0 {
		return true
	}
	p := m.hosts[host]
	if p == nil {
		if len(m.hosts) >= maxHosts {
			maps.DeleteFunc(m.hosts, func(_ string, p *pace) bool { return p.next.Before(now) })
		}
		p = &pace{}
		m.hosts[host] = p
	}
	return p.allow(now, rate)
}

// tryEnter counts a connection. If there is no room, nothing is counted, and room is closed when it
// is worth trying again.
func (m *limiter) tryEnter(l *listener, host string) (room <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	limit, limited := m.limits.PerIPOverrides[host]
	if !limited {
		limit, limited = m.limits.MaxConnectionsPerIP, m.limits.MaxConnectionsPerIP != 0
	}
	full := m.limits.MaxConnections != 0 && m.total >= m.limits.MaxConnections
	own := m.limits.Listeners[l.Name].MaxConnections
	switch {
	case limited && m.perIP[host] >= limit:
		return nil, refuse("max_connections_per_ip", "max.connections.per.ip is reached")
	case own != 0 && l.count >= own, full && !l.Internal:
		return m.room, nil
	}
	m.total++
	m.perIP[host]++
	l.count++
	return nil, nil
}

// exceeded reports whether there are more connections than max.connections allows.
func (m *limiter) exceeded() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.limits.MaxConnections != 0 && m.total > max(m.limits.MaxConnections, 0)
}

func (m *limiter) leave(l *listener, host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total--
	l.count--
	if m.perIP[host]--; m.perIP[host] == 0 {
		delete(m.perIP, host)
	}
	m.signalRoomLocked()
}

// reserveStart returns when a connection that has come to l now may begin, by the rate of l and
// that of the server. Other nodes heed only the first, so that no flood of clients keeps them out.
// Source: ConnectionQuotas.waitForConnectionSlot.
func (m *limiter) reserveStart(now time.Time, l *listener) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	start := l.pace.reserve(now, m.limits.Listeners[l.Name].CreationRate)
	if l.Internal {
		return start
	}
	if all := m.pace.reserve(now, m.limits.CreationRate); all.After(start) {
		return all
	}
	return start
}

// signalRoomLocked has all accept loops that wait for room look again.
func (m *limiter) signalRoomLocked() {
	close(m.room)
	m.room = make(chan struct{})
}

// sleepUntil waits until t, or returns false as soon as ctx ends.
func sleepUntil(ctx context.Context, t time.Time) bool {
	d := time.Until(t)
	return d <= 0 || sleep.For(ctx, d) == nil
}
