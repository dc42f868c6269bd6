package replica

import (
	"time"

	"ottla/internal/base/invariant"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// [Partition.ReadAsReplica] checks much for each fetch: the role, the epochs, the log start
// offsets, missing records, compaction and throttles. For a follower that keeps up, none of that
// has a new result. So it returns a Feed, which remembers its decisions and what they rest on.
// While none of that has changed, [Feed.Continue] serves the follower's next fetches from memory.
// It has no rules of its own, and tests compare it with the general path: see Feed.checkInvariants.

// A Feed is a leader's decision that a follower may continue its log without further checks. It is
// immutable.
type Feed struct {
	p *Partition
	feedBasis
	follower      int32
	followerStart int64 // its log start offset
}

// A feedBasis is all of a partition that the decisions of a follower's fetch depend on.
type feedBasis struct {
	view      *view
	config    *Config
	integrity *integrity.State
	start     int64 // log start offset
	marks     storage.CompactionMarks
}

// compacts reports whether followers have to hold a lease, see readLeased.
func (b *feedBasis) compacts() bool { return b.config.Log.CleanupCompact || b.marks.Compacted > 0 }

// feedBasis returns the basis as it is now. Taken before a decision, it shows any later change.
func (p *Partition) feedBasis(v *view) feedBasis {
	return feedBasis{v, p.config.Load(), v.log.Integrity(), v.log.StartOffset(), v.log.Compaction().Marks()}
}

// newFeed returns the feed for a follower whose log is about to end at offset next. It is nil if a
// later fetch could have another result although the basis is the same.
func (p *Partition) newFeed(b feedBasis, f *FollowerFetch, next int64) *Feed {
	v, log := b.view, b.view.log
	switch {
	case v.mirrored.IsReadOnly(), p.throttledTo(f.Replica):
	case len(b.integrity.Ranges) > 0, b.integrity.HasUnresolved():
	case log.VerifiedStart() != b.start, log.ReadableStart() != b.start && !log.Remote().IsTiered():
	case next <= max(b.start, v.epochStart), next < b.marks.Compacted: // the follower has to judge its log
	default:
		return &Feed{p, b, f.Replica, f.LogStartOffset}
	}
	return nil
}

// holds reports whether the feed's basis is unchanged.
func (d *Feed) holds() bool {
	log := d.view.log
	return d.p.view.Load() == d.view && d.p.config.Load() == d.config && log.Integrity() == d.integrity &&
		log.StartOffset() == d.start && (!d.compacts() || log.Compaction().Marks() == d.marks)
}

// Partition returns the partition that the feed is of.
func (d *Feed) Partition() *Partition { return d.p }

// A Round is what the feeds of one fetch share. Between Begin and End one goroutine uses it.
type Round struct {
	now   time.Time
	epoch int64 // broker epoch of the follower
	wakes wakes
}

// Begin begins a round for a follower's fetch, whose request has the given broker epoch. It reports
// whether feeds may serve that fetch. If they do, End must follow.
func (r *Round) Begin(s *Set, follower int32, brokerEpoch int64, now time.Time) bool {
	r.now, r.epoch = now, brokerEpoch
	return s.checkBrokerEpoch(follower, brokerEpoch) == nil
}

// End wakes the requests for which the round has brought news. A Produce to many partitions is so
// woken when all of them are acknowledged. End may be called several times.
func (r *Round) End() { r.wakes.run() }

// A FeedFetch is a follower's fetch of one partition.
type FeedFetch struct {
	// From is the fetch offset, with the position that the feed's last result has for it.
	From                          storage.Position
	LeaderEpoch, LastFetchedEpoch int32
	LogStartOffset, SyncedOffset  int64
	MaxBytes                      int
}

// A FeedResult is a [ReadResult] of a feed.
type FeedResult struct {
	HighWatermark, LogStartOffset, SyncTo int64
	End                                   storage.Position // after the records
}

// Continue is [Partition.ReadAsReplica] for a follower that has all that it was sent. It appends
// the records up to the log end to dst. It allocates nothing, and does no I/O.
//
// ok is false if the fetch needs the general path: something has changed, or the records are too
// many or no longer in memory.
func (d *Feed) Continue(dst []byte, round *Round, f *FeedFetch) (_ []byte, r FeedResult, ok bool) {
	p, v := d.p, d.view
	if f.LeaderEpoch != v.leaderEpoch || f.LastFetchedEpoch != v.leaderEpoch || f.LogStartOffset != d.followerStart || !d.holds() {
		return dst, r, false
	}
	p.preempt()
	if r.SyncTo, ok = d.fetched(round, f); !ok {
		return dst, r, false
	}
	if d.compacts() {
		v.log.Compaction().RenewCopyLease(d.follower, f.From.Offset)
	}
	p.preempt()
	r.HighWatermark, r.LogStartOffset = p.HighWatermark(), d.start
	records, end, ok := v.log.CopyRecent(dst, f.From, f.MaxBytes, round.now)
	// After this leadership the replica may have truncated, and have another leader's records.
	if r.End = end; !ok || p.view.Load() != v {
		return dst, r, false
	}
	if invariant.Enabled() {
		d.checkInvariants(f, records[len(dst):], r)
	}
	return records, r, true
}

// fetched is progress.fetched for a feed. ok is false if the view has changed.
func (d *Feed) fetched(round *Round, f *FeedFetch) (syncTo int64, ok bool) {
	p := d.p
	fetch := state.Fetch{
		Replica: d.follower, Offset: f.From.Offset, LogStartOffset: f.LogStartOffset, SyncedOffset: f.SyncedOffset,
		BrokerEpoch: round.epoch, LeaderStart: d.start,
	}
	var change *state.Proposal
	var err error
	p.mu.Lock()
	if p.view.Load() != d.view {
		p.mu.Unlock()
		return 0, false
	}
	env := p.progress.envAt(round.now)
	if !p.mu.state.Knows(&fetch) { // else an append has woken the fetch
		change, err = p.progress.fetchedLocked(fetch, &env, &round.wakes)
	}
	syncTo = p.mu.state.SyncTo(d.follower, &env)
	p.mu.Unlock()
	p.progress.propose(change)
	return syncTo, err == nil
}
