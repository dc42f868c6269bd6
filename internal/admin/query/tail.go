package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/rawlog"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

const (
	// retryPause is the time before a partition is tried again, and the least between two requests
	// for metadata.
	retryPause = 250 * time.Millisecond
	// refreshInterval is how often a tail looks for new partitions and recreated topics.
	refreshInterval = time.Second
)

// Latest stands for the offset at which a partition ends once its leader responds.
const Latest = -1

// TailOptions say how a tail reads.
type TailOptions struct {
	// Follow has it read on beyond the ranges, in added partitions and in recreated topics.
	Follow bool
	// Notify gets what the tail's user has to know beside the records.
	Notify func(Event)
	// MaxLag is how many offsets a partition may be behind. If it is more, the tail skips all but
	// the last hundredth of that many. With 0 it skips nothing.
	MaxLag int64
	// PollBytes is about how many bytes of a partition's records one poll reads; 0 for no limit.
	PollBytes int
}

// A Tail reads partitions in the order of their offsets, with a request to each broker at a time.
// It retries after errors; [Tail.Failures] lets its user decide when to give up. It is used by
// one goroutine.
type Tail struct {
	reader  *Reader
	options TailOptions
	topics  kadm.TopicDetails
	past    map[kadm.TopicID]bool // of deleted topics, which a broker with old metadata may name again
	cursors map[topicpartition.ByName]*cursor

	refreshed time.Time
	stale     bool  // an error suggests that the metadata has changed
	turn      int64 // counts the responses with records

	fetching  map[int32]bool // by broker
	responses chan fetched
	ctx       context.Context // of the requests, which outlive a poll
	cancel    context.CancelFunc
	requests  sync.WaitGroup
}

// A cursor is where a tail is in a partition.
type cursor struct {
	span
	replica    int32 // the follower to which the leader has sent the client, or -1
	served     int64 // the turn in which it last got records
	firstUntil int64 // see isFirst
	inFlight   bool
	outOfRange bool
	broken     bool    // its range can never be completed
	failure    Failure // zero if the last response had no error
	retryAt    time.Time
}

// A Failure says why a partition cannot be read now.
type Failure struct {
	topicpartition.ByName
	Err   error
	Since time.Time // for which the broker has refused it, or else has not responded
}

// fetched is the outcome of a request.
type fetched struct {
	broker    int32
	cursors   []*cursor
	wants     []rawlog.Want
	responses []rawlog.Response
}

// NewTail returns a tail that begins at the ranges' From, which may be [Latest]. A partition
// without a range counts as added. The caller closes it.
func (r *Reader) NewTail(ctx context.Context, topics kadm.TopicDetails, ranges Ranges, o TailOptions) *Tail {
	t := &Tail{reader: r, options: o, topics: maps.Clone(topics), past: map[kadm.TopicID]bool{}, cursors: map[topicpartition.ByName]*cursor{},
		refreshed: time.Now(), fetching: map[int32]bool{}, responses: make(chan fetched)}
	t.ctx, t.cancel = context.WithCancel(ctx)
	for _, tp := range r.query.partitionsOf(topics) {
		if rng := ranges[tp]; o.Follow {
			t.add(tp, rng.From, math.MaxInt64)
		} else if rng.From < rng.To {
			t.add(tp, rng.From, rng.To)
		}
	}
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic("") // Kafka's default
	for name, topic := range topics {
		for _, key := range r.query.Keys {
			tp := topicpartition.ByName{Topic: name, Partition: int32(partitioner.Partition(&kgo.Record{Key: []byte(key)}, max(len(topic.Partitions), 1)))}
			if c := t.cursors[tp]; c != nil {
				c.firstUntil = ranges[tp].To
			}
		}
	}
	return t
}

// isFirst reports whether the other partitions wait for this one. A key is most likely where
// Kafka's default partitioner puts it, so a search that ends with its first match seldom reads the
// others.
func (c *cursor) isFirst() bool { return c.at < c.firstUntil && !c.isLost() && c.failure.Err == nil }

func (t *Tail) add(tp topicpartition.ByName, from, to int64) {
	t.cursors[tp] = &cursor{span: span{ByName: tp, at: from, to: to, epoch: -1}, replica: -1}
}

// Close ends the requests.
func (t *Tail) Close() {
	t.cancel()
	t.requests.Wait()
}

// Done reports whether all ranges are read. A tail that follows is never done.
func (t *Tail) Done() bool { return len(t.cursors) == 0 && !t.options.Follow }

// Drop gives up a partition of a tail that does not follow.
func (t *Tail) Drop(tp topicpartition.ByName) { delete(t.cursors, tp) }

// Position returns the id of a topic, and the next offset of each of its partitions.
func (t *Tail) Position(topic string) (kadm.TopicID, map[int32]int64) {
	offsets := map[int32]int64{}
	for tp, c := range t.cursors {
		if tp.Topic == topic {
			offsets[tp.Partition] = c.at
		}
	}
	return t.topics[topic].ID, offsets
}

// Failures returns the partitions whose last request has failed, in order.
func (t *Tail) Failures() (failures []Failure) {
	for _, c := range t.cursors {
		if c.failure.Err != nil {
			failures = append(failures, c.failure)
		}
	}
	slices.SortFunc(failures, func(a, b Failure) int { return a.Compare(b.ByName) })
	return failures
}

func (t *Tail) fail(c *cursor, err error) {
	if c.failure.Err == nil || errors.As(err, new(*kerr.Error)) != errors.As(c.failure.Err, new(*kerr.Error)) {
		c.failure.Since = time.Now()
	}
	c.failure.ByName, c.failure.Err = c.ByName, err
	c.replica, c.retryAt, t.stale = -1, time.Now().Add(retryPause), true
}

// Poll visits the next matches. If the fetcher has a MaxWait, it returns after the first response
// or a short time. Otherwise it reads one response of each broker, and leaves no request in flight.
// It fails only if the tail's context has ended.
func (t *Tail) Poll(visit Visitor) error {
	if age := time.Since(t.refreshed); age >= refreshInterval || t.stale && age >= retryPause {
		t.refresh()
	}
	t.locate()
	t.request()
	var timeout <-chan time.Time
	waits := t.reader.Fetcher.MaxWait > 0
	if waits {
		timeout = time.After(retryPause)
	}
	for waits && !t.Done() || len(t.fetching) > 0 {
		select {
		case f := <-t.responses:
			if delete(t.fetching, f.broker); !t.take(f, visit) || waits {
				return t.ctx.Err()
			}
		case <-timeout:
			return nil
		case <-t.ctx.Done():
			return t.ctx.Err()
		}
	}
	return t.ctx.Err()
}

// request sends a request to each broker that has none, and has partitions to read.
func (t *Tail) request() {
	byBroker, now := map[int32][]*cursor{}, time.Now()
	all := slices.Collect(maps.Values(t.cursors))
	if slices.ContainsFunc(all, (*cursor).isFirst) {
		all = slices.DeleteFunc(all, func(c *cursor) bool { return !c.isFirst() })
	}
	for _, c := range all {
		broker := c.replica
		if broker < 0 {
			broker = t.partition(c).Leader
		}
		if !c.inFlight && !c.broken && !c.isLost() && !t.fetching[broker] && !now.Before(c.retryAt) {
			byBroker[broker] = append(byBroker[broker], c)
		}
	}
	for broker, cursors := range byBroker {
		// A response may be full before the last partition, so they take turns.
		slices.SortFunc(cursors, func(a, b *cursor) int { return cmp.Or(cmp.Compare(a.served, b.served), a.Compare(b.ByName)) })
		f := fetched{broker: broker, cursors: cursors}
		for _, c := range cursors {
			c.inFlight = true
			f.wants = append(f.wants, rawlog.Want{Topic: c.Topic, TopicID: t.topics[c.Topic].ID, Partition: c.Partition, Offset: c.at, LeaderEpoch: t.partition(c).LeaderEpoch})
		}
		t.fetching[broker] = true
		t.requests.Go(func() { t.fetch(f) })
	}
}

func (t *Tail) partition(c *cursor) kadm.PartitionDetail {
	return t.topics[c.Topic].Partitions[c.Partition]
}

// fetch sends a request, in a goroutine of its own.
func (t *Tail) fetch(f fetched) {
	began, fetcher := time.Now(), t.reader.Fetcher
	f.responses = fetcher.FetchFrom(t.ctx, f.broker, f.wants)
	isEmpty := !slices.ContainsFunc(f.responses, func(r rawlog.Response) bool {
		return len(r.RecordBatches) > 0 || r.Err != nil || r.PreferredReadReplica >= 0
	})
	if isEmpty && sleep.For(t.ctx, min(fetcher.MaxWait, retryPause)-time.Since(began)) != nil { // not every broker waits in every case
		return
	}
	select {
	case t.responses <- f:
	case <-t.ctx.Done():
	}
}

// take walks over a response. It returns false if visit did.
func (t *Tail) take(f fetched, visit Visitor) (goOn bool) {
	t.turn, goOn = t.turn+1, true
	for i, c := range f.cursors {
		if c.inFlight = false; !goOn || c.broken || t.cursors[c.ByName] != c || c.at != f.wants[i].Offset { // it has moved meanwhile
			continue
		}
		resp := &f.responses[i]
		w := walk{Reader: t.reader, span: &c.span, visit: visit, budget: cmp.Or(t.options.PollBytes, math.MaxInt)}
		err := resp.Err
		if err == nil {
			err = w.response(t.ctx, resp)
		}
		switch goOn = !w.stopped; {
		case errors.Is(err, kerr.OffsetOutOfRange):
			c.outOfRange, c.replica = true, -1
		case err != nil:
			t.fail(c, err)
		case c.at >= c.to:
			delete(t.cursors, c.ByName)
		default:
			t.advance(c, resp)
		}
	}
	return goOn
}

// advance prepares a cursor for the request after a response without an error.
func (t *Tail) advance(c *cursor, resp *rawlog.Response) {
	if c.failure = (Failure{}); len(resp.RecordBatches) > 0 {
		c.served = t.turn
	} else if resp.PreferredReadReplica < 0 {
		c.firstUntil = 0
	}
	if resp.PreferredReadReplica >= 0 && t.reader.Fetcher.Rack != "" {
		c.replica = resp.PreferredReadReplica
	}
	end := resp.HighWatermark
	if t.reader.Fetcher.ReadCommitted {
		end = resp.LastStableOffset
	}
	if most := t.options.MaxLag; most > 0 && end-c.at > most {
		t.move(c, end-most/100, Overrun)
	}
}
