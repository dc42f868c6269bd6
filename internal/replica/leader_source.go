package replica

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/replica/fetcher"
	"ottla/internal/storage"
)

// fetchVersion is the version of Fetch between brokers: the first with log directory ids (KIP-853).
const fetchVersion = 17

// A leaderSource is the [fetcher.Source] of the partitions that one broker leads and that one log
// directory here holds. Its fetcher is the only one that appends to them. Source: Kafka's
// ReplicaFetcherThread.
type leaderSource struct {
	lane
	set     *Set
	purpose string // of its connections
	line    Line
	fetcher *fetcher.Fetcher
	rates   *topicRates
	// responses counts those that were handled, and failure is of the last request.
	responses atomic.Int64
	failure   duty.LastError

	// What the response that is being handled has brought. Only the fetcher's goroutine uses these.
	bytes    int
	group    storage.CommitGroup
	syncing  []awaitedSync
	flushing []*following
	appended []*follower
	rerouted []reroute

	syncTimer *time.Timer // of awaitSyncs; nil until it is needed
}

// An awaitedSync is a replica whose leader waits until its log is durable up to an offset.
type awaitedSync struct {
	follower *follower
	log      *storage.Log
	offset   int64
}

// isDone reports whether the log is durable as far as it has the records.
func (s *awaitedSync) isDone() bool {
	return s.log.DurableOffset() >= min(s.offset, s.log.End().Offset)
}

func newLeaderSource(s *Set, l lane, rates *topicRates) *leaderSource {
	f := &leaderSource{lane: l, set: s, rates: rates, purpose: fmt.Sprintf("fetcher-%d%s", l.number, laneSuffixes[l.kind])}
	if len(s.placement.dirs) > 1 {
		f.purpose += "-" + l.dir.id.String()
	}
	f.line = s.o.Fetch.OpenLine(s.stopped, l.leader, f.purpose)
	f.fetcher = fetcher.New(fetcher.Options{
		Source: f, MaxBackoff: s.o.Fetch.Backoff, Interrupt: f.line.Interrupt,
		Steady: func() bool { return s.Image().AllOttla() },
		Start:  func(run func(context.Context)) { s.start(func() { run(s.stopped) }) },
	})
	return f
}

// silentAfter is how long a response may be overdue before the leader counts as silent. A fetch
// that catches up gets longer, since it may wait for the leader's disk.
const silentAfter, silentInCatchUpAfter = time.Second, 15 * time.Second

func (f *leaderSource) isSilent() bool {
	since, patience := f.fetcher.WaitingSince(), silentAfter
	if f.kind == catchUpLane {
		patience = silentInCatchUpAfter
	}
	return !since.IsZero() && time.Since(since) >= f.set.o.Fetch.MaxWait+patience
}

// NewRequest implements [fetcher.Source].
func (f *leaderSource) NewRequest() (*kmsg.FetchRequest, int32) {
	o, req := &f.set.o.Fetch, kmsg.NewPtrFetchRequest()
	req.Version = fetchVersion
	req.ReplicaState.ID, req.ReplicaState.Epoch = f.set.nodeID, f.set.brokerEpoch.Load()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(o.MaxWait.Milliseconds()), o.MinBytes, o.ResponseMaxBytes
	if f.dir.dir.Full() {
		protocol.SetDiskFull(req)
	}
	return req, o.MaxBytes
}

// Fetch implements [fetcher.Source].
func (f *leaderSource) Fetch(_ context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	resp, err := f.line.Call(req)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse), nil
}

// Failed implements [fetcher.Source].
func (f *leaderSource) Failed(err error) {
	f.countError()
	f.failure.Set(fmt.Errorf("fetch from broker %d: %w", f.leader, err))
	f.set.logger.Debug("fetching from a leader", "leader", f.leader, "error", err)
}

func (f *leaderSource) countError() {
	f.set.metrics.fetchErrors.WithLabelValues(strconv.Itoa(int(f.leader))).Inc()
}

// Handled implements [fetcher.Source]. It syncs what the leader has asked for.
func (f *leaderSource) Handled(ctx context.Context, news <-chan struct{}, revise func(topicpartition.ByID, fetcher.Next)) {
	if f.bytes < awaitedBytes {
		f.group.Commit()
		f.awaitSyncs(ctx, news)
	} else {
		f.group.Start()
	}
	for _, s := range f.syncing {
		if s.log.DurableOffset() < s.offset {
			s.follower.want(s.offset) // the next fetch may leave before that
		}
	}
	// With flush.messages=1, a leader that asks for no sync may be Apache Kafka, which takes the
	// next fetch as the confirmation. All these logs are being synced already, at the same time.
	for _, g := range f.flushing {
		if err := g.follower.flush(g.epoch); err != nil {
			revise(g.follower.key(), g.after(err))
		}
	}
	for _, r := range f.rerouted {
		revise(r.following.follower.key(), fetcher.Next{Stop: true})
		f.set.fetchers.reroute(r.following, r.to)
	}
	for _, r := range f.appended {
		r.awaitWriteback()
	}
	f.line.Release()
	f.responses.Add(1)
	f.failure.Set(nil)
	clear(f.syncing)
	clear(f.appended)
	f.bytes, f.syncing, f.appended, f.flushing, f.rerouted = 0, f.syncing[:0], f.appended[:0], nil, nil
}

// A follower puts off its next fetch for up to syncWait while its disk syncs what the leader has
// asked for. That fetch then reports the disk for all partitions. A later report costs a round trip
// more, for the interruption. After a response of awaitedBytes, fetching on matters more. A commit
// that the fetcher makes itself has no such bound: see [storage.CommitGroup.Commit].
const syncWait, awaitedBytes = 2 * time.Millisecond, 1 << 20

// fastSyncWait replaces syncWait for small batches on a fast disk. There a commit is late for want
// of a processor, which another round trip would take too.
const fastSyncWait = 10 * time.Millisecond

// awaitSyncs returns when the logs of f.syncing are durable, or when that wait is over.
func (f *leaderSource) awaitSyncs(ctx context.Context, news <-chan struct{}) {
	// A commit ends with its last log, so waiting for that takes one wake.
	pending := f.syncing
	for len(pending) > 0 && pending[len(pending)-1].isDone() {
		pending = pending[:len(pending)-1]
	}
	if len(pending) == 0 {
		return
	}
	timeout := f.startSyncTimer()
	defer f.syncTimer.Stop()
	for i := len(pending) - 1; i >= 0; i-- {
		s := &pending[i]
		if !s.isDone() {
			s.follower.want(s.offset)
		}
		for !s.isDone() {
			select {
			case <-news: // the fetcher takes the changes before it waits again
			case <-timeout:
				return
			case <-ctx.Done():
				return
			}
		}
	}
}

// startSyncTimer returns a channel that receives when the wait for the syncs is over.
func (f *leaderSource) startSyncTimer() <-chan time.Time {
	wait := syncWait
	if f.kind != catchUpLane && f.dir.dir.HasFastDisk() {
		wait = fastSyncWait
	}
	if f.syncTimer == nil {
		f.syncTimer = time.NewTimer(wait)
	} else {
		f.syncTimer.Reset(wait)
	}
	return f.syncTimer.C
}
