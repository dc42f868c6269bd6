package network

import (
	"context"
	"net"
	"sync"

	"ottla/internal/transport"
)

// lentConns are the open connections that a node has made for franz-go clients. Such a client's
// Close does not wait for a connection that is in its handshake, and a node that has stopped must
// have none left. The zero value is ready for use by many goroutines.
type lentConns struct {
	mu     sync.Mutex
	open   map[*lentConn]struct{} // by pointer: a net.Conn need not be hashable
	closed bool
}

// track returns a function that dials as dial does, and remembers each connection until it closes.
func (l *lentConns) track(dial transport.DialFunc) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.closed {
			_ = conn.Close() // nothing was sent
			return nil, net.ErrClosed
		}
		if l.open == nil {
			l.open = map[*lentConn]struct{}{}
		}
		lent := &lentConn{conn, l}
		l.open[lent] = struct{}{}
		return lent, nil
	}
}

// close closes the open connections, and those that are made later.
func (l *lentConns) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for lent := range l.open {
		_ = lent.Conn.Close() // its client has given it up
	}
	l.open, l.closed = nil, true
}

type lentConn struct {
	net.Conn
	owner *lentConns
}

// Close implements [net.Conn].
func (c *lentConn) Close() error {
	err := c.Conn.Close()
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	delete(c.owner.open, c)
	return err
}
