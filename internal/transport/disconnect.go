package transport

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// Disconnect closes all connections of the listeners of one kind. why is for the log.
func (s *Server) Disconnect(kind protocol.Listener, why string) {
	s.disconnect(refuse(reasonDemoted, "%s", why), func(c *Conn) bool { return c.listener.Kind == kind })
}

// DisconnectBlocked closes the connections on which a request has been without a response for d or
// longer. Long polls do not count: they end in time, whatever the disk does.
func (s *Server) DisconnectBlocked(d time.Duration, why string) {
	before := time.Now().Add(-d)
	s.disconnect(refuse(reasonDemoted, "%s", why), func(c *Conn) bool {
		return c.listener.Kind == protocol.OnBroker &&
			(c.inHandler.Load() && c.lastActive.Load() <= before.UnixNano() || c.answers.waitsSince(before))
	})
}

// slowRead is after how long the reader of a Fetch response has to give way to others. It is the
// default of a client's request.timeout.ms.
const slowRead = 30 * time.Second

// DisconnectSlowReaders closes the connections of clients that have been reading one Fetch response
// for slowRead. The response keeps its segments open, and on the disk even if they were deleted.
// why says that descriptors or disk space are short.
func (s *Server) DisconnectSlowReaders(why string) {
	before := time.Now().Add(-slowRead).UnixNano()
	reason := refuse(reasonStalledReader, "%s, and the client has kept the segments of a response open for over %s", why, slowRead)
	s.disconnect(reason, func(c *Conn) bool {
		since := c.answers.out.frameSince.Load()
		return since != 0 && since <= before && !c.ofNode()
	})
}

// waitsSince reports whether the oldest request in the queue was received by t and is no long poll.
func (a *answers) waitsSince(t time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.queue) == 0 {
		return false
	}
	req := &a.mu.queue[0].req
	return req.API.Key != keyFetch && req.API.Key != int16(kmsg.ShareFetch) && !req.Received.After(t)
}

func (s *Server) disconnect(why error, selected func(*Conn) bool) {
	for _, c := range s.connections() {
		if selected(c) {
			c.fail(why)
		}
	}
}

func (s *Server) connections() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.mu.conns))
}
