//go:build slow

package sim

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/observe/health"
	"ottla/internal/transport"
)

// dnsCache is how long a name leads to the old address of a node. It outlasts the roll call, and
// ends halfway through a connection attempt of connectTimeout.
const dnsCache = 25 * time.Second

// hangOldAddresses returns a function that moves a node. For dnsCache after that, each attempt to
// connect to it hangs until the attempt is given up.
func (w *world) hangOldAddresses() (move func(*node)) {
	var moved sync.Map // host to time
	dialer := w.dialer
	w.dialer = func(from string) transport.DialFunc {
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, _ := strings.Cut(address, ":")
			if at, ok := moved.Load(host); ok && time.Since(at.(time.Time)) < dnsCache {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return dialer(from)(ctx, network, address)
		}
	}
	return func(n *node) { moved.Store(n.host(), time.Now()) }
}

// awaitReady returns when a node is ready. Until then it must not take the quorum for lost.
func (n *node) awaitReady(within time.Duration) {
	n.w.t.Helper()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		problems := n.process.Problems()
		for _, p := range problems {
			if strings.Contains(p.Means, "quorum recover") {
				n.w.t.Fatalf("after %v node %d says: %s", time.Since(began), n.id, p.Means)
			}
		}
		err := health.Ready(problems)
		if err == nil {
			return
		}
		if time.Since(began) > within {
			n.w.t.Fatalf("node %d is not ready after %v: %v", n.id, within, err)
		}
	}
}

// TestRollingUpdateOfControllers: each controller returns with a new address, and the next stops as
// soon as it is ready. The metadata can be changed right after each stop.
func TestRollingUpdateOfControllers(t *testing.T) {
	t.Parallel()
	for name, newDisks := range map[string]bool{"same disks": false, "new disks": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, 3, 1)
				move := w.hangOldAddresses()
				for _, n := range w.controllers() {
					n.settings = map[string]string{"controller.quorum.auto.join.enable": "true"}
				}
				w.startAll()
				defer w.stopAll()
				time.Sleep(5 * time.Second)
				for i, n := range append(w.controllers(), w.controllers()...) {
					began := time.Now()
					n.stop()
					w.createTopic(w.brokers()[0], "t"+string(rune('a'+i)))
					if took := time.Since(began); took > 500*time.Millisecond {
						t.Errorf("the stop of controller %d and a change of the metadata took %v", n.id, took)
					}
					if newDisks {
						n.fs, n.formatNew = emptyDisk(t), []string{"/data"}
					}
					time.Sleep(time.Second)
					move(n)
					began = time.Now()
					w.startAll()
					n.awaitReady(dnsCache + 3*time.Second)
					if took := time.Since(began); took < dnsCache {
						t.Errorf("controller %d is ready after %v, when no other can reach it", n.id, took)
					}
				}
				if log := w.log.String(); strings.Contains(log, "voting without") || strings.Contains(log, "quorum recover") {
					t.Errorf("the log:\n%s", log)
				}
			})
		})
	}
}

// TestControllerWithoutVoteIsNotReady: without auto join, a controller with a new disk waits for an
// administrator. A controller that starts alone is never ready.
func TestControllerWithoutVoteIsNotReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 0)
		time.Sleep(5 * time.Second)
		wantUnready := func(n *node) (err error) {
			t.Helper()
			for range 600 {
				if err = health.Ready(n.process.Problems()); err == nil {
					t.Fatalf("controller %d is ready", n.id)
				}
				time.Sleep(100 * time.Millisecond)
			}
			return err
		}
		n := w.nodes[2]
		n.stop()
		n.fs, n.formatNew = emptyDisk(t), []string{"/data"}
		w.startAll()
		if err := wantUnready(n); !strings.Contains(err.Error(), "`ottla quorum remove 3`, then `ottla quorum add 3`") {
			t.Errorf("it says: %v", err)
		}
		w.stopAll()
		if err := w.nodes[0].start(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := wantUnready(w.nodes[0]); !strings.Contains(err.Error(), health.NobodyLeads) {
			t.Errorf("it says: %v", err)
		}
	})
}
