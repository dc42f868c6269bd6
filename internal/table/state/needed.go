package state

import (
	"ottla/internal/protocol"
	"ottla/internal/table"
)

// Positions are the next offsets of a table in each partition. A partition without one has not
// been read.
type Positions struct {
	current, staged []int64
	rebuild         int64 // the id of the rebuild that staged belongs to
}

// PositionsOf returns those in the fields Current and Staged of a [Stored].
func PositionsOf(current, staged string) Positions {
	p := Positions{current: Offsets(current)}
	if stage, err := parseProgress(staged); err == nil {
		p.staged, p.rebuild = stage.Offsets, stage.Rebuild
	}
	return p
}

// Needed returns the first offset of a partition that the table may still read. During a rebuild
// that includes what the old rows lack, since they continue if the rebuild is cancelled.
func (p Positions) Needed(t *table.Definition, partition int32) int64 {
	at := func(offsets []int64) int64 {
		if int(partition) >= len(offsets) {
			return 0
		}
		return offsets[partition]
	}
	switch {
	case !t.IsRebuilding():
		return at(p.current)
	case p.rebuild == t.Rebuild.ID:
		return min(at(p.current), at(p.staged))
	}
	return min(at(p.current), at(t.Rebuild.Offsets))
}

// Lacks reports that the topic lacks records at some of the offsets from one up to another. An
// append table thereby misses rows, unless the records were written before it began.
func (c *Cycle) Lacks(p int32, from, to int64) {
	from = max(from, c.next.Backfill[p])
	if !c.keyed() && from < to && c.compacted.IsZero() {
		c.compacted = protocol.TableCompacted{Partition: p, From: from, To: to}
	}
}

// Missed returns the first records that an append table has missed in this cycle. The writer
// records them before it commits.
func (c *Cycle) Missed() protocol.TableCompacted { return c.compacted }
