//go:build slow

package system

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/protocol"
)

// Below its offsets, an append table has each committed record once, and a last-value table the
// last of each key. A table may lack a record only if
//
//   - compaction may have removed it by the commit that passed its offset, and then an append
//     table is inexact;
//   - or it may have been deleted by then, and that commit came first or after an accepted gap;
//   - or it may have been deleted since, and the table was rebuilt;
//   - or its timestamp is older than the table's retention.

// A tableHistory is what a tableOperator has seen. The oracle reads it with the history locked.
type tableHistory struct {
	history  *history
	spec     protocol.TableSpec
	readings []*tableReading // at each pause, and at rest
}

// judge returns the first violation, or nil. The history has learned all offsets and outcomes.
func (t *tableHistory) judge() *violation {
	if t.history.beyondBudget || !t.history.lastVolatileLoss.IsZero() {
		return nil
	}
	for _, r := range t.readings {
		if v := t.checkReading(r); v != nil {
			v.detail = fmt.Sprintf("table %s at the offsets %v: %s", t.spec.Name, r.offsets, v.detail)
			return v
		}
	}
	return nil
}

func (t *tableHistory) checkReading(r *tableReading) *violation {
	partitions := slices.DeleteFunc(slices.Clone(t.history.partitions), func(p *partition) bool { return !p.feeds(r.Table) })
	if r.IsPaused() && !slices.ContainsFunc(partitions, func(p *partition) bool { return t.explainsPause(r, p) }) {
		return violationf("table-pause", "nothing explains the cause %s: %s", r.Pause.Cause, r.Pause.Message)
	}
	checkRows := t.checkAppended
	if t.spec.Mode == protocol.TableLastValue {
		checkRows = t.checkCurrent
	}
	for _, p := range partitions {
		if v := cmp.Or(checkRowsCommitted(r, p), checkRows(r, p)); v != nil && !p.unclean {
			return v
		}
	}
	return nil
}

// explainsPause reports whether the history of a partition has the cause of a pause.
func (t *tableHistory) explainsPause(r *tableReading, p *partition) bool {
	keyed, next := t.spec.Mode != protocol.TableAppend, r.offsets.of(p)
	if r.IsRebuilding() { // It has offsets of its own, from the log start on.
		next = 0
	}
	// The marker of a transaction may be unread though its records are not.
	unread := func(e *entry) bool { return e.offset >= next || e.txn != nil || e.mayBeElsewhere() }
	switch r.Pause.Cause {
	case protocol.TableByUser:
		return slices.Contains(t.history.pausedTables, t.spec.Name)
	case protocol.TableNoSpace:
		return t.history.fullTableDisk
	case protocol.TableTopicDeleted:
		return p.deleted
	case protocol.TableDiverged:
		return p.unclean
	case protocol.TableBadRecord: // Only their timestamps order a key's records in two partitions.
		return keyed && slices.ContainsFunc(t.history.entries, func(other *entry) bool {
			sameKey := func(e *entry) bool { return e.key == other.key }
			return other.partition != p && other.partition.topicID == p.topicID && slices.ContainsFunc(p.entries, sameKey)
		})
	case protocol.TableGap:
		kept := func(e *entry) bool { return e.offset == next && !e.mayBeDeleted(r.at) && !e.mayBeCompacted(r.at) }
		deleted := func(e *entry) bool { return unread(e) && e.mayBeDeleted(r.at) }
		lost := t.history.damaged && strings.Contains(r.Pause.Message, "corruption") && slices.ContainsFunc(p.entries, deleted)
		// Retention deletes a segment by the records that compaction has left in it.
		mayMoveStart := func(e *entry) bool { return deleted(e) || p.topic.everHadPolicy("compact") && e.mayBeDeleted(r.at) }
		return lost || p.unclean || p.trimmedTo() > next || slices.ContainsFunc(p.entries, mayMoveStart) && !slices.ContainsFunc(p.entries, kept)
	case protocol.TableMissedTombstones:
		tiered := p.topic.settings["remote.storage.enable"].everHad("true") // the writer goes by time alone
		return keyed && p.topic.everHadPolicy("compact") && slices.ContainsFunc(p.entries, func(e *entry) bool {
			expired := (e.tombstone || e.txn != nil) && r.at.Sub(e.sent) >= p.topic.deleteRetention()
			return (unread(e) || p.unclean) && (expired || tiered && e.mayBeCompacted(r.at))
		})
	}
	return false
}

// mayBeElsewhere reports whether a record may have an offset that no client has seen.
func (e *entry) mayBeElsewhere() bool { return e.offset < 0 || !e.idempotent }

func (t *tableHistory) rebuilt() bool { return slices.Contains(t.history.rebuiltTables, t.spec.Name) }

func (t *tableHistory) pausedWith(cause protocol.TableCause) bool {
	return slices.ContainsFunc(t.readings, func(r *tableReading) bool { return r.Pause.Cause == cause })
}

// passing returns the commit that has passed a record, and whether it was the first or followed an
// accepted gap.
func (t *tableHistory) passing(r *tableReading, e *entry) (_ tableCommit, accepted bool) {
	i := slices.IndexFunc(r.commits, func(c tableCommit) bool { return c.offsets.of(e.partition) > e.offset })
	return r.commits[i], i == 0 || slices.ContainsFunc(t.readings, func(paused *tableReading) bool {
		return paused.Pause.Cause == protocol.TableGap && slices.Equal(paused.offsets, r.commits[i-1].offsets)
	})
}

// owes reports whether a table must have read a record, unless compaction has removed it.
func (t *tableHistory) owes(r *tableReading, e *entry) bool {
	if e.offset < 0 || e.offset >= r.offsets.of(e.partition) || e.outcome() != committed {
		return false
	}
	commit, accepted := t.passing(r, e)
	skipped := accepted && e.mayBeDeleted(commit.at) || t.rebuilt() && (e.mayBeDeleted(r.at) || e.mayBeBeyondRepair(r.at))
	expired := t.spec.RetentionMs != 0 && r.at.Sub(e.timestamp).Milliseconds() > t.spec.RetentionMs
	return !skipped && !expired && !e.mayBeBeyondRepair(commit.at)
}

// checkRowsCommitted finds rows of transactions that their producer or a leader calls aborted.
func checkRowsCommitted(r *tableReading, p *partition) *violation {
	for _, row := range r.rows {
		hides := func(log reading) bool {
			s, ok := log.at(row.offset)
			return ok && s.hidden
		}
		if row.partition == p && (row.outcome() == aborted || row.outcome() == undecided && slices.ContainsFunc(p.readings, hides)) {
			return violationf("table-aborted", "%v was aborted, and has a row", row.entry)
		}
	}
	return nil
}

// checkAppended finds the duplicates and gaps of an append table.
func (t *tableHistory) checkAppended(r *tableReading, p *partition) *violation {
	byOffset, start := map[int64]*entry{}, p.highestLogStart()
	for _, row := range r.rows {
		switch {
		case row.partition != p:
			continue
		case byOffset[row.at] != nil:
			return violationf("table-duplicate", "offset %d of %v has two rows", row.at, p)
		case row.at >= r.offsets.of(p):
			return violationf("table-duplicate", "offset %d of %v has a row, and will be read again", row.at, p)
		case row.at != row.offset && !row.mayBeElsewhere() && min(row.at, row.offset) >= start && !p.deleted: // as in checkOffsets
			return violationf("table-duplicate", "%v has a row at offset %d", row.entry, row.at)
		}
		byOffset[row.at] = row.entry
	}
	for _, e := range p.entries {
		if byOffset[e.offset] == e || !t.owes(r, e) {
			continue
		}
		if commit, _ := t.passing(r, e); byOffset[e.offset] != nil || !e.mayBeCompacted(commit.at) {
			return violationf("table-gap", "%v has no row", e)
		}
		if r.hidesCompaction(e) {
			return violationf("table-gap", "%v has no row, and the table is not inexact", e)
		}
	}
	return nil
}

// checkCurrent finds keys of a last-value table that have two rows, an outdated one, or none.
func (t *tableHistory) checkCurrent(r *tableReading, p *partition) *violation {
	byKey, start := map[string]*entry{}, p.highestLogStart()
	for _, row := range r.rows {
		if byKey[row.key] != nil {
			return violationf("table-duplicate", "key %s has two rows", row.key)
		}
		byKey[row.key] = row.entry
	}
	rivals := map[string][]*entry{}
	for _, e := range t.history.entries {
		if e.partition.topicID == p.topicID && e.outcome() != aborted && !e.sent.After(r.at) {
			rivals[e.key] = append(rivals[e.key], e)
		}
	}
	for _, e := range p.entries {
		row := byKey[e.key]
		if row == e || row == nil && e.tombstone || !t.owes(r, e) {
			continue
		}
		replaces := func(other *entry) bool {
			if other.partition == p && (other.offset > e.offset || other.offset < 0) {
				return true
			}
			// Partitions have no common order, and an earlier record may have been appended again.
			unordered := other.partition != p || !other.idempotent || other.offset < start || p.deleted
			return unordered && (other == row || other.tombstone && row == nil)
		}
		missed := e.tombstone && e.mayBeCompacted(r.at) && t.pausedWith(protocol.TableMissedTombstones)
		if !missed && !slices.ContainsFunc(rivals[e.key], replaces) {
			return violationf("table-gap", "%v is the last of its key, whose row is %v", e, row)
		}
	}
	return nil
}
