package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/transport/memnet"
)

// TestRedialing: a connection is made soon after a name has become right, and a slow link, a
// refusal and a timeout take no longer than without.
func TestRedialing(t *testing.T) {
	const timeout = 10 * time.Second
	for name, test := range map[string]struct {
		stale, roundTrip time.Duration
		refuses          bool
		took             time.Duration
		err              error
	}{
		"at once":          {},
		"stale name":       {stale: 3200 * time.Millisecond, took: 3500 * time.Millisecond},
		"slow link":        {roundTrip: 1200 * time.Millisecond, took: 1200 * time.Millisecond},
		"refused":          {refuses: true, err: syscall.ECONNREFUSED},
		"stale, refused":   {stale: 700 * time.Millisecond, refuses: true, took: time.Second, err: syscall.ECONNREFUSED},
		"stale throughout": {stale: time.Minute, took: timeout, err: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := memnet.New()
				network.Delay("a", "b", test.roundTrip/2)
				if test.stale > 0 {
					publish, _ := network.Release("b")
					defer time.AfterFunc(test.stale, publish).Stop()
				}
				if !test.refuses {
					if _, err := network.Listen("b:1"); err != nil {
						t.Fatal(err)
					}
				}
				began := time.Now()
				conn, err := Redialing(func(ctx context.Context, kind, address string) (net.Conn, error) {
					ctx, cancel := context.WithTimeout(ctx, timeout)
					defer cancel()
					return network.Dialer("a")(ctx, kind, address)
				})(t.Context(), "tcp", "b:1")
				if took := time.Since(began); took != test.took || !errors.Is(err, test.err) {
					t.Errorf("%v after %v, want %v after %v", err, took, test.err, test.took)
				}
				if conn != nil {
					_ = conn.Close()
				}
				if open := network.OpenConns("a"); len(open) > 0 {
					t.Errorf("connections are left: %v", open)
				}
			})
		})
	}
}

// TestRestarted: a call that waits for a connection to the old address succeeds at once, and one
// that waits for a response of the old process fails at once.
func TestRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
			return r.Body.ResponseKind(), nil
		}, nil)
		nodes := NewNodes(ClientOptions{ClientID: "ottla-1", Dial: f.net.Dialer("a")})
		defer nodes.Close()
		call := func(purpose string) <-chan error {
			done := make(chan error, 1)
			go func() {
				_, err := nodes.Call(t.Context(), "b:9092", purpose, versioned(kmsg.NewPtrMetadataRequest(), 12))
				done <- err
			}()
			synctest.Wait()
			return done
		}
		if err := <-call("connected"); err != nil {
			t.Fatal(err)
		}
		f.net.Cut("a", "b")
		publish, reset := f.net.Release("b")
		defer reset()
		f.net.Heal("a", "b")
		connected, connecting := call("connected"), call("connecting")
		publish()
		nodes.Restarted("c:9092")
		if synctest.Wait(); len(connected)+len(connecting) > 0 {
			t.Fatal("a call has ended before the restart was known")
		}
		nodes.Restarted("b:9092")
		if err := <-connected; !errors.Is(err, errRestarted) {
			t.Errorf("the call to the old process: %v", err)
		}
		if err := errors.Join(<-connecting, <-call("connected")); err != nil {
			t.Errorf("the calls to the new process: %v", err)
		}
	})
}

// TestCloseDuringHandshake: the caller would wait for longer, and the connection still ends.
func TestCloseDuringHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
			return r.Body.ResponseKind(), nil
		}, nil)
		nodes := NewNodes(ClientOptions{Dial: f.net.Dialer("a"), Check: func(ctx context.Context, _ *Client, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}})
		failed := make(chan error, 1)
		go func() {
			_, err := nodes.Connect(t.Context(), "b:9092", "relay")
			failed <- err
		}()
		if synctest.Wait(); f.net.OpenConns("a")["b"] != 1 {
			t.Fatal("no handshake has begun")
		}
		nodes.Close()
		if open := f.net.OpenConns("a"); len(open) > 0 {
			t.Fatalf("connections are left: %v", open)
		}
		if <-failed == nil {
			t.Error("the caller has got a connection")
		}
	})
}
