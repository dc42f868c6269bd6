package storage

import (
	"cmp"
	"fmt"
	"slices"

	"ottla/internal/storage/segment"
)

// Recovery rebuilds the state of transactions from the batches of the log. If records are missing
// there, a transaction that was open before the gap may have ended in it. To carry it on would give
// it the outcome of its producer's next transaction: committed records would be hidden, or aborted
// ones served. So such transactions end at the gap with an unknown outcome, and are unresolved:
//
//   - The last stable offset stays at their first record. That also holds back compaction and
//     copies to remote storage. A read_committed reader that gets there is told why.
//   - No follower copies the log across the gap, since it could not tell that anything is missing.
//   - Transactions behind the gap are tracked as usual.
//
// They are resolved when the gap is repaired from another replica, when the log is truncated below
// it, or when the log start offset reaches it. An operator may also delete their file, and so
// accept as committed what the transaction index does not list as aborted.

// UnresolvedTxns are the transactions that were open where records are missing from a log.
type UnresolvedTxns struct {
	First    int64 // the first offset of the oldest one
	From, To int64 // the missing offsets; equal if the log's tail was lost and other records follow
}

// unresolvedFile is the name of an empty file in the log's directory, with First, From and To. It
// is written before any producer snapshot, which does not name these transactions. It is ours;
// Apache ignores it.
const unresolvedFile = "ottla-unresolved-%d-%d-%d"

func (u UnresolvedTxns) fileName() string { return fmt.Sprintf(unresolvedFile, u.First, u.From, u.To) }

// parseUnresolved is the reverse of fileName. ok is false for another file.
func parseUnresolved(name string) (u UnresolvedTxns, ok bool) {
	if len(name) == 0 || name[0] != unresolvedFile[0] { // most are segments, and Sscanf is slow
		return u, false
	}
	_, err := fmt.Sscanf(name, unresolvedFile, &u.First, &u.From, &u.To)
	return u, err == nil && u.fileName() == name
}

// String returns the cause and the remedies, for an operator.
func (u UnresolvedTxns) String() string {
	return fmt.Sprintf("it is unknown whether the transactions between offsets %d and %d were committed, since their markers may be among lost records. "+
		"Unless another replica repairs that, delete the records before offset %d, "+
		"or stop the broker and delete the partition's file %s to accept them as committed", u.First, u.From, u.From, u.fileName())
}

// interrupt ends the open transactions at a gap of offsets [from, to), as unresolved ones.
func (s *producers) interrupt(from, to int64) {
	if first, ok := s.EndOpenTxns(); ok {
		s.unresolved = append(s.unresolved, UnresolvedTxns{First: first, From: from, To: to})
	}
}

// firstUnresolved returns the first unresolved transactions that have records from offset start on.
func (s *producers) firstUnresolved(start int64) (UnresolvedTxns, bool) {
	for _, u := range s.unresolved {
		if u.From > start {
			return u, true
		}
	}
	return UnresolvedTxns{}, false
}

// Unresolved returns the log's first transactions whose outcome is unknown; ok is false if there
// are none.
func (l *Log) Unresolved() (u UnresolvedTxns, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.firstUnresolved(l.StartOffset())
}

// InterruptTxnsOfLostTail makes the open transactions unresolved, if the log has lost records at
// its end that were once whole on the disk. It is for a log without another replica, before its
// first append: the markers may have been in the tail, and no coordinator sends them again.
// foundIncomplete says that the log was marked as incomplete when it was opened. That mark may be
// all that is left of a loss which an earlier start has found.
//
// After an *ExhaustedError it must be called again before any append. A lost tail leaves no gap, so
// only the file of the transactions tells a later start where it was.
func (l *Log) InterruptTxnsOfLostTail(foundIncomplete bool) error {
	end := l.End().Offset
	if _, open := l.FirstUnstable(end); !open {
		return nil
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if _, lost := l.LostTo(); !lost && !foundIncomplete {
		if corrupt, err := l.active().TailMayHideMarker(end); err != nil || !corrupt {
			return err
		}
	}
	l.mu.Lock()
	l.mu.producers.interrupt(end, end)
	l.mu.Unlock()
	return l.addUnresolved(nil)
}

// addUnresolved adds to the log's unresolved transactions, and reports and saves all of them. Both
// slots are held.
func (l *Log) addUnresolved(more []UnresolvedTxns) error {
	l.mu.Lock()
	list := mergeUnresolved(l.mu.producers.unresolved, more)
	l.mu.producers.unresolved = list
	l.mu.Unlock()
	l.reportUnresolved(list)
	if err := l.saveUnresolved(list); err != nil {
		return l.health.judge(err)
	}
	return nil
}

// unresolvedTxns returns all unresolved transactions, also deleted ones. It must not be changed.
func (l *Log) unresolvedTxns() []UnresolvedTxns {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.unresolved
}

func (l *Log) reportUnresolved(list []UnresolvedTxns) {
	for _, u := range list {
		if u.From > l.StartOffset() {
			l.logger.Error("read_committed consumers are stopped at unresolved transactions", "offset", u.First, "reason", u.String())
		}
	}
}

// saveUnresolved makes sure that unresolved transactions have their files. The flush slot is held.
func (l *Log) saveUnresolved(list []UnresolvedTxns) error {
	for _, u := range list {
		if err := l.ensureEmptyFile(u.fileName()); err != nil {
			return fmt.Errorf("record unresolved transactions: %w", err)
		}
	}
	return nil
}

// mergeUnresolved returns a new list with the entries of two, each once, ordered by their gaps.
func mergeUnresolved(x, y []UnresolvedTxns) []UnresolvedTxns {
	all := slices.Concat(x, y)
	slices.SortFunc(all, func(a, b UnresolvedTxns) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.First, b.First))
	})
	return slices.Compact(all)
}

// keepUnresolved sets the unresolved transactions of a rebuilt state: those that its replay has
// found, and those of carried. It removes the files of the others in saved.
func (l *Log) keepUnresolved(state *producers, carried, saved []UnresolvedTxns) error {
	state.unresolved = mergeUnresolved(carried, state.unresolved)
	l.reportUnresolved(state.unresolved)
	if err := l.saveUnresolved(state.unresolved); err != nil && !segment.Exhausted(err) { // else the next snapshot does it
		return err
	}
	for _, u := range saved {
		if slices.Contains(state.unresolved, u) {
			continue
		}
		if err := l.removeAfterSnapshots(u.fileName()); err != nil {
			return err
		}
	}
	return nil
}

// isRepaired reports whether the log has records in the gap again. A gap that is still corrupt
// becomes known as damage by this, so that its repair begins.
func (l *Log) isRepaired(u UnresolvedTxns) bool {
	s, err := l.Read(u.From, 1, l.End(), true) // checks the whole batch
	defer s.Release()
	return err == nil && s.pin != nil && s.FirstOffset < u.To
}

// resolveRepaired rebuilds the producer state if it has unresolved transactions, after a repair of
// the gaps filled.
func (l *Log) resolveRepaired(filled []Damage) error {
	if _, ok := l.Unresolved(); !ok {
		return nil
	}
	return l.rebuildProducers(filled...)
}

// MissingAbortMarker returns the first offset of the first gap in which the marker of one of the
// aborted transactions is missing; ok is false if none is. A consumer takes all records of the
// producer for aborted until it meets the marker or the end of the response. So a response must end
// at that offset.
func (l *Log) MissingAbortMarker(aborted []AbortedTxn) (offset int64, ok bool) {
	if len(aborted) == 0 {
		return 0, false
	}
	for _, d := range l.Damage() {
		lost := func(a AbortedTxn) bool { return d.From <= a.LastOffset && a.LastOffset < d.To }
		if (!ok || d.From < offset) && slices.ContainsFunc(aborted, lost) {
			offset, ok = d.From, true
		}
	}
	return offset, ok
}
