package replica

import (
	"cmp"
	"context"
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/replica/state"
)

// FetchOptions say how this broker follows leaders on other brokers.
type FetchOptions struct {
	// Call sends a request to another broker and returns its answer. Each purpose has a connection
	// of its own. nil: nothing is followed.
	Call func(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error)
	// OpenLine returns the connection of a fetcher, which ends with ctx. It must be set if Call
	// is.
	OpenLine func(ctx context.Context, broker int32, purpose string) Line

	Fetchers         int           // num.replica.fetchers: for each leader and log directory; default 1
	MaxBytes         int32         // replica.fetch.max.bytes, of a partition in an answer; default 1 MiB
	ResponseMaxBytes int32         // replica.fetch.response.max.bytes; default 10 MiB
	MinBytes         int32         // replica.fetch.min.bytes; default 1
	MaxWait          time.Duration // replica.fetch.wait.max.ms; default 500 ms
	Backoff          time.Duration // replica.fetch.backoff.ms: the pause after an error; default 1 s
	// BehindCopied is follower.fetch.last.tiered.offset.enable: a new follower begins behind all
	// that remote storage has, and not only behind what the leader has nowhere else. Default: no.
	BehindCopied func() bool
}

// A Line is the connection on which one goroutine fetches from another broker.
type Line interface {
	// Call returns the response to a request. Its records are valid until Release.
	Call(req kmsg.Request) (kmsg.Response, error)
	Release()
	// Interrupt has the fetch that waits responded to at once. Another goroutine calls it.
	Interrupt()
}

func (o *FetchOptions) defaults() {
	o.Fetchers = cmp.Or(o.Fetchers, 1)
	o.MaxBytes = cmp.Or(o.MaxBytes, 1<<20)
	o.ResponseMaxBytes = cmp.Or(o.ResponseMaxBytes, 10<<20)
	o.MinBytes = cmp.Or(o.MinBytes, 1)
	o.MaxWait = cmp.Or(o.MaxWait, 500*time.Millisecond)
	o.Backoff = cmp.Or(o.Backoff, time.Second)
	if o.BehindCopied == nil {
		o.BehindCopied = func() bool { return false }
	}
}

// A lane is what a fetcher is for. Replicas in different log directories have different fetchers,
// so that a disk that hangs holds up no other.
type lane struct {
	leader int32
	dir    *directory
	number int // below fetchers.lanes
	kind   laneKind
}

// fetchers are the fetchers of a Set, made when they are first needed.
type fetchers struct {
	set   *Set
	lanes atomic.Int32 // for each leader and log directory
	mu    struct {
		sync.Mutex
		lanes map[lane]*leaderSource
	}
}

func newFetchers(s *Set) *fetchers {
	f := &fetchers{set: s}
	f.mu.lanes = map[lane]*leaderSource{}
	f.lanes.Store(int32(s.o.Fetch.Fetchers))
	return f
}

// follow has the right fetcher follow a replica's leader, or none if it leads itself. The
// directory's worker calls it once the replica has become what the metadata says.
func (f *fetchers) follow(r *follower) {
	if f.set.o.Fetch.Call == nil {
		return
	}
	v := r.view.Load()
	if v.err != nil || v.role != state.Follower || v.leader < 0 {
		f.leave(r)
		return
	}
	l := lane{v.leader, r.dir.Load(), laneNumber(r, f.lanes.Load()), liveLane}
	if !r.isListedInSync() {
		l.kind = catchUpLane
	}
	next := &following{follower: r, epoch: v.leaderEpoch, source: f.sourceOf(l), status: new(followStatus)}
	f.replace(r, next)
	next.source.fetcher.Add(r.key(), r.topic, next)
}

// sourceOf returns the source of a lane, whose fetcher runs.
func (f *fetchers) sourceOf(l lane) *leaderSource {
	f.mu.Lock()
	source := f.mu.lanes[l]
	started := source != nil
	if !started {
		source = newLeaderSource(f.set, l, f.topicRatesLocked(l))
		f.mu.lanes[l] = source
	}
	f.mu.Unlock()
	if !started {
		f.set.start(func() { source.fetcher.Run(f.set.stopped) })
	}
	return source
}

// topicRatesLocked returns what the lanes share that differ from l only in their kind.
func (f *fetchers) topicRatesLocked(l lane) *topicRates {
	for l.kind = range laneKinds {
		if source := f.mu.lanes[l]; source != nil {
			return source.rates
		}
	}
	return new(topicRates)
}

// reroute hands a replica over to the lane of another kind, unless it follows anew by now. The
// caller is the goroutine of its present fetcher, between two fetches.
func (f *fetchers) reroute(g *following, to laneKind) {
	l := g.source.lane
	l.kind = to
	next := *g
	next.source = f.sourceOf(l)
	f.mu.Lock()
	defer f.mu.Unlock()
	if g.follower.sink.CompareAndSwap(g, &next) {
		next.source.fetcher.Add(g.follower.key(), g.follower.topic, &next) // under the lock, so that it replaces no later sink
	}
}

// leave ends the following of a replica.
func (f *fetchers) leave(r *follower) { f.replace(r, nil) }

// replace makes next the sink of a replica, and takes the former one out of its fetcher.
func (f *fetchers) replace(r *follower, next *following) {
	f.mu.Lock()
	was := r.sink.Swap(next)
	f.mu.Unlock()
	if was != nil {
		was.source.fetcher.Remove(r.key(), was)
	}
}

// SilentLeaders returns the unfenced brokers that do not respond to this one's fetches, sorted.
func (s *Set) SilentLeaders() (silent []int32) {
	s.fetchers.mu.Lock()
	defer s.fetchers.mu.Unlock()
	for l, f := range s.fetchers.mu.lanes {
		if b := s.Image().Broker(l.leader); b != nil && !b.Fenced && f.isSilent() {
			silent = append(silent, l.leader)
		}
	}
	slices.Sort(silent)
	return slices.Compact(silent)
}

// laneNumber spreads replicas evenly over the lanes of a leader and log directory.
func laneNumber(r *follower, lanes int32) int {
	h := fnv.New32a()
	h.Write(r.topicID[:])
	return int((h.Sum32() + uint32(r.id)) % uint32(lanes))
}
