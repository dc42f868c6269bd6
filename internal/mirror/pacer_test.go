package mirror

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/handshake"
)

func TestPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacer(func(context.Context, string, string) (net.Conn, error) { return nil, nil })
		expect := func(address string, dials int, want time.Duration) {
			t.Helper()
			began := time.Now()
			for range dials {
				if _, err := p.dial(t.Context(), "tcp", address); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); took != want {
				t.Errorf("%d connections to %s took %v, want %v", dials, address, took, want)
			}
		}
		expect("a:1", 14, time.Second)
		p.OnBrokerConnect(kgo.BrokerMetadata{}, 0, nil, &handshake.ThrottledError{Address: "a:1"})
		expect("b:1", 4, 0)
		expect("a:1", 3, 3*time.Second)
		time.Sleep(throttledFor)
		expect("a:1", 4, 0)
	})
}
