package ingest

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol/relay"
)

// relays are the connections to other leaders. Each carries one request at a time: responses come
// in order, and a quota mutes the whole connection, so a shared one would let one partition or user
// hold up the others.
type relays struct {
	mu sync.Mutex
	// free has for each leader when its connections may be used again.
	free map[int32][]time.Time
}

// relay sends a request to another leader, notes the outcomes, and returns the throttle time.
func (q *request) relay(leader int32, req *kmsg.ProduceRequest, queues []*queue) (throttle time.Duration, err error) {
	// The call outlasts a client that leaves. Otherwise each would leave a busy connection behind.
	deadline, _ := q.ctx.Deadline()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(q.ctx), min(time.Until(deadline), attemptTimeout+time.Second))
	defer cancel()
	relay.Set(req, auth.From(ctx))
	i := q.relays.take(leader)
	resp, err := q.o.CallBroker(ctx, leader, "http-"+strconv.Itoa(i), req)
	switch {
	case err == nil:
		throttle = noteOutcomes(queues, resp)
		q.relays.put(leader, i, throttle)
	case ctx.Err() != nil: // the leader may still owe the response
		q.relays.put(leader, i, attemptTimeout)
	default:
		q.relays.put(leader, i, 0)
	}
	return throttle, err
}

// take returns the number of a connection that is free.
func (r *relays) take(leader int32) int {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.free == nil {
		r.free = map[int32][]time.Time{}
	}
	i := slices.IndexFunc(r.free[leader], func(t time.Time) bool { return !t.After(now) })
	if i < 0 {
		i, r.free[leader] = len(r.free[leader]), append(r.free[leader], now)
	}
	r.free[leader][i] = now.Add(2 * Timeout) // until put
	return i
}

// put frees a connection once the leader is no longer busy with it.
func (r *relays) put(leader int32, i int, busy time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.free[leader][i] = time.Now().Add(busy)
}
