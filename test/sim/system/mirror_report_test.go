//go:build slow

package system

import (
	"errors"
	"slices"
	"time"

	"ottla/internal/admin/mirrors"
	"ottla/internal/record"
)

// These checks hold the report and the outcome of a switch to the history.

// checkMissing fails the run if a failover does not report records as missing that its plan knew
// of, or that the source had acknowledged well before it began. calm is for how long there had been
// no fault then.
func (m *mirror) checkMissing(plan, report mirrors.Failover, began time.Time, calm time.Duration) {
	const noticed = 4 * mirrorSync
	r := m.destination
	for _, row := range report.Partitions {
		known := func(p mirrors.Partition) bool {
			return p.Topic == row.Topic && p.Partition == row.Partition && p.SourceEnd >= 0
		}
		if row.SourceEnd < 0 && slices.ContainsFunc(plan.Partitions, known) {
			r.fail("mirror-report", "the failover has forgotten where the source of %s-%d ends", row.Topic, row.Partition)
		}
		p := m.partition(row.Topic, row.Partition)
		if p == nil || row.SourceEnd < 0 || calm < 2*noticed {
			continue
		}
		missed := get(r.history, func() bool {
			return !p.mirrored.from.deleted && !p.mirrored.sourceMayTruncate() && slices.ContainsFunc(p.mirrored.from.entries, func(e *entry) bool {
				return e.isPlacedBy(began.Add(-noticed)) && e.offset >= max(row.SourceEnd, row.End)
			})
		})
		if missed {
			r.fail("mirror-report", "the failover says that the source of %v ends at offset %d, but that had more %v before", p, row.SourceEnd, noticed)
		}
	}
}

// checkOffsetsWithin fails the run if a failover has left a group of the source beyond the mirrored
// records. It would skip the records that get those offsets.
func (m *mirror) checkOffsetsWithin(c *client) {
	for _, o := range get(c.history, func() []*groupOffset { return slices.Clone(m.source.history.offsets) }) {
		p := m.partition(o.partition.topicName, o.partition.index)
		if p == nil {
			continue
		}
		value, err := (&groupOffset{group: o.group, partition: p}).fetch(c) // a fault costs the check
		if err == nil && get(c.history, func() bool { return number(value) > p.mirrored.end && !p.unclean && !c.history.beyondBudget }) {
			c.fail("mirror-offset", "%s has offset %s in %v, whose mirrored records end at %d", o.group, value, p, p.mirrored.end)
		}
	}
}

// expectGroups fails the run unless the source's groups have their offsets in partition 0 of a
// mirrored topic. A script uses it when the groups stand still.
func expectGroups(r *run, s step) {
	r.withMirror(func(m *mirror, c *client) {
		p, source := r.topic(s.text("topic")).partition(0), m.source.newClient()
		defer source.close()
		want, err := m.groupOffsets(source, p.mirrored.from)
		if err = errors.Join(err, m.checkGroupOffsets(c, p, want)); err != nil || len(want) == 0 {
			r.fail("mirror-offset", "the source has the offsets %v: %v", want, err)
		}
	})
}

// checkTorn compares the transactions in a failover's report with those that it has aborted. One is
// torn if the source has committed it, and another partition has copied that marker.
func (m *mirror) checkTorn() *violation {
	h, partitions := m.destination.history, m.partitions()
	h.mu.Lock()
	defer h.mu.Unlock()
	doubtful := func(p *partition) bool {
		return p.unclean || p.mirrored.from.mirrored != nil || p.mirrored.mayDiffer() || p.mirrored.mayMissMarkers()
	}
	if len(m.report.Problems) > 0 || len(m.report.Partitions) != len(partitions) || h.beyondBudget || slices.ContainsFunc(partitions, doubtful) {
		return nil
	}
	whole := map[*transaction]bool{} // committed in a partition that still has it
	var cut []*entry
	for _, p := range partitions {
		for origin, c := range p.mirrored.copies {
			switch {
			case c.txn == nil || c.offset < 0 || origin.txn.outcome == aborted:
			case c.txn.outcome == aborted && c.mayBeCompactedAtSource(time.Now()) && !p.hadBatchAt(c.offset): // never copied
			case c.txn.outcome == aborted:
				cut = append(cut, c)
			case c.txn.outcome == committed && !c.mayBeDeleted(time.Now()):
				whole[origin.txn] = true
			}
		}
	}
	for _, c := range cut {
		reported := func(t mirrors.Transaction) bool {
			return t.ProducerID == c.producer && slices.Contains(t.Aborted, c.partition.String()) && (!whole[c.origin.txn] || t.Torn != mirrors.NotTorn)
		}
		if !c.mayBeDeleted(time.Now()) && !slices.ContainsFunc(m.report.Transactions, reported) {
			return violationf("mirror-report", "the failover has aborted %v of producer %d%s, but reports %+v",
				c, c.producer, when(whole[c.origin.txn], " and torn its transaction"), m.report.Transactions)
		}
	}
	for _, t := range m.report.Transactions {
		if t.Torn == mirrors.IsTorn && !slices.ContainsFunc(cut, func(c *entry) bool { return c.producer == t.ProducerID }) {
			return violationf("mirror-report", "the failover reports %+v, but the source has not committed that", t)
		}
	}
	return nil
}

// hadBatchAt reports whether a replica's disk was seen to have a batch at an offset. The history is
// locked.
func (p *partition) hadBatchAt(offset int64) bool {
	return slices.ContainsFunc(p.segments, func(s committedSegment) bool {
		return slices.ContainsFunc(s.batches, func(b record.Header) bool { return b.BaseOffset <= offset && offset < b.NextOffset() })
	})
}
