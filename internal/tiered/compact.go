package tiered

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/compaction"
	"ottla/internal/storage/segment"
)

// Compacted topics are compacted twice: on the disk by package storage, and what is copied here.
// Both decide by the rules of package compaction. Segments are copied once they are compacted, each
// with the offset up to which that was so (CompactedTo). Later records may replace or delete some
// in them. Until a round here has removed those, the later ones stay, wherever they are: else a
// deleted value would rise again. Up to where that is done, the Tier tells each log as "settled".
//
// All replicas share the store, and an unclean election may lose the records that replaced others.
// The elected replica must still find the values that it had. So no replica gives up its segments
// for copies that were compacted by records which it lacks. And while a replica is out of sync,
// compaction leaves the recent segments of the store alone, see compactable.

// minAbsence is the least time for which compaction of the store waits for a replica.
const minAbsence = 15 * time.Minute

// compactable returns the first segments of a leader's path, as far as they may replace what the
// store has. While a replica is out of sync, those are the ones that have been in the store for
// delete.retention.ms, and for minAbsence at least. So a dead replica delays compaction, and does
// not stop it.
func compactable(path []*Segment, r Replica, now time.Time) []*Segment {
	if r.AllInSync {
		return path
	}
	wait := max(r.Log.Config().DeleteRetention, minAbsence)
	if i := slices.IndexFunc(path, func(s *Segment) bool { return now.Sub(s.Changed) < wait }); i >= 0 {
		return path[:i]
	}
	return path
}

// spareTo returns the offset up to which the store can stand in for the segments on a log's disk.
func (t *Tier) spareTo(log *storage.Log) int64 {
	to, end := log.LocalStart(), log.End().Offset
	for _, s := range t.o.Ledger.Path(partitionOf(log), to, log) {
		if s.CompactedTo > end || s.isForeignTo(log) || s.Withdrawn {
			break
		}
		to = s.endIn(log)
	}
	return to
}

// settledTo returns the first offset of a log whose record may replace or delete others that the
// segments of a path, from the log start on, still have.
func settledTo(path []*Segment, log Lineage) int64 {
	if len(path) == 0 {
		return 0
	}
	to := path[len(path)-1].endIn(log)
	for _, s := range path {
		to = min(to, max(s.compactedTo(log), s.BaseOffset)) // what lies before a segment replaces nothing in it
	}
	return to
}

// isReplaced reports whether the segments of a path are to be read in place of another one of a
// compacted log. It is not if it has other records than the log: their leader may need them.
func isReplaced(s *Segment, path []*Segment, log *storage.Log) bool {
	for _, by := range path {
		switch {
		case by.endIn(log) <= s.BaseOffset:
		case by.compactedTo(log) <= 0 || !by.replaces(s, log):
			return false
		case by.endIn(log) > s.LastOffset:
			return s.endIn(log) > s.LastOffset
		}
	}
	return false
}

func bytesOf(segments []*Segment) (n int64) {
	for _, s := range segments {
		n += s.Size
	}
	return n
}

// A round compacts once what the object store has of a log.
type round struct {
	*Tier
	ctx      context.Context
	log      *storage.Log
	epoch    int32     // in which this broker leads
	chosen   time.Time // before the barrier
	path     []*Segment
	parts    []compaction.Part // of path
	compacts compaction.Filter
}

// compactIfDue removes from the store the records of a log that others there replace or delete, if
// they are many enough, and no other log is at it. Source: Kafka's LogCleanerManager.
func (t *Tier) compactIfDue(ctx context.Context, replica Replica) error {
	log, epoch, p := replica.Log, replica.LeaderEpoch, partitionOf(replica.Log)
	path := t.o.Ledger.Path(p, log.StartOffset(), log)
	// A former leader leaves its successor's records alone: nobody would read or delete its copies.
	if slices.ContainsFunc(path, func(s *Segment) bool { return s.newestEpoch() > epoch }) {
		return nil
	}
	all := bytesOf(path)
	path = compactable(path, replica, time.Now())
	from := settledTo(path, log)
	// Followers give up nothing behind a foreign segment, until a round has replaced it.
	foreign := slices.ContainsFunc(path, func(s *Segment) bool { return s.isForeignTo(log) })
	if !foreign && !isDirty(log.Config(), path, from, time.Now()) || !t.compacting.TryLock() {
		return nil
	}
	defer t.compacting.Unlock()
	r := round{Tier: t, ctx: ctx, log: log, epoch: epoch, path: path, chosen: time.Now()}
	if t.o.Barrier(ctx) != nil || !replica.Unchanged() { // readers get a compacted copy as soon as it is recorded
		return nil
	}
	begun := time.Now()
	if err := r.run(from); err != nil {
		return err
	}
	left := t.o.Ledger.Path(p, log.StartOffset(), log)
	t.o.Logger.Info("compacted remote segments", "topic", log.Topic(), "partition", log.Partition(), "bytes", all, "left", bytesOf(left), "duration", time.Since(begun).String())
	return nil
}

// isDirty reports whether it is time to compact the segments of a path, which are compacted up to
// an offset.
func isDirty(c *storage.LogConfig, path []*Segment, from int64, now time.Time) bool {
	all, dirty, late := int64(0), int64(0), false
	for _, s := range path {
		if all += s.Size; s.LastOffset >= from {
			dirty += s.Size
			late = late || c.MaxCompactionLag < math.MaxInt64 && s.MaxTimestamp >= 0 && s.MaxTimestamp < now.Add(-c.MaxCompactionLag).UnixMilli()
		}
	}
	return dirty > 0 && (late || float64(dirty) > c.MinDirtyRatio*float64(all))
}

// run replaces the segments by compacted ones, some at a time. from is up to where all are
// compacted. After an error those that are done stay.
func (r *round) run(from int64) error {
	aborted, err := r.aborted()
	if err != nil {
		return err
	}
	next := int64(0) // not the log start, which may lie within a batch
	for _, s := range r.path {
		begin := max(next, s.BaseOffset) // the segment before may reach into this one
		next = s.endIn(r.log)
		p := compaction.Part{Base: begin, Next: next, Size: s.Size}
		p.Each = func(f func(*record.Header, []byte) error) error { return r.each(s, p.Base, p.Next, f) }
		r.parts = append(r.parts, p)
	}
	memory := r.o.CompactionMemory()
	keys := compaction.NewKeys(memory)
	if err := keys.LearnParts(r.parts, from, aborted); err != nil {
		return err
	}
	if keys.Next() <= from {
		return fmt.Errorf("one batch has more keys than fit into log.cleaner.dedupe.buffer.size, %d bytes: raise that", memory)
	}
	r.compacts = compaction.Filter{
		Keys: keys, Transactions: compaction.NewTransactions(aborted), Now: r.chosen,
		DeleteRetention: compaction.RetentionSince(r.chosen, time.Now(), r.log.Config().DeleteRetention),
		Last:            func(*record.Header) bool { return false }, Settled: from, // the producers are in the snapshots
	}
	for i := 0; i < len(r.parts) && r.parts[i].Base < keys.Next(); {
		j := i + compaction.Fit(r.parts[i:], r.log.Config().SegmentBytes)
		if slices.ContainsFunc(r.path[i:j], func(s *Segment) bool { return s.compactedTo(r.log) < keys.Next() }) { // else an earlier round came so far
			if err := r.replace(i, j); err != nil {
				return err
			}
		}
		i = j
	}
	return nil
}

// aborted returns all aborted transactions that have, or had, records in the segments.
func (r *round) aborted() (all []storage.AbortedTxn, err error) {
	for _, s := range r.path {
		if s.NoneAborted {
			continue
		}
		c, err := r.contentsNow(r.ctx, s)
		if err != nil {
			return nil, err
		}
		all = append(all, c.aborted...)
	}
	// Segments that were copied before the topic was compacted may end between a transaction and
	// its marker.
	end := r.path[len(r.path)-1].endIn(r.log)
	later, err := r.abortedBy(func(s *Segment) (*contents, error) { return r.contentsNow(r.ctx, s) }, r.log, end, end)
	return append(all, later...), err
}

// each calls f with the batches of a segment at offsets [from, to).
func (r *round) each(s *Segment, from, to int64, f func(*record.Header, []byte) error) error {
	c, err := r.contentsNow(r.ctx, s)
	if err != nil {
		return err
	}
	for i := range c.extents {
		err := r.readExtent(r.ctx, c, i, func(b []byte, headers []record.Header) error {
			for i := range headers {
				h := &headers[i]
				if from <= h.BaseOffset && h.BaseOffset < to {
					if err := f(h, b[:h.Size()]); err != nil {
						return err
					}
				}
				b = b[h.Size():]
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// replace copies to the store what is left of the segments [i, j), as one. Then the next turn of
// the Tier deletes them.
func (r *round) replace(i, j int) error {
	first, last := r.parts[i], r.path[j-1]
	x, err := readIndexes(r.ctx, r.o.Store, last)
	if err != nil {
		return &StoreError{last.SegmentName, err}
	}
	e, err := r.log.Compile(first.Base, bytesOf(r.path[i:j]), func(a *segment.Active) error {
		r.compacts.Aborted = a.AddAborted
		return r.compacts.Rewrite(r.parts[i:j], func(b []byte, headers []record.Header) error {
			_, err := a.Append(b, headers...)
			return err
		})
	})
	if err != nil {
		return err
	}
	defer e.Release()
	e.Next, e.Indexes.Producers, e.Indexes.Epochs = r.parts[j-1].Next, x.Producers, x.Epochs
	for k, s := range r.path[i:j] {
		for _, began := range s.Epochs {
			if began.Offset >= r.parts[i+k].Next { // the log has other records from there on
				break
			}
			if n := len(e.Epochs); n == 0 || e.Epochs[n-1].Epoch < began.Epoch {
				e.Epochs = append(e.Epochs, began)
			}
		}
	}
	e.Epochs[0].Offset = e.Base
	return r.copy(r.ctx, r.log, r.epoch, e, r.compacts.Keys.Next())
}
