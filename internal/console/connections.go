package console

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"ottla/internal/base/rebinding"
)

// Anybody can connect to the console and send a header, also where it asks for a login.
const (
	// maxConnections leaves the node its descriptors for clients and logs. A browser has six.
	maxConnections = 128
	// maxLarge is how many connections at a time may have a request of more than largeRequest
	// bytes. A header can take sixteen times its bytes in memory.
	maxLarge, largeRequest = 8, 16 << 10
)

// A crowd has a bounded number of connections. A newcomer is never refused, because it may be the
// probe that decides about a restart. Instead another connection is closed.
type crowd struct {
	mu  sync.Mutex
	all []*connection // by when they were accepted or last became idle
}

// add adds a connection, and closes one if there are more than limit then.
func (cr *crowd) add(c *connection, limit int) {
	cr.mu.Lock()
	if cr.all = append(cr.all, c); len(cr.all) <= limit {
		cr.mu.Unlock()
		return
	}
	i := cr.victimLocked()
	victim := cr.all[i]
	cr.all = slices.Delete(cr.all, i, i+1)
	cr.mu.Unlock()
	_ = victim.Close() // its goroutine notices, and ends
}

// victimLocked returns the index of the connection to close: the one that has been idle the
// longest. Behind a proxy all users are one host, which keeps hundreds of those. If none is idle,
// the host with the most connections loses its oldest, and one without a request first.
func (cr *crowd) victimLocked() int {
	if i := slices.IndexFunc(cr.all, (*connection).isIdle); i >= 0 {
		return i
	}
	ofHost, most := map[string]int{}, 0
	for _, c := range cr.all {
		ofHost[c.host]++
		most = max(most, ofHost[c.host])
	}
	others := cr.all[:len(cr.all)-1]
	if i := slices.IndexFunc(others, func(c *connection) bool { return ofHost[c.host] == most && !c.is(http.StateActive) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(cr.all, func(c *connection) bool { return ofHost[c.host] == most })
}

// touch makes a connection the newest, unless it has been removed.
func (cr *crowd) touch(c *connection) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if i := slices.Index(cr.all, c); i >= 0 {
		cr.all = append(slices.Delete(cr.all, i, i+1), c)
	}
}

func (cr *crowd) remove(c *connection) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.all = slices.DeleteFunc(cr.all, func(other *connection) bool { return other == c })
}

// A doorway is a listener whose connections count towards the limits of a Server.
type doorway struct {
	net.Listener
	server *Server
}

// Accept implements net.Listener.
func (d doorway) Accept() (net.Conn, error) {
	accepted, err := d.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &connection{Conn: accepted, server: d.server, host: rebinding.HostOf(accepted.RemoteAddr().String())}
	d.server.connected.add(c, maxConnections)
	return c, nil
}

// A connection counts the bytes of each request, below TLS.
type connection struct {
	net.Conn
	server *Server
	host   string
	read   atomic.Int64 // since the last answer
	state  atomic.Int32 // an http.ConnState
}

func (c *connection) is(state http.ConnState) bool { return c.state.Load() == int32(state) }

// isIdle reports whether the connection has served a request, and has no byte of the next.
func (c *connection) isIdle() bool { return c.is(http.StateIdle) && c.read.Load() == 0 }

// Read implements net.Conn.
func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if now := c.read.Add(int64(n)); now > largeRequest && now-int64(n) <= largeRequest {
		c.server.large.add(c, maxLarge)
	}
	return n, err
}

// CloseWrite lets a refusal reach a client whose request was not read to its end.
func (c *connection) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

func connectionOf(conn net.Conn) *connection {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*connection)
}

// trackConnection implements http.Server.ConnState.
func (s *Server) trackConnection(conn net.Conn, state http.ConnState) {
	c := connectionOf(conn)
	if state == http.StateClosed || state == http.StateIdle {
		s.large.remove(c)
		c.read.Store(0)
	}
	switch state {
	case http.StateClosed:
		s.connected.remove(c)
	case http.StateIdle:
		s.connected.touch(c)
	}
	c.state.Store(int32(state))
}

type connectionKey struct{}

// withConnection implements http.Server.ConnContext.
func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, connectionOf(conn))
}

// discount says that bytes of a request's body have been read and released. A live view of a wide
// topic then does not count as a large request for as long as it runs.
func discount(r *http.Request, bytes int) {
	if c, ok := r.Context().Value(connectionKey{}).(*connection); ok && c.read.Add(-int64(bytes)) <= largeRequest {
		c.server.large.remove(c)
	}
}
