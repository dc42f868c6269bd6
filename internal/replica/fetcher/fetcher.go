// Package fetcher has the fetch loop. A [Fetcher] fetches many partitions from one broker, in one
// fetch session (KIP-227), and hands each partition's part of a response to its [Sink].
//
// Followers use it to copy their leaders, and mirrors to copy another cluster. It knows neither
// logs nor epochs: the [Source] says how to reach the broker, and the sinks decide what a response
// means. Source: Kafka's AbstractFetcherThread.
package fetcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// A Source is the broker that a fetcher reads from. Only the goroutine of [Fetcher.Run] calls it.
type Source interface {
	// NewRequest returns a request without partitions, and the most bytes of one partition in the
	// response. A change of the request's ReplicaState begins a new session.
	NewRequest() (req *kmsg.FetchRequest, partitionBytes int32)
	// Fetch sends a request and returns its response.
	Fetch(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error)
	// Handled is called when the sinks have handled a response, and may delay the next fetch. news
	// receives when that has something to tell. revise replaces what a sink has returned.
	Handled(ctx context.Context, news <-chan struct{}, revise func(topicpartition.ByID, Next))
	// Failed is called when a request has failed as a whole. It is sent again after a backoff.
	Failed(err error)
}

// A Sink takes the records of one partition. Only the goroutine of [Fetcher.Run] calls it.
type Sink interface {
	// Position returns what the next fetch says of the partition. ok is false if the sink no longer
	// fetches.
	Position() (p Position, ok bool)
	// Handle takes the partition's part of a response. told is the position that was sent. syncTo
	// is the offset up to which a leader asks its follower to sync, or 0.
	Handle(ctx context.Context, told Position, rp *kmsg.FetchResponseTopicPartition, syncTo int64) Next
}

// A SteadySink is the Sink of a fetcher with [Options.Steady].
type SteadySink interface {
	// HandleSteady is Handle for a steady partition. It need not report whether it has appended the
	// records: the next fetch acknowledges them only if Position says so.
	HandleSteady(ctx context.Context, told Position, sp *protocol.SteadyPartition) Next
}

// A Position is what a fetch says of a partition.
type Position struct {
	Offset      int64
	LeaderEpoch int32 // of the broker that is asked; -1 if it is not known
	LastEpoch   int32 // of the batch before Offset; -1 asks for no comparison of the logs
	LogStart    int64 // of a follower; else -1
	Synced      int64 // of a follower: all records below it are on the disk
}

// Next says when a partition is fetched again. The zero value is at once.
type Next struct {
	// Stop removes the partition from the fetcher.
	Stop bool
	// Retry leaves it out for a backoff, which doubles with each Retry in a row.
	Retry bool
	// Hold leaves it out for as long as Hold returns a positive duration. It is called again after
	// that duration.
	Hold func(now time.Time) time.Duration
}

// FirstBackoff is the shortest wait after an error: a new leader may not know yet that it leads.
const FirstBackoff = 10 * time.Millisecond

// Options configure a [Fetcher].
type Options struct {
	Source     Source
	MaxBackoff time.Duration // the longest wait after an error
	// Interrupt sends a request behind the fetch that is waiting, which an ottla broker then
	// responds to at once. Without it, news waits for up to the request's MaxWaitMillis.
	Interrupt func()
	// Steady, if set, reports whether the broker may send steady partitions. All sinks must then
	// implement [SteadySink].
	Steady func() bool
	// RestartOnAdd begins a new session when a partition is added. Its sink then gets a response,
	// also if the broker has told an earlier sink the same.
	RestartOnAdd bool
	// Start runs a function in a goroutine that the fetcher's owner waits for. Interrupt needs it.
	Start func(func(ctx context.Context))
}

// A Fetcher fetches partitions from one broker. One goroutine calls Run. The other methods are safe
// for concurrent use, and do not block.
type Fetcher struct {
	o    Options
	news chan struct{} // one slot: something changed
	mu   struct {
		sync.Mutex
		changes      []change
		fetching     bool          // a fetch is under way
		answered     chan struct{} // closed at the end of that fetch; nil unless interrupt waits for it
		interrupting bool          // a goroutine runs interrupt
		unanswered   time.Time     // see WaitingSince
	}
	// Of the goroutine that runs.
	session session
	spare   []change                 // the memory for the next changes
	steady  protocol.SteadyPartition // the one being handled
	// partitions is how many partitions it has, and waiting how many of them are left out.
	partitions, waiting atomic.Int32
}

// A change is a call of Add, Remove or Touch.
type change struct {
	key         topicpartition.ByID
	topic       string
	sink        Sink
	add, remove bool
}

// New returns a fetcher without partitions.
func New(o Options) *Fetcher {
	return &Fetcher{o: o, news: make(chan struct{}, 1), session: newSession()}
}

// Add fetches a partition for a sink, in place of any other sink. key has the id by which the
// broker knows the topic. If the requests have no topic ids, any unique id will do.
func (f *Fetcher) Add(key topicpartition.ByID, topic string, sink Sink) {
	f.post(change{key: key, topic: topic, sink: sink, add: true})
}

// Remove stops fetching for a sink. The sink may still get the response that is under way.
func (f *Fetcher) Remove(key topicpartition.ByID, sink Sink) {
	f.post(change{key: key, sink: sink, remove: true})
}

// Touch has the broker told a sink's position soon, since that has changed without a response.
func (f *Fetcher) Touch(key topicpartition.ByID, sink Sink) { f.post(change{key: key, sink: sink}) }

// Count returns the number of partitions, and how many of them wait after an error or for a
// throttle.
func (f *Fetcher) Count() (partitions, waiting int32) { return f.partitions.Load(), f.waiting.Load() }

// WaitingSince returns when the first fetch since the last response was sent; zero if none was.
func (f *Fetcher) WaitingSince() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.unanswered
}

// post queues a change, and has the next fetch leave soon.
func (f *Fetcher) post(c change) {
	f.mu.Lock()
	f.mu.changes = append(f.mu.changes, c)
	interrupt := f.o.Interrupt != nil && f.mu.fetching && !f.mu.interrupting
	f.mu.interrupting = f.mu.interrupting || interrupt
	f.mu.Unlock()
	select {
	case f.news <- struct{}{}:
	default:
	}
	if interrupt {
		f.o.Start(f.interrupt)
	}
}

// interrupt ends fetches that wait for records while there are changes, so that the next one can
// tell them. Apache Kafka does not end a fetch for another request.
func (f *Fetcher) interrupt(ctx context.Context) {
	again := sleep.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond} // it may still be connecting
	for {
		f.mu.Lock()
		if !f.mu.fetching || len(f.mu.changes) == 0 || ctx.Err() != nil {
			f.mu.interrupting = false
			f.mu.Unlock()
			return
		}
		if f.mu.answered == nil {
			f.mu.answered = make(chan struct{})
		}
		answered := f.mu.answered
		f.mu.Unlock()
		f.o.Interrupt()
		select {
		case <-answered:
			again.Reset()
		case <-time.After(again.Next()): // the interruption came before the fetch was sent
		case <-ctx.Done():
		}
	}
}

// beginFetch notes that a fetch is under way. It returns false if there are changes that the fetch
// would not tell.
func (f *Fetcher) beginFetch(now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.mu.changes) > 0 {
		return false
	}
	f.mu.fetching = true
	if f.mu.unanswered.IsZero() {
		f.mu.unanswered = now
	}
	return true
}

// endFetch says that the fetch under way is over, with a response or without.
func (f *Fetcher) endFetch(responded bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.answered != nil {
		close(f.mu.answered)
	}
	f.mu.fetching, f.mu.answered = false, nil
	if responded {
		f.mu.unanswered = time.Time{}
	}
}

// endWaiting notes that the broker owes no response.
func (f *Fetcher) endWaiting() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.unanswered = time.Time{}
}

// takeChanges applies the queued changes to the session.
func (f *Fetcher) takeChanges() {
	f.mu.Lock()
	changes := f.mu.changes
	f.mu.changes = f.spare
	f.mu.Unlock()
	if f.o.RestartOnAdd && slices.ContainsFunc(changes, func(c change) bool { return c.add }) {
		f.session.reset()
	}
	for _, c := range changes {
		switch p := f.session.partitions[c.key]; {
		case c.add:
			if _, ok := c.sink.Position(); ok {
				f.session.add(c.key, c.topic, c.sink)
			}
		case p == nil || p.sink != c.sink:
		case c.remove:
			f.session.remove(p)
		default:
			f.session.touch(p)
		}
	}
	clear(changes)
	f.spare = changes[:0]
}

// Run fetches until ctx ends.
func (f *Fetcher) Run(ctx context.Context) {
	backoff, failing := sleep.Backoff{Min: FirstBackoff, Max: f.o.MaxBackoff}, false
	for ctx.Err() == nil {
		f.takeChanges()
		f.count(failing)
		now := time.Now()
		next := f.session.wake(now)
		if f.session.idle() {
			f.endWaiting()
			f.wait(ctx, next)
			continue
		}
		err := f.fetch(ctx, now, next)
		failing = err != nil && !isSessionError(err)
		if err == nil {
			backoff.Reset()
			continue
		}
		f.session.reset()
		if ctx.Err() == nil && failing {
			f.o.Source.Failed(err)
			f.wait(ctx, time.Now().Add(backoff.Next()))
		}
	}
}

// count updates what Count returns. With failing set the last request has failed.
func (f *Fetcher) count(failing bool) {
	all, waiting := len(f.session.partitions), len(f.session.resting)
	if failing {
		waiting = all
	}
	f.partitions.Store(int32(all))
	f.waiting.Store(int32(waiting))
}

// isSessionError reports whether the broker merely does not know the session.
func isSessionError(err error) bool {
	return errors.Is(err, kerr.FetchSessionIDNotFound) || errors.Is(err, kerr.InvalidFetchSessionEpoch) || errors.Is(err, kerr.FetchSessionTopicIDError)
}

// wait returns when there are changes, or at the given time.
func (f *Fetcher) wait(ctx context.Context, until time.Time) {
	select {
	case <-f.news:
	case <-time.After(time.Until(until)):
	case <-ctx.Done():
	}
}

// fetch sends one request, whose response is to come before next, and hands that to the sinks.
func (f *Fetcher) fetch(ctx context.Context, now, next time.Time) error {
	if !f.beginFetch(now) {
		return nil
	}
	req, partitionBytes := f.o.Source.NewRequest()
	req.MaxWaitMillis = int32(max(0, min(int64(req.MaxWaitMillis), next.Sub(now).Milliseconds())))
	if acknowledged := f.session.fill(req, partitionBytes); acknowledged > 0 || f.o.Steady != nil && f.o.Steady() {
		protocol.SetAcknowledged(req, acknowledged)
	}
	resp, err := f.o.Source.Fetch(ctx, req)
	f.endFetch(err == nil)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	f.session.answered(resp.SessionID)
	f.handle(ctx, resp)
	err = f.handleSteady(ctx, protocol.Steady(resp))
	f.o.Source.Handled(ctx, f.news, f.revise)
	return err
}

func (f *Fetcher) handle(ctx context.Context, resp *kmsg.FetchResponse) {
	if len(resp.Topics) == 0 {
		return
	}
	syncTo, n := protocol.SyncTo(resp), 0
	for i := range resp.Topics {
		t := &resp.Topics[i]
		id := f.session.topicID(t)
		for j := range t.Partitions {
			rp := &t.Partitions[j]
			if p := f.session.partitions[topicpartition.ByID{TopicID: id, Partition: rp.Partition}]; p != nil {
				next := p.sink.Handle(ctx, p.told, rp, syncTo.At(n, 0))
				p.dropped = next.Retry && rp.ErrorCode == 0
				f.session.schedule(p, next, f.o.MaxBackoff)
			}
			n++
		}
	}
}

// handleSteady hands the encoded steady partitions of a response to their sinks.
func (f *Fetcher) handleSteady(ctx context.Context, encoded []byte) (err error) {
	sp := &f.steady
	defer func() { sp.Records = nil }()
	for len(encoded) > 0 {
		if encoded, err = protocol.NextSteady(encoded, sp); err != nil {
			return err
		}
		p := f.session.partitions[topicpartition.ByID{TopicID: sp.TopicID, Partition: sp.Partition}]
		if p == nil || !p.member || p.implied || f.o.Steady == nil {
			return fmt.Errorf("the response has partition %d of topic %s as steady, which the session has not asked for", sp.Partition, uuid.UUID(sp.TopicID))
		}
		next := p.sink.(SteadySink).HandleSteady(ctx, p.told, sp)
		p.imply(sp)
		p.dropped = next.Retry
		f.session.schedule(p, next, f.o.MaxBackoff)
	}
	return nil
}

func (f *Fetcher) revise(key topicpartition.ByID, next Next) {
	if p := f.session.partitions[key]; p != nil {
		f.session.schedule(p, next, f.o.MaxBackoff)
	}
}
