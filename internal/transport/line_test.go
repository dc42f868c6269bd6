package transport

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	client "github.com/twmb/franz-go/pkg/sasl"
	byPassword "github.com/twmb/franz-go/pkg/sasl/plain"
)

const lineTimeout = 30 * time.Second

// line returns a Line to the fixture's server, and the number of its connections so far.
func (f *fixture) line(ctx context.Context) (*Line, *int) {
	dials := new(int)
	nodes := NewNodes(ClientOptions{ClientID: "ottla-1", Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		*dials++
		return f.net.Dialer("a")(ctx, network, address)
	}})
	f.t.Cleanup(nodes.Close)
	return nodes.NewLine(ctx, "fetcher", lineTimeout), dials
}

// lineFetch returns a Fetch for which serveLine responds with so many bytes. At 0 it waits.
func lineFetch(bytes int32) kmsg.Request {
	req := versioned(kmsg.NewPtrFetchRequest(), 12)
	req.MaxBytes = bytes
	return req
}

func serveLine(_ context.Context, r *Request) (Response, Pending) {
	req, ok := r.Body.(*kmsg.FetchRequest)
	if !ok {
		return r.Body.ResponseKind(), nil
	}
	if r.Conn.MarkNode(); req.MaxBytes == 0 {
		return nil, waitingFetch(time.Now().Add(time.Hour))
	}
	resp := kmsg.NewPtrFetchResponse()
	resp.UnknownTags.Set(99, bytes.Repeat([]byte{byte(req.MaxBytes)}, int(req.MaxBytes)))
	return resp, nil
}

// A waitingFetch is a Pending with a deadline.
type waitingFetch time.Time

func (w waitingFetch) Poll(now time.Time) (Response, bool) {
	return kmsg.NewPtrFetchResponse(), !now.Before(w.Deadline())
}
func (w waitingFetch) Deadline() time.Time { return time.Time(w) }
func (waitingFetch) Bytes() int64          { return 0 }
func (waitingFetch) Cancel()               {}

func wantBytes(t *testing.T, l *Line, n int32) {
	t.Helper()
	resp, err := l.Call("b:9092", lineFetch(n))
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	resp.(*kmsg.FetchResponse).UnknownTags.Each(func(_ uint32, value []byte) { got = value })
	if !bytes.Equal(got, bytes.Repeat([]byte{byte(n)}, int(n))) {
		t.Fatalf("a response has %d bytes, and not the %d that were sent", len(got), n)
	}
}

func TestLineReadsResponsesOfAnySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dials := start(t, serveLine, nil).line(t.Context())
		for _, n := range []int32{1, lineReadAhead - 30, lineReadAhead + 1, 2, 1<<maxBufferShift + 3, 4} {
			wantBytes(t, l, n)
			time.Sleep(lineIdleTime - 1) // for longer than the timeout in all
		}
		if *dials != 1 {
			t.Errorf("%d connections, want 1", *dials)
		}
		time.Sleep(time.Hour) // the server closes the connection
		wantBytes(t, l, 5)
	})
}

func TestLineInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dials := start(t, serveLine, nil).line(t.Context())
		l.Interrupt() // no call waits
		for range 3 {
			began := time.Now()
			time.AfterFunc(time.Second, l.Interrupt)
			time.AfterFunc(time.Second, l.Interrupt)
			if _, err := l.Call("b:9092", lineFetch(0)); err != nil || time.Since(began) != time.Second {
				t.Fatalf("the interrupted fetch has taken %v: %v", time.Since(began), err)
			}
			synctest.Wait()
			wantBytes(t, l, 7)
		}
		if *dials != 1 {
			t.Errorf("%d connections, want 1", *dials)
		}
	})
}

func TestLineFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		l, _ := start(t, serveLine, nil).line(ctx)
		fails := func(want error, after time.Duration) {
			t.Helper()
			began := time.Now()
			_, err := l.Call("b:9092", lineFetch(0))
			if !errors.Is(err, want) || !errors.As(err, new(*ConnectionError)) || time.Since(began) != after {
				t.Fatalf("%v after %v, want %v after %v", err, time.Since(began), want, after)
			}
		}
		fails(os.ErrDeadlineExceeded, lineTimeout)
		wantBytes(t, l, 1)
		time.AfterFunc(time.Second, func() { l.nodes.Restarted("b:9092") })
		fails(errRestarted, time.Second)
		wantBytes(t, l, 2)
		time.AfterFunc(time.Second, cancel)
		fails(context.Canceled, time.Second)
	})
}

func TestLineAuthenticatesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, seen := startWithLogins(t, 10*time.Second)
		nodes := NewNodes(ClientOptions{Dial: f.net.Dialer("a"), ClientID: "ottla-1", Login: func() (client.Mechanism, error) {
			return byPassword.Auth{User: "node", Pass: "node"}.AsMechanism(), nil
		}})
		defer nodes.Close()
		l := nodes.NewLine(t.Context(), "fetcher", lineTimeout)
		for range 60 {
			if _, err := l.Call("b:9094", versioned(kmsg.NewPtrMetadataRequest(), 12)); err != nil {
				t.Fatal(err)
			}
			if who := <-seen; who.Name != "node" {
				t.Fatalf("it is %s", who)
			}
			time.Sleep(time.Second)
		}
	})
}

// Two brokers may be registered at one address.
func TestLinesShareNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dials := start(t, serveLine, nil).line(t.Context())
		wantBytes(t, l, 1)
		wantBytes(t, l.nodes.NewLine(t.Context(), l.purpose, lineTimeout), 2)
		if *dials != 2 {
			t.Errorf("%d connections, want 2", *dials)
		}
	})
}
