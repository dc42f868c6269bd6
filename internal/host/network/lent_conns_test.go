package network

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
)

// An unhashableConn is a connection that cannot be the key of a map, as a user's Dial may return.
type unhashableConn struct {
	net.Conn
	_ func()
}

func TestLentConnsOfAnyType(t *testing.T) {
	var lent lentConns
	dial := lent.track(func(context.Context, string, string) (net.Conn, error) {
		conn, _ := net.Pipe()
		return unhashableConn{Conn: conn}, nil
	})
	returned, err := dial(t.Context(), "tcp", "a:1")
	kept, keptErr := dial(t.Context(), "tcp", "a:1")
	if err := errors.Join(err, keptErr); err != nil {
		t.Fatal(err)
	}
	if err := returned.Close(); err != nil || len(lent.open) != 1 {
		t.Errorf("after a Close, %d connections are open, %v; want 1", len(lent.open), err)
	}
	lent.close()
	if _, err := kept.Read(nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a read after the node has stopped: %v", err)
	}
}
