package tempcluster

import (
	"net"
	"testing"
)

// Linux has about 14,000 ports for listeners, and picks them at random. So if 100 ports were free
// again, 2,000 listeners would miss them all once in a million runs.
func TestNoListenerGetsAReservedPort(t *testing.T) {
	reserved := map[string]bool{}
	for range 100 {
		p := new(port)
		defer p.release()
		if err := p.reserve(); err != nil {
			t.Fatal(err)
		}
		reserved[p.address] = true
	}
	for range 2000 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if reserved[l.Addr().String()] {
			t.Errorf("another listener has got %s", l.Addr())
		}
		l.Close()
	}
}
