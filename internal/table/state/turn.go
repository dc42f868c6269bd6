// Package state decides what a table's writer commits, and when it pauses. It is a pure machine;
// package table/writer drives it.
//
// A [Turn] begins with what the table stores, is told what the topic returns, and yields the
// progress to commit with the rows. No state outlives it. That is all the handling that a crash, a
// second writer or a commit with an unknown outcome needs: the catalog accepts a commit only on the
// snapshot that its turn began with, and the next turn begins with whichever commit has won.
//
// An offset moves past a committed record only with its row, or with a remedy that a user has given
// for that [Incident].
package state

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

// ErrTruncated says that the log has lost records which the turn may have read. The table does not
// have them, so the turn is dropped without a pause.
var ErrTruncated = errors.New("the log was truncated while it was read")

// A Turn is the work for one commit. After an error of any method the writer stops reading. If that
// is an *Incident, it commits if [Turn.Commits], and then pauses.
type Turn struct {
	table    table.Assignment
	evidence string
	bounds   []table.Bounds
	began    time.Time
	next     progress
	first    bool           // the table has no progress yet
	read     map[int32]bool // the partitions that Advance has moved
	// unchecked are the partitions that a remedy must still be applied to.
	unchecked map[int32]bool
	changed   bool
	truncated bool
	compacted protocol.TableCompacted // see Missed
}

// Begin starts a turn. bounds has an element for each partition of the topic, and was requested at
// now. The error is an *Incident, or that of a partition whose log start offset a new table needs.
func Begin(clusterID string, a table.Assignment, s Stored, bounds []table.Bounds, now time.Time) (*Turn, error) {
	if s.Exists && s.Owner != Owner(clusterID, a.Definition) {
		return nil, Incidentf(protocol.TableForeign, "the catalog has another table named %s.%s", a.Placement.Namespace, a.Spec.Name)
	}
	t := &Turn{table: a, evidence: s.evidence(), bounds: bounds, began: now, read: map[int32]bool{}, unchecked: map[int32]bool{}}
	if a.IsRebuilding() {
		t.restoreStage(s)
	} else if err := t.restore(s); err != nil {
		return nil, err
	}
	if t.first {
		t.next.BeganMs = now.UnixMilli()
	}
	if err := t.addPartitions(bounds); err != nil {
		return nil, err
	}
	if t.accepts(protocol.TableGap) || t.accepts(protocol.TableMissedTombstones) || t.accepts(protocol.TableDiverged) {
		t.changed = true // The commit uses the remedy up, even if its cause has gone.
		for p := range bounds {
			t.unchecked[int32(p)] = true
		}
	}
	return t, nil
}

func (t *Turn) restore(s Stored) error {
	current, currentErr := parseProgress(s.Current)
	committed, committedErr := parseProgress(s.Committed)
	switch {
	case currentErr != nil:
		return Incidentf(protocol.TableUnsupported, "ottla.progress of the table's snapshot is unreadable: %v", currentErr)
	case committedErr != nil:
		return Incidentf(protocol.TableUnsupported, "the table's property ottla.progress is unreadable: %v", committedErr)
	case s.Current == "" && s.HasSnapshot:
		return Incidentf(protocol.TableForeign, "the table was replaced, or rolled back to a snapshot whose offsets are no longer known")
	case current.Commit < committed.Commit && !t.accepts(protocol.TableRolledBack):
		return Incidentf(protocol.TableRolledBack, "the table was rolled back from ottla's commit %d to commit %d", committed.Commit, current.Commit)
	}
	t.next, t.first, t.changed = current, s.Current == "", s.Current != s.Committed
	t.next.Commit = max(current.Commit, committed.Commit) + 1
	return nil
}

// addPartitions starts a new table at the log start offsets. A partition that is added later starts
// at 0, since the table must have all of its records.
func (t *Turn) addPartitions(bounds []table.Bounds) error {
	for p := len(t.next.Offsets); p < len(bounds); p++ {
		var b table.Bounds
		if t.first {
			b = bounds[p]
		}
		if b.Err != nil {
			return b.Err
		}
		t.next.Offsets, t.next.Epochs, t.changed = append(t.next.Offsets, b.Start), append(t.next.Epochs, noEpoch), true
		t.next.Backfill[int32(p)] = b.End
	}
	return nil
}

func (t *Turn) keyed() bool { return t.table.Spec.Mode != protocol.TableAppend }

func (t *Turn) accepts(cause protocol.TableCause) bool { return t.table.Accepts(cause, t.evidence) }

// untouched reports whether the table depends on nothing of a partition yet.
func (t *Turn) untouched(p int32) bool { return t.first && !t.read[p] }

// Position returns where a partition is fetched next.
func (t *Turn) Position(p int32) table.Position {
	return table.Position{Partition: p, Offset: t.next.Offsets[p], Epoch: t.next.Epochs[p]}
}

// MustCheck reports whether the turn can commit only after a successful fetch of the partition. One
// incident often hits many partitions, and its remedy ends with the commit.
func (t *Turn) MustCheck(p int32) bool { return t.unchecked[p] }

// Gap reports that the records at the position are gone. Without an error it has moved past them.
func (t *Turn) Gap(p int32, gap *table.GapError) error {
	if (gap.Corrupt || !t.untouched(p)) && !t.accepts(protocol.TableGap) {
		return Incidentf(protocol.TableGap, "offsets %d to %d of partition %d were %s before the table had them", t.next.Offsets[p], gap.Start-1, p, gap.Cause())
	}
	t.move(p, gap.Start, noEpoch)
	return nil
}

// Diverged reports that the log was truncated to end. Without an error the position has moved
// there. The error is [ErrTruncated] or an *Incident.
func (t *Turn) Diverged(p int32, end int64) error {
	switch {
	case t.read[p]:
		t.truncated = true
		return fmt.Errorf("partition %d: %w", p, ErrTruncated)
	case !t.untouched(p) && !t.accepts(protocol.TableDiverged):
		return Incidentf(protocol.TableDiverged, "partition %d was truncated to offset %d, but the table has its records below %d", p, end, t.next.Offsets[p])
	}
	delete(t.next.Backfill, p) // These offsets will name other records.
	delete(t.next.Purged, p)
	t.move(p, end, noEpoch)
	return nil
}

// Fetched reports a successful fetch at the position, before its records are used. purged is
// [table.Fetched.Purged].
//
// A removed tombstone matters only if the table has read an earlier record of its key. Compaction
// removes those records delete.retention.ms before the tombstone. So for that long after a table
// began, the tombstones that go are of keys which it never saw.
func (t *Turn) Fetched(p int32, purged int64, now time.Time) error {
	if offset := t.next.Offsets[p]; t.keyed() && purged > max(offset, t.next.Purged[p]) {
		young := purged <= t.next.Backfill[p] && now.Sub(time.UnixMilli(t.next.BeganMs)) < t.table.DeleteRetention
		if offset > 0 && !young && !t.untouched(p) && !t.accepts(protocol.TableMissedTombstones) {
			return Incidentf(protocol.TableMissedTombstones, "compaction may have removed tombstones at offsets %d to %d of partition %d before the table had them", offset, purged-1, p)
		}
		t.next.Purged[p], t.changed = purged, true
	}
	delete(t.unchecked, p)
	return nil
}

// Compacted reports that a fetch at the position lacks some offsets, before its records are used.
//
// Tiered storage does not record which tombstones it has removed. But each stays for
// delete.retention.ms, so a table that had all records within that time has missed none.
func (t *Turn) Compacted(p int32, now time.Time) error {
	offset, complete := t.next.Offsets[p], time.UnixMilli(max(t.next.BeganMs, t.next.CompleteMs))
	tiered := t.table.Tiered || t.next.CompleteMs != 0
	if !t.keyed() || !tiered || offset == 0 || t.untouched(p) || now.Sub(complete) < t.table.DeleteRetention {
		return nil
	}
	if !t.accepts(protocol.TableMissedTombstones) {
		return Incidentf(protocol.TableMissedTombstones, "compaction may have removed tombstones from offset %d of partition %d on before the table had them", offset, p)
	}
	t.next.CompleteMs = now.UnixMilli()
	return nil
}

// Advance reports that the turn has the rows of all committed records below next. epoch is that of
// the batch with offset next-1. Offsets without such a record need no report of their own.
func (t *Turn) Advance(p int32, next int64, epoch int32) {
	if next > t.next.Offsets[p] {
		t.read[p] = true
		t.move(p, next, epoch)
	}
}

func (t *Turn) move(p int32, offset int64, epoch int32) {
	t.next.Offsets[p], t.next.Epochs[p], t.changed = offset, epoch, true
}

// BadRecord reports a record that cannot be applied, for a reason that names it. Without an error
// the writer skips the record.
func (t *Turn) BadRecord(p int32, offset int64, epoch int32, reason error) error {
	i := Incidentf(protocol.TableBadRecord, "%v", reason)
	i.record = fmt.Sprintf("partition %d offset %d epoch %d", p, offset, epoch)
	if t.table.Accepts(i.Cause, i.record) {
		return nil
	}
	return i
}

// Commits reports whether the turn is to be committed. Otherwise its rows are dropped.
func (t *Turn) Commits() bool { return t.changed && !t.truncated && len(t.unchecked) == 0 }

// Changes returns what the previous turn has passed to [Turn.Progress].
func (t *Turn) Changes() []byte { return t.next.Changes }

// Progress returns the text to commit together with the turn's rows. changes is JSON, or nil.
func (t *Turn) Progress(changes []byte) string {
	p := t.next
	p.Changes = changes
	reached := func(offset int64, b table.Bounds) bool { return b.Err == nil && offset >= b.End }
	switch tiered, complete := t.keyed() && t.table.Tiered, slices.EqualFunc(p.Offsets, t.bounds, reached); {
	case tiered && complete:
		p.CompleteMs = t.began.UnixMilli()
	case tiered:
		p.CompleteMs = max(p.CompleteMs, p.BeganMs)
	case complete:
		p.CompleteMs = 0
	}
	return p.encode()
}
