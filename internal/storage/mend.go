package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// errNotYet says that a segment cannot be mended before more of the log is committed and on the
// disk.
var errNotYet = errors.New("the surrounding records are not committed yet")

// ErrBeforeFirstSegment says that the first segments of a tiered log are lost. The log lacks their
// records until [Log.ForgetCopied] is called, or it is copied from the leader again.
var ErrBeforeFirstSegment = errors.New("the records are before the first segment, and not known to be in remote storage")

// errEarlierGap says that the transactions of a segment cannot be followed yet.
var errEarlierGap = errors.New("earlier records are missing too, and have to be repaired first")

// Mend replaces the segment that damage d lies in by one that has all its records. fetch returns
// the first whole batches, in order, that another replica has of the offsets [from, to), and none
// only if that has none. It is asked about each stretch of the segment that is damaged. hw is the
// high watermark. If fetch fails the segment stays as it is, and its error is returned.
func (l *Log) Mend(d Damage, hw int64, fetch func(from, to int64) ([]byte, error)) error {
	cuts := l.cuts.Load()
	segments := *l.segments.Load()
	i := segmentAt(segments, d.From)
	if i < 0 && d.To <= segments[0].Base && d.To > l.StartOffset() {
		return ErrBeforeFirstSegment
	}
	if i < 0 {
		return l.forgetMended(d.From, d.To) // it was deleted with its segment
	}
	if segments[i].Active() != nil {
		if err := l.sealUpTo(segments[i]); err != nil {
			return err
		}
		segments = *l.segments.Load()
		if i = segmentAt(segments, d.From); i < 0 { // retention may have deleted segments meanwhile
			return errChanged
		}
	}
	s, next := segments[i], l.nextOffset(segments, i)
	limit := min(hw, l.RecoveryPoint())
	l.mu.Lock()
	if p, ok := l.mu.producers.FirstUnstable(producerstate.Visibility{HighWatermark: hw}); ok { // not the unresolved ones, which wait for this repair
		limit = min(limit, p.Offset)
	}
	l.mu.Unlock()
	if s.Active() != nil || next > limit {
		return errNotYet
	}
	gaps := l.gapsIn(l.StartOffset(), next, nil)
	lacksMarkers := len(gaps) > 0 && gaps[len(gaps)-1].From >= s.Base
	if lacksMarkers && gaps[0].From < s.Base {
		return errEarlierGap
	}
	if !l.exchanging.TryLock() {
		return errChanged
	}
	defer l.exchanging.Unlock()
	filled := slices.DeleteFunc(l.Damage(), func(d Damage) bool { return d.From < s.Base || d.To > next })
	err := l.exchange([]*segment.Segment{s}, cuts, func(a *segment.Active) error {
		err := l.rebuild(a, s, next, fetch)
		if err == nil && lacksMarkers {
			err = l.indexRepairedTxns(a, next)
		}
		if err == nil { // compaction has not seen the keys of what comes back; the exchange notes that first
			l.compacted.Store(min(l.compacted.Load(), s.Base))
		}
		return err
	})
	if err == nil {
		err = l.resolveRepaired(filled)
	}
	if err == nil {
		err = l.forgetMended(s.Base, next)
	}
	if err != nil {
		return err
	}
	return l.replayRepaired()
}

// ForgetCopied forgets damage before the first segment, since remote storage has these records.
// [Log.CopiedTo] is no evidence of that: it counts from the first segment on.
func (l *Log) ForgetCopied(d Damage) error { return l.forgetMended(d.From, d.To) }

// sealUpTo begins a new segment if s takes the appends, and has those before it sealed.
func (l *Log) sealUpTo(s *segment.Segment) error {
	if err := l.lock(); err != nil {
		return err
	}
	var err error
	if l.active() == s.Active() {
		_, err = l.roll(l.End().Offset, time.Now().UnixMilli())
	}
	l.unlock()
	if err != nil {
		return err
	}
	return l.Flush(l.End().Offset)
}

// rebuild appends to a what is in a segment, with what fetch returns where that is damaged. next is
// the first offset behind the segment.
func (l *Log) rebuild(a *segment.Active, s *segment.Segment, next int64, fetch func(from, to int64) ([]byte, error)) error {
	p, err := s.Pin()
	if err != nil {
		return errors.Join(errChanged, err)
	}
	defer p.Release()
	for _, t := range s.Aborted() {
		a.AddAborted(t)
	}
	due := s.Base
	fill := func(damaged bool, to int64) error {
		if !damaged && !l.lacks(due, to) {
			return nil // compaction has left a gap
		}
		return l.appendFetched(a, due, to, fetch)
	}
	damaged := false
	err = s.Dump(segment.Overlook(p.File()), func(b segment.DumpedBatch) error {
		if b.Err != nil {
			damaged = true
			return nil
		}
		if err := fill(damaged, b.Header.BaseOffset); err != nil {
			return err
		}
		damaged, due = false, b.Header.NextOffset()
		_, err := a.Append(b.Bytes, b.Header)
		return l.judgeCompaction(err)
	})
	if err != nil {
		return err
	}
	return fill(damaged, next)
}

// appendFetched appends to a what fetch returns of the offsets [from, to).
func (l *Log) appendFetched(a *segment.Active, from, to int64, fetch func(from, to int64) ([]byte, error)) error {
	for max(from, l.StartOffset()) < to {
		b, err := fetch(max(from, l.StartOffset()), to)
		if err != nil {
			return err
		}
		headers, _, err := checkBatches(b, from)
		if err != nil || len(headers) == 0 {
			return err
		}
		if from = headers[len(headers)-1].NextOffset(); from > to {
			return &UnexpectedOffsetError{Got: from, Want: to}
		}
		if _, err := a.Append(b, headers...); err != nil {
			return l.judgeCompaction(err)
		}
	}
	return nil
}

// indexRepairedTxns completes the transaction index of a, a repaired segment that ends at offset
// next: the entries may have been lost with the records. If another gap follows, the transactions
// that are open there become unresolved.
func (l *Log) indexRepairedTxns(a *segment.Active, next int64) error {
	state, err := l.producersAt(a.Base)
	if err == nil {
		err = state.replay(a.Segment, a.Base, next)
	}
	if err != nil {
		return err
	}
	gaps := l.gapsIn(next, next+1, nil)
	if len(gaps) == 0 {
		return nil
	}
	state.interrupt(gaps[0].From, gaps[0].To)
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	return l.addUnresolved(state.unresolved)
}

// SetRepairing says whether other replicas are expected to repair the log's damage soon.
func (l *Log) SetRepairing(repairing bool) { l.repairing.Store(repairing) }

// AwaitedGap returns the first missing records at or behind offset, while they are being repaired.
// A read passes over missing records without an error, so its caller has to stop there. Without a
// repair AwaitedGap takes no lock.
func (l *Log) AwaitedGap(offset int64) (gap Damage, ok bool) {
	if !l.repairing.Load() {
		return gap, false
	}
	for _, d := range l.Damage() {
		if d.Kept != "" && d.To > offset && d.To > l.LocalStart() && (!ok || d.From < gap.From) {
			gap, ok = d, true
		}
	}
	return gap, ok
}

// lacks reports whether records from offset from up to to are known to be missing.
func (l *Log) lacks(from, to int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.mu.damage, func(d Damage) bool { return d.From < to && d.To > from })
}

// forgetMended forgets the damage in the offsets [from, to), and what was kept of it.
func (l *Log) forgetMended(from, to int64) error {
	var kept []string
	l.mu.Lock()
	l.mu.damage = slices.DeleteFunc(l.mu.damage, func(d Damage) bool {
		gone := d.From >= from && d.From < to
		if gone && d.Kept != "" {
			kept = append(kept, d.Kept)
		}
		return gone
	})
	l.mu.Unlock()
	l.logger.Info("repaired corrupt records from another replica", "from", from, "to", to)
	for _, path := range kept {
		if err := l.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", path, err) // the next start sees that the records are there
		}
	}
	return nil
}

// OnDamage sets the one function that is called when records were found to be unreadable, from
// whichever goroutine found it, with no lock held. It must not block.
func (l *Log) OnDamage(f func()) {
	l.mu.Lock()
	l.mu.onDamage = f
	l.mu.Unlock()
}
