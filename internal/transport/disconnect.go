package transport

import (
	"maps"
	"slices"
	"time"

	"ottla/internal/protocol"
)

// Disconnect closes all connections of the listeners of one kind. why is for the log.
func (s *Server) Disconnect(kind protocol.Listener, why string) {
	s.disconnect(why, func(c *Conn) bool { return c.listener.Kind == kind })
}

// DisconnectBlockedProducers closes the connections whose Produce request has been in its handler
// for d or longer. A request that is a [Pending] is not in its handler.
func (s *Server) DisconnectBlockedProducers(d time.Duration, why string) {
	before := time.Now().Add(-d).UnixNano()
	s.disconnect(why, func(c *Conn) bool { return c.producing.Load() && c.lastActive.Load() <= before })
}

func (s *Server) disconnect(why string, selected func(*Conn) bool) {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.mu.conns))
	s.mu.Unlock()
	for _, c := range conns {
		if selected(c) {
			c.fail(refuse("demoted", "%s", why))
		}
	}
}
