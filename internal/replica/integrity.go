package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/metadata"
	"ottla/internal/record"
	"ottla/internal/replica/repair"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
)

// This file connects a replica to the integrity of its log: it keeps readers away from missing
// records, and is the [repair.Replica] whose ranges package repair treats.

// Integrity returns what is known of the integrity of the replica's log. It takes no lock. The
// caller must not change the result.
func (p *Partition) Integrity() *integrity.State {
	if log := p.view.Load().log; log != nil {
		return log.Integrity()
	}
	return p.placed
}

// Path returns the directory of the replica's log; it is empty before the log is open.
func (p *Partition) Path() string {
	if log := p.view.Load().log; log != nil {
		return log.Path()
	}
	return ""
}

// hasNoSource reports whether neither another replica nor the object store can have a copy of the
// log. Its readers then skip a range at once.
func (p *Partition) hasNoSource(v *view) bool {
	return v.replicas < 2 && (p.set.o.Remote == nil || !v.log.Remote().IsTiered())
}

// limitAtMissing returns up to where a reader may read, at most upTo. It is a
// *storage.CorruptError at missing records that a repair may still bring back: a consumer would
// skip them, and a follower would copy the gap. A repair is told of all missing records.
func (p *Partition) limitAtMissing(v *view, o *ReadOptions, upTo storage.Position) (storage.Position, error) {
	known := v.log.Integrity()
	if known.Filled && o.Isolation == ReadCommitted { // upTo may be older than the repair
		if first, ok := v.log.Producers().FirstUnstable(upTo.Offset); ok && o.Offset <= first.Offset && first.Offset < upTo.Offset {
			upTo = first
		}
	}
	if len(known.Ranges) == 0 || p.hasNoSource(v) && !o.ForRepair {
		return upTo, nil
	}
	gap, ok := known.NextMissing(max(o.Offset, v.log.LocalStart()), o.ForRepair)
	switch {
	case !ok || gap.From >= upTo.Offset:
		return upTo, nil
	case o.Offset < gap.From:
		return storage.Position{Offset: gap.From, Pos: -1}, nil
	}
	reason := fmt.Sprintf("the records from offset %d to %d are missing, and are being fetched from another replica", gap.From, gap.To)
	return upTo, &storage.CorruptError{Path: v.log.Path(), Reason: reason, Next: gap.To}
}

// skipsCorrupt reports whether a reader continues after the corrupt batches before offset next.
func (p *Partition) skipsCorrupt(v *view, o *ReadOptions, next int64) bool {
	return !o.ForRepair && (p.hasNoSource(v) || v.log.Integrity().MaySkipTo(next))
}

// ReadIntact copies what a read has returned, for the broker's own use. See
// [storage.Log.ReadIntact].
func (p *Partition) ReadIntact(s *storage.Slice, dst []byte) (int, error) {
	v := p.view.Load()
	if v.log == nil {
		return 0, v.err
	}
	return v.log.ReadIntact(s, dst)
}

// wakeRepair has the remedies of the log's ranges chosen again. It does not block.
func (p *Partition) wakeRepair() {
	if p.set.o.Fetch.Call != nil {
		p.set.repairs.Wake(repairable{p})
	}
}

// requestVerification has the leader verify the bytes of a response whose batches are corrupt, or
// do not continue the log. Without that, it would send the same bytes again and again.
func (g *following) requestVerification(ctx context.Context, offset int64, bytes int, cause error) error {
	if !errors.As(cause, new(*record.CorruptError)) && !errors.As(cause, new(*storage.UnexpectedOffsetError)) {
		return cause
	}
	return errors.Join(cause, g.follower.set.repairs.RequestVerification(ctx, g.source.leader, g.follower.key(), offset, int32(bytes)))
}

// repairView describes the replica for its repair, as of target. hw is its high watermark.
func (p *partitionCore) repairView(log *storage.Log, target *metadata.Partition, hw int64) repair.View {
	self := p.set.nodeID
	v := repair.View{
		Log: log, TopicID: p.topicID, Partition: p.id, LeaderEpoch: target.LeaderEpoch, HighWatermark: hw,
		Leads: target.Leader == self, Electable: slices.Contains(target.ISR, self) || slices.Contains(target.ELR, self),
		CanWithdraw: p.set.Image().AllOttla(),
	}
	members := slices.Concat(target.ISR, target.ELR, target.LastKnownELR)
	for _, id := range slices.Concat([]int32{target.Leader}, target.ISR, target.Replicas) {
		if id < 0 || id == self || slices.ContainsFunc(v.Peers, func(p repair.Peer) bool { return p.Broker == id }) {
			continue
		}
		v.Peers = append(v.Peers, repair.Peer{
			Broker: id, InSync: id == target.Leader || slices.Contains(target.ISR, id), Member: slices.Contains(members, id),
			Start: state.Unknown, End: state.Unknown,
		})
	}
	return v
}

// A repairable is a partition as a [repair.Replica].
type repairable struct{ p *Partition }

// View implements [repair.Replica]. A partition without a leader has no repair: each log stays as
// the leader recovery was told.
func (r repairable) View() (v repair.View, ok bool) {
	p := r.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.gone != nil || p.mu.ready != nil || p.mu.target.Leader < 0 {
		return v, false
	}
	if v = p.repairView(p.mu.log, p.mu.target, p.HighWatermark()); !v.Leads {
		return v, true
	}
	for _, f := range p.mu.state.Followers() {
		if i := slices.IndexFunc(v.Peers, func(p repair.Peer) bool { return p.Broker == f.ID }); i >= 0 {
			v.Peers[i].Start, v.Peers[i].End = f.LogStartOffset, f.LogEndOffset
		}
	}
	return v, true
}

// InStore implements [repair.Replica].
func (r repairable) InStore(v *repair.View, span integrity.Span) state.Evidence {
	remote := r.p.set.o.Remote
	if remote == nil || !v.Log.Remote().IsTiered() {
		return state.Absent
	}
	switch has, loaded := remote.Has(v.Log, v.LeaderEpoch, span.From, span.To); {
	case has:
		return state.Exists
	case loaded:
		return state.Absent
	}
	return state.Inconclusive
}

// storePoll is how often, and storeTimeout for how long, a repair looks whether the object store's
// records have arrived.
const storePoll, storeTimeout = 50 * time.Millisecond, 30 * time.Second

// ReadStore implements [repair.Replica].
func (r repairable) ReadStore(ctx context.Context, v *repair.View, span integrity.Span) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for {
		s, _, err := r.p.set.o.Remote.Read(v.Log, span.From, repair.FetchBytes, storage.Position{Offset: v.HighWatermark, Pos: -1}, true)
		if err == nil {
			b := make([]byte, s.Size())
			_, err = s.ReadInto(b)
			s.Release()
			return b, err
		}
		if !errors.Is(err, storage.ErrRemote) || sleep.For(ctx, storePoll) != nil {
			return nil, err
		}
	}
}

// Withdraw implements [repair.Replica]. The controller begins a new leader epoch, under another
// leader if need be.
func (r repairable) Withdraw(leaderEpoch int32) {
	all := r.p.set.recoveries
	all.mu.Lock()
	was, asked := all.mu.withdrawing[r.p]
	all.mu.withdrawing[r.p] = leaderEpoch
	all.mu.Unlock()
	if !asked || was != leaderEpoch {
		all.wake()
	}
}

// EndLostTail implements [repair.Replica], by a batch without records.
func (r repairable) EndLostTail(leaderEpoch int32) error {
	batch := record.NewBuilder(nil, record.BatchOptions{}).Bytes()
	h, err := record.ParseHeader(batch)
	if err == nil {
		_, err = r.p.Append(batch, h, AppendOptions{LeaderEpoch: leaderEpoch, Acks: 1, Coordinator: true})
	}
	if errors.As(err, new(*ReadOnlyError)) { // the mirror's source supplies the next batch
		return nil
	}
	return err
}

// IntegrityChanged implements [repair.Replica].
func (r repairable) IntegrityChanged() {
	r.p.awaited.forgetRepaired(r.p.Integrity())
	r.p.watermarks.publishStable()
}

// Some clients exit at CORRUPT_MESSAGE, and a repair from an intact replica takes seconds. So a
// consumer that reaches corrupt records waits for their repair, as for records that are yet to be
// written.

// repairTimeout is how long consumers wait for the repair of a range, from when the first one has
// reached it. After that they get the error: the replicas that have the records may be down.
const repairTimeout = 30 * time.Second

// awaitedRepairs are the ranges at which consumers have waited. The zero value has none.
type awaitedRepairs struct {
	mu struct {
		sync.Mutex
		ranges []awaitedRepair
	}
}

type awaitedRepair struct {
	to    int64 // the offset at which the range ends
	since time.Time
}

// isOverdue notes that a consumer has reached the range that ends at an offset, and reports whether
// the first one did so more than repairTimeout ago.
func (a *awaitedRepairs) isOverdue(to int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.mu.ranges, func(r awaitedRepair) bool { return r.to == to })
	if i < 0 {
		a.mu.ranges = append(a.mu.ranges, awaitedRepair{to, time.Now()})
		return false
	}
	return time.Since(a.mu.ranges[i].since) >= repairTimeout
}

// forgetRepaired forgets the ranges that a log no longer has.
func (a *awaitedRepairs) forgetRepaired(known *integrity.State) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.ranges = slices.DeleteFunc(a.mu.ranges, func(awaited awaitedRepair) bool {
		return !slices.ContainsFunc(known.Ranges, func(r integrity.Range) bool { return r.To == awaited.to })
	})
}

// expectsRepair reports whether a consumer waits, instead of getting the error of its read. known
// is the log's integrity before that read.
func (p *Partition) expectsRepair(v *view, known *integrity.State, err error) bool {
	corrupt, ok := errors.AsType[*storage.CorruptError](err)
	if !ok || p.hasNoSource(v) {
		return false
	}
	if corrupt.Next > 0 { // a read skips a range that is given up, and returns no error
		return !p.awaited.isOverdue(corrupt.Next)
	}
	// The error at unresolved transactions names no range. Any repair may resolve them.
	return slices.ContainsFunc(known.Ranges, func(r integrity.Range) bool { return !known.IsGivenUp(r) && !p.awaited.isOverdue(r.To) })
}
