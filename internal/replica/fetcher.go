package replica

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A fetcher follows the partitions that one broker leads and that one log directory here holds. It
// fetches for all of them at once, and is the only one that appends to them. What to do with an
// answer is up to state.Partition. Source: Kafka's ReplicaFetcherThread.
type fetcher struct {
	lane
	set     *Set
	purpose string        // of its connection
	news    chan struct{} // one slot: something changed
	mu      struct {
		sync.Mutex
		changed    map[*Partition]int32 // leader epoch to follow in; noEpoch to follow no more
		synced     []*Partition         // whose leader waits to hear how far they are on the disk
		fetching   chan struct{}        // closed once the fetch under way is answered; nil if there is none
		ending     bool                 // a goroutine runs endFetches
		unanswered time.Time            // when the first fetch since the last response was sent; zero if none was
	}
	session session       // of the goroutine that runs
	syncing []awaitedSync // likewise: what the last response has asked for
	// followed is how many partitions it fetches, and paused how many of them wait after an error.
	followed, paused atomic.Int32
}

// noEpoch is the leader epoch of a replica that is not followed for.
const noEpoch int32 = -1

func newFetcher(s *Set, l lane) *fetcher {
	f := &fetcher{lane: l, set: s, purpose: fmt.Sprintf("fetcher-%d", l.number), news: make(chan struct{}, 1), session: newSession()}
	if len(s.dirs) > 1 {
		f.purpose += "-" + l.dir.id.String()
	}
	f.mu.changed = map[*Partition]int32{}
	return f
}

// change has the fetcher follow for a replica in a leader epoch, or no more.
func (f *fetcher) change(p *Partition, epoch int32) {
	f.mu.Lock()
	f.mu.changed[p] = epoch
	f.mu.Unlock()
	f.hurry()
}

// tell has the leader told how far a replica is on the disk.
func (f *fetcher) tell(p *Partition) {
	f.mu.Lock()
	f.mu.synced = append(f.mu.synced, p)
	f.mu.Unlock()
	f.hurry()
}

// hurry has the next fetch, which tells the news, leave soon.
func (f *fetcher) hurry() {
	select {
	case f.news <- struct{}{}:
	default:
	}
	f.mu.Lock()
	end := f.mu.fetching != nil && !f.mu.ending
	f.mu.ending = f.mu.ending || end
	f.mu.Unlock()
	if end {
		f.set.start(func() { f.endFetches(f.set.stopped) })
	}
}

// hasNewsLocked reports whether there is something that the last fetch did not know of.
func (f *fetcher) hasNewsLocked() bool { return len(f.mu.changed)+len(f.mu.synced) > 0 }

// endFetches ends fetches that wait for records while there is news, so that the next one can tell
// it. A leader answers a fetch at once when another request arrives behind it. Apache's does not:
// there news waits for up to replica.fetch.wait.max.ms.
func (f *fetcher) endFetches(ctx context.Context) {
	for {
		f.mu.Lock()
		fetching := f.mu.fetching
		if fetching == nil || !f.hasNewsLocked() || ctx.Err() != nil {
			f.mu.ending = false
			f.mu.Unlock()
			return
		}
		f.mu.Unlock()
		_, err := f.set.o.Fetch.Call(ctx, f.leader, f.purpose, kmsg.NewPtrApiVersionsRequest())
		overtook := time.After(time.Millisecond) // this request was sent before the fetch
		if err != nil {
			f.set.logger.Debug("ending a fetch", "leader", f.leader, "error", err)
			overtook = nil
		}
		select {
		case <-fetching:
		case <-overtook:
		case <-ctx.Done():
		}
	}
}

// beginFetch returns a channel for answered. ok is false if there is news that the fetch would not
// tell.
func (f *fetcher) beginFetch() (fetching chan struct{}, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasNewsLocked() {
		return nil, false
	}
	f.mu.fetching = make(chan struct{})
	if f.mu.unanswered.IsZero() {
		f.mu.unanswered = time.Now()
	}
	return f.mu.fetching, true
}

// answered says that the fetch under way is over.
func (f *fetcher) answered(fetching chan struct{}) {
	f.mu.Lock()
	f.mu.fetching = nil
	f.mu.Unlock()
	close(fetching)
}

// endSilence notes that the leader owes no response.
func (f *fetcher) endSilence() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.unanswered = time.Time{}
}

// silentAfter is how long a response may be overdue before the leader counts as silent.
const silentAfter = time.Second

func (f *fetcher) isLeaderSilent() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.mu.unanswered.IsZero() && time.Since(f.mu.unanswered) >= f.set.o.Fetch.MaxWait+silentAfter
}

// takeChanges does what change and tell were called for.
func (f *fetcher) takeChanges() {
	f.mu.Lock()
	changed, synced := f.mu.changed, f.mu.synced
	f.mu.changed, f.mu.synced = map[*Partition]int32{}, nil
	f.mu.Unlock()
	for _, p := range synced {
		if g := f.session.partitions[topicpartition.ByID{TopicID: p.topicID, Partition: p.id}]; g != nil && g.p == p {
			f.session.touch(g)
		}
	}
	for p, epoch := range changed {
		if key := (topicpartition.ByID{TopicID: p.topicID, Partition: p.id}); epoch == noEpoch {
			if g := f.session.partitions[key]; g != nil && g.p == p { // else it came back as another
				f.session.remove(key)
			}
		} else if _, follows := p.fetchFrom(epoch); follows { // else the metadata has gone on
			f.session.add(p, epoch)
		}
	}
}

// run fetches until ctx ends.
func (f *fetcher) run(ctx context.Context) {
	backoff, failing := sleep.Backoff{Min: firstPause, Max: f.set.o.Fetch.Backoff}, false
	for ctx.Err() == nil {
		f.takeChanges()
		f.count(failing)
		if epoch := f.set.brokerEpoch(); epoch != f.session.brokerEpoch {
			f.session.brokerEpoch = epoch
			f.session.reset() // the leader must hear it for each partition
		}
		next := f.session.wake(time.Now())
		if f.session.idle() {
			f.endSilence()
			f.wait(ctx, next)
			continue
		}
		err := f.fetch(ctx, next)
		failing = err != nil && !isSessionError(err)
		if err == nil {
			backoff.Reset()
			continue
		}
		f.session.reset()
		if ctx.Err() == nil && failing {
			f.failed()
			f.set.logger.Debug("fetching from a leader", "leader", f.leader, "error", err)
			f.wait(ctx, time.Now().Add(backoff.Next()))
		}
	}
}

// count notes for the metrics how many partitions are followed. With failing set the leader did not
// answer the last fetch.
func (f *fetcher) count(failing bool) {
	all, paused := len(f.session.partitions), len(f.session.resting)
	if failing {
		paused = all
	}
	f.followed.Store(int32(all))
	f.paused.Store(int32(paused))
}

// failed counts an error for the metrics.
func (f *fetcher) failed() {
	f.set.metrics.fetchErrors.WithLabelValues(strconv.Itoa(int(f.leader))).Inc()
}

// isSessionError reports whether the leader merely does not know the session.
func isSessionError(err error) bool {
	return errors.Is(err, kerr.FetchSessionIDNotFound) || errors.Is(err, kerr.InvalidFetchSessionEpoch) || errors.Is(err, kerr.FetchSessionTopicIDError)
}

// wait returns when there are changes, or at the given time.
func (f *fetcher) wait(ctx context.Context, until time.Time) {
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-f.news:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// fetch sends one Fetch, whose answer is to come before next, and does what follows from it.
func (f *fetcher) fetch(ctx context.Context, next time.Time) error {
	fetching, ok := f.beginFetch()
	if !ok {
		return nil
	}
	o := &f.set.o.Fetch
	req := kmsg.NewPtrFetchRequest()
	req.Version = fetchVersion
	req.ReplicaState.ID, req.ReplicaState.Epoch = f.set.nodeID, f.session.brokerEpoch
	wait := max(0, min(o.MaxWait, time.Until(next)))
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), o.MinBytes, o.ResponseMaxBytes
	f.session.fill(req, o.MaxBytes)
	if f.dir.dir.Full() {
		protocol.SetDiskFull(req)
	}
	answer, err := f.set.o.Fetch.Call(ctx, f.leader, f.purpose, req)
	f.answered(fetching)
	if err != nil {
		return err
	}
	f.endSilence()
	resp := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	f.session.answered(resp.SessionID)
	f.handleAll(ctx, resp)
	return nil
}

// handleAll does what follows from a leader's answer.
func (f *fetcher) handleAll(ctx context.Context, resp *kmsg.FetchResponse) {
	syncTo, n, bytes := protocol.SyncTo(resp), 0, 0
	var flushing []*following
	f.syncing = f.syncing[:0]
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			rp := &t.Partitions[j]
			if g := f.session.partitions[topicpartition.ByID{TopicID: t.TopicID, Partition: rp.Partition}]; g != nil {
				to := syncTo.At(n, 0)
				f.handle(ctx, g, rp, to)
				bytes += len(rp.RecordBatches)
				if to == 0 && len(rp.RecordBatches) > 0 && g.p.config.Load().disks() == state.EveryoneWaits {
					flushing = append(flushing, g)
				}
			}
			n++
		}
	}
	for _, s := range f.syncing { // only now, so that one commit of the journal takes them all
		s.log.SyncTo(s.offset)
	}
	if bytes < awaitedBytes {
		f.awaitSyncs(ctx)
	}
	// With flush.messages=1, a leader that asks for no sync may be Apache Kafka, which takes the
	// next fetch as the confirmation. All these logs are being synced already, at the same time.
	for _, g := range flushing {
		if err := g.p.flush(g.epoch); err != nil {
			f.after(g, err)
		}
	}
}

// A follower puts off its next fetch for up to syncPatience while its disk syncs what the leader
// has asked for. That fetch then reports the disk for all partitions. A later report costs a round
// trip more, see endFetches. After a response of awaitedBytes, fetching on matters more.
const syncPatience, awaitedBytes = 2 * time.Millisecond, 1 << 20

// awaitSyncs returns when the logs of f.syncing are durable, or after syncPatience.
func (f *fetcher) awaitSyncs(ctx context.Context) {
	if len(f.syncing) == 0 {
		return
	}
	defer clear(f.syncing)
	timer := time.NewTimer(syncPatience)
	defer timer.Stop()
	for _, s := range f.syncing {
		for s.log.DurableOffset() < min(s.offset, s.log.End().Offset) {
			select {
			case <-f.news: // run takes the changes before it waits again
			case <-timer.C:
				return
			case <-ctx.Done():
				return
			}
		}
	}
}

// fetchVersion is the version of Fetch between brokers: the first with log directory ids (KIP-853).
const fetchVersion = 17

// handle does what follows from a leader's answer for one partition, whose log it asks to be synced
// up to syncTo.
func (f *fetcher) handle(ctx context.Context, g *following, rp *kmsg.FetchResponseTopicPartition, syncTo int64) {
	err := kerr.ErrorForCode(rp.ErrorCode)
	switch g.p.next(g.epoch, err, rp.DivergingEpoch.EndOffset >= 0) {
	case state.Append:
		err = g.p.appendFetched(g, rp)
		if err == nil && syncTo > 0 {
			f.syncing = append(f.syncing, g.p.want(syncTo))
		}
		if t := g.p.throttleAt(rp.HighWatermark); err == nil && len(rp.RecordBatches) > 0 && t != nil {
			now := time.Now()
			if t.Add(len(rp.RecordBatches), now); holdFor(t, now) > 0 {
				f.session.hold(g, now.Add(holdFor(t, now)), rp.HighWatermark)
				return
			}
		}
	case state.Truncate:
		err = g.p.truncate(g.epoch, g.told, EpochEnd{Epoch: rp.DivergingEpoch.Epoch, Offset: rp.DivergingEpoch.EndOffset}, rp.LogStartOffset)
	case state.Realign:
		err = f.realign(ctx, g)
	case state.StartBehind:
		err = storage.ErrRemote
	case state.Stop:
		f.session.remove(g.key())
		return
	}
	if errors.Is(err, storage.ErrRemote) {
		f.startBehind(ctx, g)
		return
	}
	f.after(g, err)
}

// after decides when to fetch again for a partition, after an error or none.
func (f *fetcher) after(g *following, err error) {
	switch {
	case err == nil:
		g.backoff.Reset()
		f.session.touch(g)
	case isOver(err):
		f.session.remove(g.key())
	case errors.Is(err, errFetchAgain):
		f.session.rest(g, time.Now(), f.set.o.Fetch.Backoff)
	default:
		f.failed()
		log := f.set.logger.Warn
		if g.backoff.Last() < f.set.o.Fetch.Backoff {
			log = f.set.logger.Debug // the leader may not know yet that it leads
		}
		log("following a leader", "topic", g.p.topic, "partition", g.p.id, "leader", f.leader, "leaderEpoch", g.epoch, "error", err)
		f.session.rest(g, time.Now(), f.set.o.Fetch.Backoff)
	}
}

// isOver reports whether a replica no longer follows in the leader epoch of its fetch. The metadata
// says how it goes on.
func isOver(err error) bool {
	var epoch *LeaderEpochError
	var offline *OfflineError
	return errors.As(err, &epoch) || errors.As(err, &offline) || errors.Is(err, ErrClosed) || errors.Is(err, storage.ErrClosed) ||
		errors.Is(err, ErrUnknownPartition) || errors.Is(err, ErrOpening)
}

// realign makes the log of a follower fit its leader's, which does not have the offset where it
// ends. It goes by the leader's log start, not by what is on the leader's disk: else the follower
// would take the records in remote storage for deleted.
func (f *fetcher) realign(ctx context.Context, g *following) error {
	end, err := f.listOffset(ctx, g, LatestTimestamp)
	if err != nil {
		return err
	}
	start, err := f.listOffset(ctx, g, EarliestTimestamp)
	if err != nil {
		return err
	}
	return g.p.realign(g.epoch, g.told, start.Offset, end.Offset)
}

// listOffset asks the leader for an end of its log.
func (f *fetcher) listOffset(ctx context.Context, g *following, timestamp int64) (FoundOffset, error) {
	return g.p.askOffset(ctx, f.leader, f.purpose, f.set.nodeID, g.epoch, timestamp)
}
