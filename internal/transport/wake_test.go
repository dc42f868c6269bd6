package transport

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/test/testenv"
)

// A brought answer is what a Fetch waits for until a Produce on another connection brings it.
type brought struct {
	mu      sync.Mutex
	waiting *later // the Fetch
	fetches int32
	size    int // of each answer, to Produce as well
	by      chan string
}

func (b *brought) Handle(_ context.Context, r *Request) (Response, Pending) {
	b.mu.Lock()
	defer b.mu.Unlock()
	id := r.Header.CorrelationID
	if r.Header.Key == 1 {
		b.waiting = &later{request: r, wake: r.Wake}
		b.fetches++
		return nil, b.waiting
	}
	if f := b.waiting; f != nil {
		f.mu.Lock()
		f.response = &memoryAnswer{id: f.request.Header.CorrelationID, size: b.size, by: b.by}
		f.mu.Unlock()
		f.wake()
		b.waiting = nil
	}
	switch {
	case r.Body.(*kmsg.ProduceRequest).Acks == 0:
		return nil, nil
	case b.size > 0:
		return &memoryAnswer{id: id, size: b.size}, nil
	}
	return r.Body.ResponseKind(), nil
}

// A memoryAnswer is a FrameWriter whose frame is in memory. It tells which goroutine wrote it.
type memoryAnswer struct {
	id   int32
	size int
	by   chan string
}

func (*memoryAnswer) Key() int16 { return 1 }
func (*memoryAnswer) Abandon()   {}
func (a *memoryAnswer) WriteFrame(w *FrameConn) error {
	if a.by != nil {
		a.by <- goroutine()
	}
	_, err := w.Write(frameOf(append(protocol.AppendResponseHeader(nil, 1, false, a.id), bytes.Repeat([]byte{byte(a.id)}, a.size)...)))
	return err
}

// A slowAnswer takes a second to be worked out.
type slowAnswer struct{ kmsg.Response }

func (a slowAnswer) Poll(time.Time) (Response, bool) {
	time.Sleep(time.Second)
	return a.Response, true
}
func (slowAnswer) Deadline() time.Time { return time.Time{} }
func (slowAnswer) Bytes() int64        { return 0 }
func (slowAnswer) Cancel()             {}

// goroutine names the goroutine that calls it.
func goroutine() string {
	b := make([]byte, 64)
	name, _, _ := bytes.Cut(b[:runtime.Stack(b, false)], []byte(" ["))
	return string(name)
}

func dialTCP(t *testing.T, addr string, receiveBuffer int) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if receiveBuffer > 0 {
		if err := c.(*net.TCPConn).SetReadBuffer(receiveBuffer); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// waitFor has the handler take a Fetch before the Produce that is to answer it is sent.
func (b *brought) waitFor(t *testing.T, c net.Conn, id int32) {
	t.Helper()
	send(t, c, fetchRequest(id))
	for {
		b.mu.Lock()
		there := b.waiting != nil
		b.mu.Unlock()
		if there {
			return
		}
		runtime.Gosched()
	}
}

// TestWake has one connection bring what another waits for. Each writes its own answers, and
// neither waits for the other's client.
func TestWake(t *testing.T) {
	testenv.Slow(t)
	t.Run("a Produce wakes a Fetch on another connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := &brought{by: make(chan string, 1)}
			var reader string
			f := start(t, func(ctx context.Context, r *Request) (Response, Pending) {
				if r.Header.Key == 0 {
					reader = goroutine()
				}
				return b.Handle(ctx, r)
			}, nil)
			consumer, producer := f.dial(), f.dial()
			for id, acks := range []int16{-1, 0} {
				b.waitFor(t, consumer, int32(id))
				send(t, producer, produceRequest(int32(id), acks))
				if acks != 0 {
					wantID(t, producer, int32(id))
				}
				wantID(t, consumer, int32(id))
				if <-b.by == reader {
					t.Error("the producer's reader wrote the answer to the consumer")
				}
			}
		})
	})

	t.Run("a producer does not wait while another's answer is worked out", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			waiting := make(chan func(), 1)
			f := start(t, func(_ context.Context, r *Request) (Response, Pending) {
				if r.Header.Key == 1 {
					waiting <- r.Wake
					return nil, slowAnswer{r.Body.ResponseKind()}
				}
				if r.Body.(*kmsg.ProduceRequest).Acks == 0 {
					(<-waiting)()
					return nil, nil
				}
				return r.Body.ResponseKind(), nil
			}, nil)
			consumer, producer := f.dial(), f.dial()
			send(t, consumer, fetchRequest(9))
			synctest.Wait()
			begin := time.Now()
			send(t, producer, produceRequest(1, 0))
			synctest.Wait()
			send(t, producer, produceRequest(2, -1))
			wantID(t, producer, 2)
			if took := time.Since(begin); took > 0 {
				t.Errorf("the producer waited for %s", took)
			}
			wantID(t, consumer, 9)
		})
	})

	// Answers that are more than both sockets' buffers take.
	const size, buffer = 60_000, 4096
	narrow := func(o *Options) { o.SendBufferBytes = buffer }
	check := func(t *testing.T, c net.Conn, id int32) {
		t.Helper()
		got, rest := receive(t, c)
		if got != id || !bytes.Equal(rest, bytes.Repeat([]byte{byte(id)}, size)) {
			t.Errorf("answer %d of %d bytes, want %d of %d, or the wrong bytes", got, len(rest), id, size)
		}
	}
	t.Run("a consumer that reads nothing holds up nobody", func(t *testing.T) {
		b := &brought{size: size}
		addr := startTCP(t, b.Handle, narrow)
		consumer, producer := dialTCP(t, addr, buffer), dialTCP(t, addr, 0)
		b.waitFor(t, consumer, 1)
		for id := range int32(3) {
			send(t, producer, produceRequest(id, -1))
			check(t, producer, id)
		}
		check(t, consumer, 1)
		b.waitFor(t, consumer, 2)
		send(t, producer, produceRequest(3, -1))
		check(t, consumer, 2)
	})
	t.Run("a producer that reads nothing does not keep the news", func(t *testing.T) {
		b := &brought{size: size}
		addr := startTCP(t, b.Handle, narrow)
		consumer, producer := dialTCP(t, addr, 0), dialTCP(t, addr, buffer)
		b.waitFor(t, consumer, 1)
		send(t, producer, produceRequest(7, -1))
		check(t, consumer, 1)
		check(t, producer, 7)
	})
}
