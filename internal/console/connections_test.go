package console

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

// TestManyConnections: a stranger cannot take the descriptors that the node needs for its clients
// and its logs, and keeps no probe out by trying.
func TestManyConnections(t *testing.T) {
	url := start(t, &node{})
	var conns []net.Conn
	for range maxConnections + 1 {
		c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
		// After an answer the server keeps the connection for minutes.
		if _, err := c.Write([]byte("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	// Which one is closed depends on the order in which the server has got to their requests.
	ended := make(chan error, len(conns))
	for _, c := range conns {
		if err := c.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, err := io.ReadAll(c)
			ended <- err
		}()
	}
	if errors.Is(<-ended, os.ErrDeadlineExceeded) {
		t.Errorf("the console keeps %d connections", len(conns))
	}
	if status, _, _ := get(t, url+"/livez"); status != http.StatusOK {
		t.Errorf("/livez is %d", status)
	}
}

// TestLargeHeaders: a header of many short lines takes sixteen times its bytes in memory. So only a
// few connections at a time may send much.
func TestLargeHeaders(t *testing.T) {
	url, began := start(t, &node{}), time.Now()
	ended := make(chan error, maxLarge+1)
	for range maxLarge + 1 {
		c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			_, _ = io.WriteString(c, "GET /livez HTTP/1.1\r\n"+strings.Repeat("a:\n", largeRequest)) // it may be cut off
			_, err := io.ReadAll(c)
			ended <- err
		}()
	}
	if <-ended; time.Since(began) >= headerTimeout {
		t.Errorf("the console reads %d large headers until their time is over", maxLarge+1)
	}
}

// A closedConn notes that it was closed.
type closedConn struct {
	net.Conn
	closed bool
}

func (c *closedConn) Close() error { c.closed = true; return nil }

// TestIdleConnectionsGoFirst: behind a proxy all connections are of one host, and the oldest is
// often a live view.
func TestIdleConnectionsGoFirst(t *testing.T) {
	s, conns := new(Server), map[string]*connection{}
	accept := func(name string, states ...http.ConnState) {
		conns[name] = &connection{Conn: new(closedConn), server: s, host: "proxy"}
		s.connected.add(conns[name], 4)
		for _, state := range states {
			s.trackConnection(conns[name], state)
		}
	}
	accept("live view", http.StateActive)
	accept("silent")
	accept("used again", http.StateActive, http.StateIdle)
	accept("idle", http.StateActive, http.StateIdle)
	s.trackConnection(conns["used again"], http.StateIdle)
	order := []string{"idle", "used again", "silent", "live view"}
	for i, victim := range order {
		accept("after "+victim, http.StateActive)
		for j, name := range order {
			if closed := conns[name].Conn.(*closedConn).closed; closed != (j <= i) {
				t.Fatalf("it is the turn of %q, and %q is closed: %t", victim, name, closed)
			}
		}
	}
}
