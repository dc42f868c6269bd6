//go:build linux

package main

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A schedule sends requests over many connections, each when it is due, and reads the answers. The
// latency of a request counts from when it was due, so that a stall counts against all that it
// delays. One thread sends, however many connections there are: with thousands of them it is still
// the broker that is measured.
type schedule struct {
	lanes    []*lane
	answered func(r request, took time.Duration) // gets each answer without an error, one at a time
	inFlight atomic.Int64

	mu     sync.Mutex
	late   *hdrhistogram.Histogram // how late requests were sent, µs
	errors int64                   // answers with one
	first  error                   // the first of these
}

// A lane is a connection on which the schedule sends, and a goroutine of its own reads the answers.
type lane struct {
	*conn
	mu      sync.Mutex
	pending []sent
}

// A request knows how it is sent and how its answer is read.
type request interface {
	// sendTo writes the request, which was due then.
	sendTo(c *conn, due time.Time) error
	// answer reads what follows conn.next, and returns the first error code in it.
	answer(c *conn) (code int16, err error)
}

// sent is a request that awaits its answer.
type sent struct {
	request
	due time.Time
}

// A plan returns the next request at each call: when it is due, counted from the start, on which
// lane, and how it is made at that time. The requests come in the order of when they are due.
type plan func() (due time.Duration, lane int, make func() request)

func newSchedule(conns []*conn, answered func(request, time.Duration)) *schedule {
	s := &schedule{answered: answered, late: newHistogram()}
	for _, c := range conns {
		s.lanes = append(s.lanes, &lane{conn: c})
	}
	return s
}

// maxDrain is how long answers are waited for when the time is over.
const maxDrain = time.Minute

// run sends what the plan says for a while, and returns when all is answered.
func (s *schedule) run(ctx context.Context, d time.Duration, next plan) error {
	if d <= 0 {
		return nil
	}
	running := newRun(ctx)
	stop := make(chan struct{})
	for _, l := range s.lanes {
		running.start(func(context.Context) error { return s.receive(l, stop) })
	}
	running.start(func(ctx context.Context) error {
		defer func() {
			close(stop)
			for _, l := range s.lanes {
				l.SetReadDeadline(time.Now()) // ends the readers
			}
		}()
		if err := s.sendAll(ctx, d, next); err != nil {
			return err
		}
		for deadline := time.Now().Add(maxDrain); s.inFlight.Load() > 0; {
			if time.Now().After(deadline) {
				return fmt.Errorf("%d requests were not answered in %v", s.inFlight.Load(), maxDrain)
			}
			if err := sleep(ctx, time.Millisecond); err != nil {
				return err
			}
		}
		return nil
	})
	if err := running.wait(); err != nil {
		return err
	}
	for _, l := range s.lanes {
		l.SetReadDeadline(time.Time{})
	}
	return nil
}

// sendAll sends what is due, when it is due.
func (s *schedule) sendAll(ctx context.Context, d time.Duration, next plan) error {
	// The thread sleeps, as timers of the runtime may be a millisecond late; another runs the rest.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 1))
	start := time.Now()
	for ctx.Err() == nil {
		due, lane, request := next()
		if due >= d {
			return nil
		}
		at := start.Add(due)
		sleepUntil(at)
		if err := s.send(s.lanes[lane], request(), at); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sleepUntil sleeps until t, to some 50 µs.
func sleepUntil(t time.Time) {
	for d := time.Until(t); d > 0; d = time.Until(t) {
		ts := syscall.NsecToTimespec(int64(d))
		_ = syscall.Nanosleep(&ts, nil) // if a signal ends it, the loop sleeps on
	}
}

func (s *schedule) send(l *lane, r request, due time.Time) error {
	l.mu.Lock()
	l.pending = append(l.pending, sent{r, due})
	l.mu.Unlock()
	s.inFlight.Add(1)
	late := time.Since(due)
	s.mu.Lock()
	observe(s.late, late)
	s.mu.Unlock()
	return r.sendTo(l.conn, due)
}

// receive reads a connection's answers until stop is closed.
func (s *schedule) receive(l *lane, stop <-chan struct{}) error {
	for {
		if err := l.next(); err != nil {
			if left(stop) {
				return nil
			}
			return err
		}
		now := time.Now()
		l.mu.Lock()
		r := l.pending[0]
		l.pending = l.pending[1:]
		l.mu.Unlock()
		code, err := r.answer(l.conn)
		if err != nil {
			return err
		}
		s.mu.Lock()
		if code == 0 {
			s.answered(r.request, now.Sub(r.due))
		} else if s.errors++; s.first == nil {
			s.first = kerr.ErrorForCode(code)
		}
		s.mu.Unlock()
		s.inFlight.Add(-1)
	}
}

// message is a request of a group's member.
type message struct{ kmsg.Request }

func (m message) sendTo(c *conn, _ time.Time) error { return c.send(m.Request) }

func (m message) answer(c *conn) (int16, error) {
	resp, err := c.receive(m.Request)
	if err != nil {
		return 0, err
	}
	switch resp := resp.(type) {
	case *kmsg.HeartbeatResponse:
		return resp.ErrorCode, nil
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return resp.ErrorCode, nil
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return p.ErrorCode, nil
				}
			}
		}
		return 0, nil
	}
	return 0, fmt.Errorf("a schedule has no use for answers to %s", kmsg.NameForKey(m.Key()))
}
