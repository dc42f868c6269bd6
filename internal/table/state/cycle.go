// Package state decides what a table's writer commits, and when it pauses. It is a pure machine;
// package table/writer drives it.
//
// A [Cycle] begins with what the table stores, is told what the topic returns, and yields the
// progress to commit with the rows. No state outlives it. That is all the handling that a crash, a
// second writer or a commit with an unknown outcome needs: the catalog accepts a commit only on the
// snapshot that its cycle began with, and the next cycle begins with whichever commit has won.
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

// ErrTruncated says that the log has lost records which the cycle may have read. The table does not
// have them, so the cycle is dropped without a pause.
var ErrTruncated = errors.New("the log was truncated while it was read")

// A Cycle is the work for one commit. After an error of any method the writer stops reading. If
// that is an *Incident, it commits if [Cycle.Commits], and then pauses.
type Cycle struct {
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

// Begin starts a cycle. bounds has an element for each partition of the topic, and was requested at
// now. The error is an *Incident, or that of a partition whose log start offset a new table needs.
func Begin(clusterID string, a table.Assignment, s Stored, bounds []table.Bounds, now time.Time) (*Cycle, error) {
	if s.Exists && s.Owner != Owner(clusterID, a.Definition) {
		return nil, Incidentf(protocol.TableForeign, "the catalog has another table named %s.%s", a.Placement.Namespace, a.Spec.Name)
	}
	c := &Cycle{table: a, evidence: s.evidence(), bounds: bounds, began: now, read: map[int32]bool{}, unchecked: map[int32]bool{}}
	if a.IsRebuilding() {
		c.restoreStage(s)
	} else if err := c.restore(s); err != nil {
		return nil, err
	}
	if c.first {
		c.next.BeganMs = now.UnixMilli()
	}
	if err := c.addPartitions(bounds); err != nil {
		return nil, err
	}
	if c.accepts(protocol.TableGap) || c.accepts(protocol.TableMissedTombstones) || c.accepts(protocol.TableDiverged) {
		c.changed = true // The commit uses the remedy up, even if its cause has gone.
		for p := range bounds {
			c.unchecked[int32(p)] = true
		}
	}
	return c, nil
}

func (c *Cycle) restore(s Stored) error {
	current, currentErr := parseProgress(s.Current)
	committed, committedErr := parseProgress(s.Committed)
	switch {
	case currentErr != nil:
		return Incidentf(protocol.TableUnsupported, "ottla.progress of the table's snapshot is unreadable: %v", currentErr)
	case committedErr != nil:
		return Incidentf(protocol.TableUnsupported, "the table's property ottla.progress is unreadable: %v", committedErr)
	case s.Current == "" && s.HasSnapshot:
		return Incidentf(protocol.TableForeign, "the table was replaced, or rolled back to a snapshot whose offsets are no longer known")
	case current.Commit < committed.Commit && !c.accepts(protocol.TableRolledBack):
		return Incidentf(protocol.TableRolledBack, "the table was rolled back from ottla's commit %d to commit %d", committed.Commit, current.Commit)
	}
	c.next, c.first, c.changed = current, s.Current == "", s.Current != s.Committed
	c.next.Commit = max(current.Commit, committed.Commit) + 1
	return nil
}

// addPartitions starts a new table at the log start offsets. A partition that is added later starts
// at 0, since the table must have all of its records.
func (c *Cycle) addPartitions(bounds []table.Bounds) error {
	for p := len(c.next.Offsets); p < len(bounds); p++ {
		var b table.Bounds
		if c.first {
			b = bounds[p]
		}
		if b.Err != nil {
			return b.Err
		}
		c.next.Offsets, c.next.Epochs, c.changed = append(c.next.Offsets, b.Start), append(c.next.Epochs, noEpoch), true
		c.next.Backfill[int32(p)] = b.End
	}
	return nil
}

func (c *Cycle) keyed() bool { return c.table.Spec.Mode != protocol.TableAppend }

func (c *Cycle) accepts(cause protocol.TableCause) bool { return c.table.Accepts(cause, c.evidence) }

// untouched reports whether the table depends on nothing of a partition yet.
func (c *Cycle) untouched(p int32) bool { return c.first && !c.read[p] }

// Position returns where a partition is fetched next.
func (c *Cycle) Position(p int32) table.Position {
	return table.Position{Partition: p, Offset: c.next.Offsets[p], Epoch: c.next.Epochs[p]}
}

// MustCheck reports whether the cycle can commit only after a successful fetch of the partition.
// One incident often hits many partitions, and its remedy ends with the commit.
func (c *Cycle) MustCheck(p int32) bool { return c.unchecked[p] }

// Gap reports that the records at the position are gone. Without an error it has moved past them.
func (c *Cycle) Gap(p int32, gap *table.GapError) error {
	if (gap.Corrupt || !c.untouched(p)) && !c.accepts(protocol.TableGap) {
		return Incidentf(protocol.TableGap, "offsets %d to %d of partition %d were %s before the table had them", c.next.Offsets[p], gap.Start-1, p, gap.Cause())
	}
	c.move(p, gap.Start, noEpoch)
	return nil
}

// Diverged reports that the log was truncated to end. Without an error the position has moved
// there. The error is [ErrTruncated] or an *Incident.
func (c *Cycle) Diverged(p int32, end int64) error {
	switch {
	case c.read[p]:
		c.truncated = true
		return fmt.Errorf("partition %d: %w", p, ErrTruncated)
	case !c.untouched(p) && !c.accepts(protocol.TableDiverged):
		return Incidentf(protocol.TableDiverged, "partition %d was truncated to offset %d, but the table has its records below %d", p, end, c.next.Offsets[p])
	}
	delete(c.next.Backfill, p) // These offsets will name other records.
	delete(c.next.Purged, p)
	c.move(p, end, noEpoch)
	return nil
}

// Fetched reports a successful fetch at the position, before its records are used. purged is
// [table.Fetched.Purged].
//
// A removed tombstone matters only if the table has read an earlier record of its key. Compaction
// removes those records delete.retention.ms before the tombstone. So for that long after a table
// began, the tombstones that go are of keys which it never saw.
func (c *Cycle) Fetched(p int32, purged int64, now time.Time) error {
	if offset := c.next.Offsets[p]; c.keyed() && purged > max(offset, c.next.Purged[p]) {
		young := purged <= c.next.Backfill[p] && now.Sub(time.UnixMilli(c.next.BeganMs)) < c.table.DeleteRetention
		if offset > 0 && !young && !c.untouched(p) && !c.accepts(protocol.TableMissedTombstones) {
			return Incidentf(protocol.TableMissedTombstones, "compaction may have removed tombstones at offsets %d to %d of partition %d before the table had them", offset, purged-1, p)
		}
		c.next.Purged[p], c.changed = purged, true
	}
	delete(c.unchecked, p)
	return nil
}

// Compacted reports that a fetch at the position lacks some offsets, before its records are used.
//
// Tiered storage does not record which tombstones it has removed. But each stays for
// delete.retention.ms, so a table that had all records within that time has missed none.
func (c *Cycle) Compacted(p int32, now time.Time) error {
	offset, complete := c.next.Offsets[p], time.UnixMilli(max(c.next.BeganMs, c.next.CompleteMs))
	tiered := c.table.Tiered || c.next.CompleteMs != 0
	if !c.keyed() || !tiered || offset == 0 || c.untouched(p) || now.Sub(complete) < c.table.DeleteRetention {
		return nil
	}
	if !c.accepts(protocol.TableMissedTombstones) {
		return Incidentf(protocol.TableMissedTombstones, "compaction may have removed tombstones from offset %d of partition %d on before the table had them", offset, p)
	}
	c.next.CompleteMs = now.UnixMilli()
	return nil
}

// Advance reports that the cycle has the rows of all committed records below next. epoch is that of
// the batch with offset next-1. Offsets without such a record need no report of their own.
func (c *Cycle) Advance(p int32, next int64, epoch int32) {
	if next > c.next.Offsets[p] {
		c.read[p] = true
		c.move(p, next, epoch)
	}
}

func (c *Cycle) move(p int32, offset int64, epoch int32) {
	c.next.Offsets[p], c.next.Epochs[p], c.changed = offset, epoch, true
}

// BadRecord reports a record that cannot be applied, for a reason that names it. Without an error
// the writer skips the record.
func (c *Cycle) BadRecord(p int32, offset int64, epoch int32, reason error) error {
	i := Incidentf(protocol.TableBadRecord, "%v", reason)
	i.record = fmt.Sprintf("partition %d offset %d epoch %d", p, offset, epoch)
	if c.table.Accepts(i.Cause, i.record) {
		return nil
	}
	return i
}

// Commits reports whether the cycle is to be committed. Otherwise its rows are dropped.
func (c *Cycle) Commits() bool { return c.changed && !c.truncated && len(c.unchecked) == 0 }

// Changes returns what the previous cycle has passed to [Cycle.Progress].
func (c *Cycle) Changes() []byte { return c.next.Changes }

// Progress returns the text to commit together with the cycle's rows. changes is JSON, or nil.
func (c *Cycle) Progress(changes []byte) string {
	p := c.next
	p.Changes = changes
	reached := func(offset int64, b table.Bounds) bool { return b.Err == nil && offset >= b.End }
	switch tiered, complete := c.keyed() && c.table.Tiered, slices.EqualFunc(p.Offsets, c.bounds, reached); {
	case tiered && complete:
		p.CompleteMs = c.began.UnixMilli()
	case tiered:
		p.CompleteMs = max(p.CompleteMs, p.BeganMs)
	case complete:
		p.CompleteMs = 0
	}
	return p.encode()
}
