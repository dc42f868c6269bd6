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
	if err := conns[0].SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(conns[0]); errors.Is(err, os.ErrDeadlineExceeded) {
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
