package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/replica/fetcher"
)

// A lane is the [fetcher.Source] of one connection to a broker of the source. It fetches as a
// consumer does, with the isolation level read_uncommitted.
type lane struct {
	connection *connection
	key        laneKey
	client     *kgo.Client
	fetcher    *fetcher.Fetcher
	cancel     context.CancelFunc
	// Only the link's goroutine uses these.
	copiers int
	phase   lanePhase

	// The laneSet decides by these.
	connected atomic.Bool  // see connect
	carried   atomic.Int64 // bytes that were received since it last looked
	refused   atomic.Bool  // a request has failed, and not because the link is slow
	full      atomic.Bool  // the last response was, and the throttle had room for more
	copiedAt  atomic.Int64 // when a response last had records and the throttle room, ns since 1970

	// generation rises with each failed request, after which the copiers compare their logs again.
	generation atomic.Int64
	responded  atomic.Pointer[time.Time] // when the last response came
	failure    atomic.Pointer[failure]   // nil after a response

	// Only the fetcher's goroutine uses the rest.
	group    replica.AppendGroup
	confirm  func() error // passes a barrier, at most once for the response that is being handled
	received int          // bytes of the response that is being handled
	limit    int          // of that response's bytes
	ceiling  int32        // of a response's bytes, which a slow link lowers
	// The log ends that the latest unreplicated bytes have brought, and those of the window before.
	unreplicated     int
	window, previous map[*copier]int64
	gaps             tailGaps
	wokeAt           time.Time // when noteLoad last woke the link
}

const (
	fetchWait  = 500 * time.Millisecond
	maxBackoff = time.Second
	// One fetch is in flight on a connection. So a response is to have what a fast connection
	// carries in a round trip, within these limits.
	connectionRate                     = 160 << 20 // bytes a second
	minResponseBytes, maxResponseBytes = 1 << 20, 16 << 20
	// allResponsesBytes is shared by the lanes of a mirror, down to minResponseBytes for each.
	allResponsesBytes = 128 << 20
	// sharedResponseBytes is the limit on a shared lane. It is small, so that lag shows in a few
	// round trips, and little is fetched twice when partitions move to other lanes.
	sharedResponseBytes = 256 << 10
	// smallestResponse is the limit under a throttle, or on a link that takes longer than
	// slowResponse for more.
	smallestResponse, slowResponse = 16 << 10, 5 * time.Second
	// A lane is at most two windows ahead of the followers and the disks, as a producer with
	// acks=all would be. It waits for them no longer than replicationWait at a time.
	windowBytes, replicationWait = 2 << 20, time.Second
)

// startLane starts a lane, which runs until it is cancelled or its connection is.
func startLane(c *connection, key laneKey, phase lanePhase) (*lane, error) {
	client, err := c.source.newClient(kgo.SeedBrokers(key.address))
	if err != nil {
		return nil, err
	}
	l := &lane{connection: c, key: key, phase: phase, client: client, ceiling: maxResponseBytes, window: map[*copier]int64{}, previous: map[*copier]int64{}}
	l.generation.Store(1)
	l.fetcher = fetcher.New(fetcher.Options{Source: l, MaxBackoff: maxBackoff, RestartOnAdd: true})
	ctx, cancel := context.WithCancel(c.ctx)
	l.cancel = cancel
	c.link.service.tasks.Go(func() {
		defer client.Close()
		if phase == laneConnecting {
			l.connect(ctx)
		}
		l.fetcher.Run(ctx)
	})
	return l, nil
}

// connect opens the lane's connection by a fetch without partitions or a session, and tells the
// link the outcome.
func (l *lane) connect(ctx context.Context) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, -1
	_, err := fetch(ctx, l.client.SeedBrokers()[0], req, l.key.byID)
	if err != nil {
		l.connection.link.logger.Debug("a mirror cannot add a connection to its source", "address", l.key.address, "error", err.Error())
	}
	l.refused.Store(err != nil)
	l.connected.Store(err == nil)
	l.connection.link.wake()
}

func (l *lane) add(c *copier) {
	l.copiers++
	l.fetcher.Add(c.key, c.p.topic, c)
}

func (l *lane) remove(c *copier) {
	l.copiers--
	l.fetcher.Remove(c.key, c)
}

// NewRequest implements [fetcher.Source].
func (l *lane) NewRequest() (*kmsg.FetchRequest, int32) {
	c := l.connection
	size := min(int64(c.source.roundTrip().Seconds()*connectionRate), allResponsesBytes/max(c.lanes.planned.Load(), 1))
	size = min(max(size, minResponseBytes), int64(l.ceiling), max(c.rate.Load()/int64(c.fetchers()), smallestResponse))
	if l.key.number == sharedLane {
		size = min(size, sharedResponseBytes)
	}
	l.limit = int(size)
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes = -1, int32(fetchWait.Milliseconds()), 1, int32(size)
	protocol.AskCompaction(req)
	return req, maxResponseBytes // a session keeps this one
}

// Fetch implements [fetcher.Source].
func (l *lane) Fetch(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	began := time.Now()
	resp, err := fetch(ctx, l.client.SeedBrokers()[0], req, l.key.byID)
	now := time.Now()
	switch took := now.Sub(began); {
	case took > slowResponse:
		l.ceiling = max(req.MaxBytes/2, smallestResponse)
	case took < slowResponse/4:
		l.ceiling = min(2*l.ceiling, maxResponseBytes)
	}
	if err != nil {
		l.refused.Store(now.Sub(began) <= slowResponse) // else a new lane would lack the lower ceiling
		return nil, err
	}
	if resp.ErrorCode != 0 { // a lost session may be the only sign that the broker has restarted
		l.generation.Add(1)
	}
	if resp.ErrorCode != 0 || resp.ThrottleMillis > 0 { // it may be empty for that reason
		l.gaps.doubt()
	}
	l.confirm = sync.OnceValue(func() error { return l.connection.o.Barrier(ctx) })
	l.responded.Store(&now)
	l.failure.Store(nil)
	return resp, nil
}

// fetch sends a request to a broker of the source. Without byID it names the topics.
func fetch(ctx context.Context, broker *kgo.Broker, req *kmsg.FetchRequest, byID bool) (*kmsg.FetchResponse, error) {
	var sent kmsg.Request = req
	if !byID {
		sent = fetchByName{req}
	}
	resp, err := broker.Request(ctx, sent)
	switch {
	case err != nil:
		return nil, err
	case resp.GetVersion() < oldestFetchVersion:
		return nil, errTooOld
	}
	return resp.(*kmsg.FetchResponse), nil
}

// A fetchByName is a request in a version without topic ids.
type fetchByName struct{ *kmsg.FetchRequest }

// MaxVersion implements [kmsg.Request].
func (fetchByName) MaxVersion() int16 { return 12 }

// oldestFetchVersion is that of Kafka 2.1, the first with leader epochs and zstd.
const oldestFetchVersion = 10

var errTooOld = errors.New("the source runs a release of Kafka before 2.1")

// Failed implements [fetcher.Source].
func (l *lane) Failed(err error) {
	l.generation.Add(1)
	l.gaps.doubt()
	var f failure
	if last := l.failure.Load(); last != nil {
		f = *last
	}
	f, log := f.next(fmt.Errorf("fetch from the source's broker %s: %w", l.key.address, err))
	l.failure.Store(&f)
	if log {
		l.connection.link.logger.Warn("a mirror cannot fetch from a broker of its source", "address", l.key.address, "error", err.Error())
	}
	l.connection.watcher.lookSoon()
	if l.key.number != sharedLane {
		l.connection.link.wake() // which may retire the lane
	}
}

// holdsBack reports whether a partition that has been behind since a time would gain by another
// lane. One whose log ends in a gap would too: only a lane without records can prove that.
func (l *lane) holdsBack(since time.Time) bool {
	return l.failure.Load() == nil && (l.full.Load() || l.copiedAt.Load() > since.Add(starvedAfter).UnixNano())
}

// noteLoad takes in the size of the response that was handled.
func (l *lane) noteLoad() {
	now := time.Now()
	l.carried.Add(int64(l.received))
	hasRoom := l.connection.throttle.Delay(now) == 0
	if hasRoom && l.received > 0 {
		l.copiedAt.Store(now.UnixNano())
	}
	full := hasRoom && l.received >= l.limit/2 // a source may send only whole batches
	if l.full.Store(full); full && l.key.number == sharedLane && now.Sub(l.wokeAt) >= dialInterval {
		l.wokeAt = now
		l.connection.link.wake()
	}
}

// append appends batches of the response that is being handled, with a barrier if they need one.
func (l *lane) append(leader replica.MirrorLeader, b replica.SourceBatches) error {
	err := leader.Append(b, &l.group)
	if !errors.Is(err, replica.ErrUnconfirmed) {
		return err
	}
	if cause := l.confirm(); cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	b.Confirmed = true
	return leader.Append(b, &l.group)
}

// appended notes that a copier's log now ends at an offset.
func (l *lane) appended(c *copier, end int64, bytes int) {
	l.window[c] = end
	l.unreplicated += bytes
	l.connection.link.bytes.Add(int64(bytes))
}

// Handled implements [fetcher.Source]. It waits for the followers, and for the throttle.
func (l *lane) Handled(ctx context.Context, _ <-chan struct{}, revise func(topicpartition.ByID, fetcher.Next)) {
	if l.received > 0 {
		l.gaps.doubt()
	} else {
		l.gaps.noteEmpty(ctx, revise)
	}
	l.group.Release()
	l.noteLoad()
	if l.unreplicated >= windowBytes {
		l.awaitReplication(ctx)
		clear(l.previous)
		l.unreplicated, l.window, l.previous = 0, l.previous, l.window
	}
	if l.received > 0 {
		_ = l.connection.throttle.Wait(ctx, l.received) // the fetcher ends with ctx
	}
	l.received = 0
}

// awaitReplication waits until the previous window is what acks=all promises.
func (l *lane) awaitReplication(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, replicationWait)
	defer cancel()
	for c, end := range l.previous {
		var w replica.Waiter
		done := make(chan struct{})
		if c.leader.Await(&w, c.leader.Epoch, end, func() { close(done) }) {
			continue
		}
		select {
		case <-done:
		case <-ctx.Done():
			w.Cancel()
			return
		}
	}
}
