package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/ratelimit"
	"ottla/internal/base/sleep"
	"ottla/internal/record"
	"ottla/internal/storage/compaction"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// CompactionConfig says how a Dir compacts logs.
type CompactionConfig struct {
	Backoff time.Duration // log.cleaner.backoff.ms: the wait where nothing is to be compacted
	Memory  int64         // log.cleaner.dedupe.buffer.size, bytes
	Rate    float64       // log.cleaner.io.max.bytes.per.second, of what is read
	// ForgetEpochs allows the removal of old leader epochs without records. All replicas must heed
	// [CompactionMarks] for that.
	ForgetEpochs bool
}

// maxCompactionRest bounds a rest.
const maxCompactionRest = time.Hour

// A rest is a time in which a log is left alone that could not be compacted. It begins at
// log.cleaner.backoff.ms, or 30 s at most, and doubles with each failure in a row: a repair takes
// seconds, but to raise log.cleaner.dedupe.buffer.size takes an operator. The repair of a segment
// ends it.
type rest struct {
	until   time.Time
	backoff sleep.Backoff
	repairs int64 // IntegrityKeeper.repairs, as of before the failure
}

// compact compacts the logs that are due, pass after pass, in the steps of a [Confirmer].
func (d *Dir) compact(ctx context.Context) {
	resting := map[*Log]rest{}
	for ctx.Err() == nil {
		busy, err := d.compactDue(d.tasks.compaction.Begin(ctx), resting)
		d.tasks.compaction.End(err)
		if busy {
			continue
		}
		wait := d.tasks.compaction.Rest(d.o.Compaction().Backoff)
		for range d.tasks.uncompacted.Range {
			wait = min(wait, duty.RetryGrace)
		}
		d.awaitRequest(ctx, wait)
	}
}

// compactDue is one pass. busy says that logs were due, and all were compacted. The error is that
// of the barrier; those of single logs are in dirTasks.uncompacted.
func (d *Dir) compactDue(ctx context.Context, resting map[*Log]rest) (busy bool, err error) {
	due := d.due(resting)
	if len(due) == 0 {
		return false, nil
	}
	if err := d.o.Confirmer.Barrier(ctx); err != nil {
		for i := range due {
			due[i].l.request.failure.Set(unconfirmed(err))
		}
		return false, unconfirmed(err)
	}
	duty.Complete(ctx)
	for i := range due {
		due[i].l.request.failure.Set(nil)
	}
	busy = true
	for i := range due {
		busy = d.compactLog(ctx, &due[i], resting) && busy
	}
	return busy, nil
}

// compactLog compacts a log that was chosen before a barrier, and reports whether it did.
func (d *Dir) compactLog(ctx context.Context, chosen *dirt, resting map[*Log]rest) bool {
	if ctx.Err() != nil || !chosen.basis.Holds() {
		return false
	}
	l, repairs := chosen.l, chosen.l.integrity.repairs.Load()
	before, begun := l.Size(), time.Now()
	err := chosen.compact(ctx, d.o.Compaction())
	switch {
	case err == nil:
		delete(resting, l)
		d.tasks.uncompacted.Delete(l)
		l.logger.Info("compacted", "bytes", before, "left", l.Size(), "upTo", l.compaction.CompactedTo(), "duration", time.Since(begun).String())
	case ctx.Err() != nil, l.dir.usable() != nil: // it is gone
	case errors.Is(err, errChanged): // the next round will do
	default:
		if corrupt, ok := errors.AsType[*CorruptError](err); ok {
			err = errors.Join(err, l.checkAround(corrupt))
		}
		l.logger.Error("log cannot be compacted now; all its records stay", "error", err.Error())
		d.tasks.noteUncompacted(l, err)
		l.request.failure.Set(err)
		if !segment.Exhausted(err) {
			r := resting[l]
			r.backoff.Min, r.backoff.Max = min(max(d.o.Compaction().Backoff, time.Second), duty.RetryGrace), maxCompactionRest
			r.until, r.repairs = time.Now().Add(r.backoff.Next()), repairs
			resting[l] = r
		}
	}
	return err == nil
}

// due returns the logs that are to be compacted, the one with most to gain first. It forgets the
// failures of those that are gone, or need no compaction any more.
func (d *Dir) due(resting map[*Log]rest) (due []dirt) {
	hw, now, owed := d.HighWatermarks(), time.Now(), map[*Log]bool{}
	for _, l := range d.Logs() {
		basis, ok := d.o.Confirmer.Basis(l)
		if !ok || !l.Config().CleanupCompact || l.dir.usable() != nil || l.remote.IsTiered() && !l.remote.mayCompact.Load() {
			continue
		}
		dirty, err := basis.hold.limitDirt(now, hw[l.tp])
		err = cmp.Or(err, l.rollForCompaction(now)) // for the next pass, when the segment is sealed
		dirty.basis, owed[l] = basis, dirty.due || err != nil
		switch {
		case now.Before(resting[l].until):
		case err != nil:
			l.logger.Warn("cannot determine whether the log needs compaction", "error", err.Error())
			d.tasks.noteUncompacted(l, err)
			l.request.failure.Set(err)
		case dirty.due:
			due = append(due, dirty)
		}
	}
	maps.DeleteFunc(resting, func(l *Log, r rest) bool { return !owed[l] || l.integrity.repairs.Load() != r.repairs })
	for l := range d.tasks.uncompacted.Range {
		if !owed[l.(*Log)] {
			d.tasks.uncompacted.Delete(l)
		}
	}
	slices.SortStableFunc(due, func(a, b dirt) int { return cmp.Compare(b.ratio, a.ratio) })
	return due
}

// A dirt is what compaction has not seen of a log yet, and whether it is time for it.
type dirt struct {
	l        *Log
	cuts     int64              // segmentSet.truncations, as of before the segments were listed
	segments []*segment.Segment // from the log's first on, that may be compacted
	from     int64              // up to where the log is compacted
	end      int64              // the first offset behind the segments
	ratio    float64            // of the bytes between the two to all
	due      bool
	basis    Basis
	chosen   time.Time // a tombstone goes only if it had expired by then, before the barrier
}

// dirt looks at the segments that are sealed, on the disk, and wholly below the last stable offset.
// So no position that a reader has lies within them. Source: Kafka's LogCleanerManager.
func (l *Log) dirt(now time.Time, hw int64) (d dirt, err error) {
	cuts, limit := l.segments.truncations.Load(), min(hw, l.RecoveryPoint())
	if p, ok := l.producers.FirstUnstable(hw); ok {
		limit = min(limit, p.Offset)
	}
	c, all := l.Config(), *l.segments.Load()
	d = dirt{l: l, chosen: now, cuts: cuts, from: l.compaction.CompactedTo(), end: all[0].Base}
	if start := l.StartOffset(); d.from < start || d.from > l.End().Offset {
		d.from = start
	}
	clean, dirty := int64(0), int64(0)
	for i, s := range all[:len(all)-1] {
		next := all[i+1].Base
		if s.Active() != nil || next > limit {
			break
		}
		if c.MinCompactionLag > 0 {
			if t, err := l.segments.retentionTime(s); err != nil || t > now.Add(-c.MinCompactionLag).UnixMilli() {
				return d, err
			}
		}
		if next <= d.from {
			clean += s.Size()
		} else if dirty += s.Size(); !d.due && c.MaxCompactionLag < math.MaxInt64 {
			first, err := firstTimestamp(s)
			if err != nil {
				return d, err
			}
			deadline := now.Add(-c.MaxCompactionLag).UnixMilli()
			d.due = first >= 0 && first < deadline || l.segments.arrivals.by(s.Base+1) < deadline
		}
		d.segments, d.end = all[:i+1], next
	}
	if dirty > 0 {
		d.ratio = float64(dirty) / float64(clean+dirty)
	}
	d.due = dirty > 0 && (d.due || d.ratio > c.MinDirtyRatio || d.from < l.remote.compactTo.Load())
	d.due = d.due || len(d.segments) > 0 && d.from < min(d.end, l.request.to.Load())
	return d, nil
}

// firstTimestamp returns the largest timestamp of a segment's first batch, ms; -1 if there is none.
func firstTimestamp(s *segment.Segment) (int64, error) {
	p, err := s.Pin()
	if err != nil {
		return 0, err
	}
	defer p.Release()
	w := p.Walk(0, s.Size())
	defer w.Close()
	h, _, err := w.Next()
	if err == io.EOF {
		return record.NoTimestamp, nil
	}
	return h.MaxTimestamp, err
}

// compact removes the records that have a later one with their key, as far as there is memory for
// the keys. Readers and appenders go on meanwhile.
func (d *dirt) compact(ctx context.Context, c CompactionConfig) error {
	if !d.l.swapping.TryLock() {
		return errChanged
	}
	defer d.l.swapping.Unlock()
	r, keys, all := round{dirt: d, ctx: ctx, rate: c.Rate, hasBatches: map[int32]bool{}}, compaction.NewKeys(c.Memory), *d.l.segments.Load()
	parts := r.parts()
	if err := keys.LearnParts(parts, d.from, abortedIn(all, d.from, d.end)); err != nil {
		return err
	}
	if keys.Next() <= d.from {
		return fmt.Errorf("one batch of %s has more keys than fit into log.cleaner.dedupe.buffer.size, %d bytes: raise that", d.l.tp, c.Memory)
	}
	if err := d.l.snapshotBeforeCompaction(d.end); err != nil {
		return err
	}
	r.filter = compaction.Filter{
		Keys: keys, Transactions: compaction.NewTransactions(abortedIn(all, d.segments[0].Base, d.end)), Now: d.chosen,
		DeleteRetention: compaction.RetentionSince(d.chosen, time.Now(), d.l.Config().DeleteRetention), Last: d.l.producers.LastBatches(), KeepEpochs: true,
		Settled: d.l.compaction.heldFrom(), LogEnd: d.l.End().Offset,
	}
	if d.l.remote.MayHaveCopies() {
		r.filter.Settled, r.filter.KeepAborted = 0, true
	}
	if c.ForgetEpochs {
		r.filter.OldEpochsEnd = d.l.epochs.get().OldEnd(min(keys.Next(), r.filter.Settled))
	}
	for i := 0; i < len(parts) && parts[i].Base < keys.Next(); {
		fit := compaction.Fit(parts[i:], d.l.Config().SegmentBytes)
		n, err := d.l.countExpiringTogether(d.segments[i : i+fit])
		if err != nil {
			return err
		}
		if err := r.rewrite(d.segments[i:i+n], parts[i:i+n]); err != nil {
			return err
		}
		i += n
	}
	if err := d.l.lock(); err != nil {
		return err
	}
	defer d.l.unlock()
	if d.l.segments.truncations.Load() != d.cuts {
		return errChanged
	}
	d.l.compaction.compactedTo.Store(keys.Next())
	d.l.epochs.update(d.l.epochs.get().Forget(min(r.filter.OldEpochsEnd, d.l.compaction.Marks().Purged-1), r.hasBatches))
	return nil
}

// A round compacts one log once.
type round struct {
	*dirt
	ctx    context.Context
	rate   float64
	filter compaction.Filter
	// hasBatches has the leader epochs of the batches that have stayed so far.
	hasBatches map[int32]bool
}

// parts returns the segments as the rules of compaction see them.
func (r *round) parts() []compaction.Part {
	parts := make([]compaction.Part, len(r.segments))
	for i, s := range r.segments {
		parts[i] = compaction.Part{Base: s.Base, Next: r.end, Size: s.Size(), Each: func(f func(*record.Header, []byte) error) error { return r.each(s, f) }}
		if i > 0 {
			parts[i-1].Next = s.Base
		}
	}
	return parts
}

// each calls f with the batches of a segment. Damage is an error: what it hides must not get lost.
func (r *round) each(s *segment.Segment, f func(h *record.Header, batch []byte) error) error {
	p, err := s.Pin()
	if err != nil && !slices.Contains(*r.l.segments.Load(), s) {
		return errChanged
	}
	if err != nil {
		return err
	}
	defer p.Release()
	file := p.FileFor(iosched.Compaction)
	if r.rate > 0 && r.rate < math.MaxInt64 {
		file = &pacedFile{file, r.ctx, ratelimit.Fixed(int64(r.rate))}
	}
	return s.Dump(file, func(b segment.DumpedBatch) error {
		if b.Err != nil {
			return b.Err
		}
		if err := r.ctx.Err(); err != nil {
			return err
		}
		duty.Advance(r.ctx)
		return f(&b.Header, b.Bytes)
	})
}

// rewrite puts a new segment in the place of some, with what is left of their parts.
func (r *round) rewrite(old []*segment.Segment, parts []compaction.Part) error {
	before, after := int64(0), int64(0)
	for _, s := range old {
		before += s.Size()
	}
	if err := r.l.space.claimForCopy(r.l, before); err != nil {
		return err
	}
	defer r.l.compaction.endPurge()
	err := r.l.swapSegments(old, r.cuts, func(a *segment.Active) error {
		r.filter.Aborted, r.filter.Purged = a.AddAborted, 0
		err := r.filter.Rewrite(parts, func(b []byte, headers []record.Header) error {
			for i := range headers {
				r.hasBatches[headers[i].LeaderEpoch] = true
			}
			_, err := a.Append(b, headers...)
			if err == nil {
				err = a.SpillAnchors()
			}
			return r.l.dir.classifyRewrite(err)
		})
		if after = a.Size(); err != nil {
			return err
		}
		return r.l.compaction.announceSwap(old[0], r.cuts, CompactionMarks{Compacted: r.filter.Keys.Next(), Purged: r.filter.Purged})
	})
	if m := r.l.health.metrics; m != nil && err == nil {
		m.compacted.Add(float64(before))
		m.compactedAway.Add(float64(max(0, before-after)))
	}
	return err
}
