//go:build slow

package system

import (
	"math"
	"slices"
	"time"

	"ottla/internal/record"
)

// This is the oracle's part for mirrored partitions. Each has a copy of every entry of its source.
// When the run is over, the copies get the offsets and outcomes that they must have, and the checks
// of oracle_test.go apply to them as to the records that were produced there after a promotion.

// mirrored is what the history knows of a partition that a mirror copies, or has copied.
type mirrored struct {
	*mirror
	from   *partition        // at the source
	copies map[*entry]*entry // by their origins
	// end is the offset after the last mirrored record. It is math.MaxInt64 until the mirror has
	// stopped, or has come to rest.
	end int64
	// caughtUp is set if the partition has followed its source to the end of the run.
	caughtUp bool
	// lacksCorrupt is set if it has lost a corrupt record that its other replicas had deleted.
	lacksCorrupt bool
	// reportedMiss is set once it has said that it may have missed tombstones or markers.
	reportedMiss bool
}

// addMirroredLocked makes the copy of a partition the topic's partition with that index.
func (t *topic) addMirroredLocked(m *mirror, topicID [16]byte, from *partition) {
	p := &partition{partitionID: partitionID{t.name, topicID, from.index}, topic: t,
		mirrored: &mirrored{mirror: m, from: from, copies: map[*entry]*entry{}, end: math.MaxInt64}}
	if int(p.index) < len(t.partitions) {
		old := t.partitions[p.index]
		t.partitions[p.index], p.trims = p, []*trimRequest{{min(old.trimmedTo(), old.cut), time.Now()}} // a trim stays
	} else {
		t.partitions = append(t.partitions, p)
	}
	h := t.history
	h.partitions, h.mirrored = append(h.partitions, p), append(h.mirrored, p)
}

// isReadOnly reports whether a partition follows a source.
func (h *history) isReadOnly(p *partition) bool {
	return get(h, func() bool { return p.mirrored != nil && !p.mirrored.stopped })
}

// versionOf returns an entry or its copy, whichever belongs to the partition. It returns nil if no
// mirror leads from the entry's partition to this one. The history is locked.
func (p *partition) versionOf(e *entry) *entry {
	switch {
	case e.partition == p:
		return e
	case p.mirrored == nil:
		return nil
	}
	origin := p.mirrored.from.versionOf(e)
	if origin != nil && p.mirrored.copies[origin] == nil {
		c := *origin
		c.partition, c.origin, c.offset, c.placed = p, origin, -1, time.Time{}
		if c.txn != nil { // of its own, since a failover may tear a transaction
			c.txn = &transaction{origin.txn.id, undecided, origin.txn.old}
		}
		p.mirrored.copies[origin], p.entries = &c, append(p.entries, &c)
	}
	return p.mirrored.copies[origin]
}

// inherit gives each mirrored partition copies of all entries of its source, and allows its topic
// the settings that it may have taken from there. The history is locked.
func (h *commonHistory) inherit() {
	for _, p := range h.mirrored {
		from := p.mirrored.from
		for _, e := range from.entries {
			p.versionOf(e)
		}
		for key, setting := range p.topic.settings {
			if own, ok := p.mirrored.topicConfig[key]; ok {
				setting.allow(own)
			} else if slices.Contains(followedSettings, key) {
				for _, a := range from.topic.settings[key].values {
					setting.allow(a.value)
				}
			}
		}
	}
}

// followedSettings are those of topicDefaults that a mirror copies.
var followedSettings = []string{"cleanup.policy", "retention.ms", "retention.bytes"}

// allow records that a register may get a value at any time.
func (r *register) allow(value string) {
	if !slices.ContainsFunc(r.values, func(a *assignment) bool { return a.value == value && a.inDoubt }) {
		r.values = append(r.values, &assignment{value: value, inDoubt: true})
	}
}

// settleCopies gives the copies of entries the offsets and outcomes that they must have. The oracle
// learns the others from the first reading, and holds all replicas to that.
func (h *commonHistory) settleCopies() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.inherit()
	for _, p := range h.mirrored {
		m, markers := p.mirrored, markersIn(slices.Concat(p.segments, p.mirrored.from.segments))
		for origin, c := range m.copies {
			// A source that has deleted a batch may append its retry, and the copy may have both.
			c.idempotent = c.idempotent && !m.mayDiffer() && !m.from.mayStartAfter(0)
			if m.mayDifferAt(max(origin.offset, 0)) || origin.offset >= m.end {
				continue
			}
			if c.offset = origin.offset; c.txn == nil || m.missesMarkers() || m.mayDiffer() {
				continue
			}
			own := markers[c.producer]
			i, _ := slices.BinarySearch(own, c.offset)
			c.txn.outcome = origin.txn.outcome
			if c.offset >= 0 && i < len(own) && own[i] >= m.end {
				c.txn.outcome = aborted
			}
		}
	}
}

// markersIn returns the offsets of the markers in some segments, sorted, by producer id.
func markersIn(segments []committedSegment) map[int64][]int64 {
	markers := map[int64][]int64{}
	for _, s := range segments {
		for _, b := range s.batches {
			if b.Attributes.Control() {
				markers[b.ProducerID] = append(markers[b.ProducerID], b.BaseOffset)
			}
		}
	}
	for _, offsets := range markers {
		slices.Sort(offsets)
	}
	return markers
}

// sourceMayTruncate reports whether the source may have taken back records that a consumer had
// read. The history is locked.
func (m *mirrored) sourceMayTruncate() bool {
	h := m.source.history
	return m.from.unclean || h.beyondBudget || h.lastVolatileLoss.After(m.created)
}

// mayDiffer reports whether the copy may have other records than the source has acknowledged.
func (m *mirrored) mayDiffer() bool { return m.mayDifferAt(0) }

// mayDifferAt is mayDiffer for one offset. A copy that has caught up may differ only where the
// source has deleted its own records, so that nothing was left to compare.
func (m *mirrored) mayDifferAt(offset int64) bool {
	return m.from.unclean || m.source.history.beyondBudget || m.sourceMayTruncate() && (!m.caughtUp || m.from.mayStartAfter(offset))
}

// mayReportMiss reports whether a copy may say that it has missed tombstones. The source's marks
// also rise when it forgets leader epochs, or loses their file. The history is locked.
func (m *mirrored) mayReportMiss() bool {
	const keptEpochs = 16
	h := m.source.history
	return m.mayMissMarkers() || m.sourceMayTruncate() ||
		m.from.topic.everHadPolicy("compact") && (h.damaged || h.latest[m.from.partitionID].epoch >= keptEpochs)
}

// missesMarkers reports whether a copy at rest is excused for other outcomes than its source's. It
// must have said so, unless deletions may have ended the problem before it was seen.
func (m *mirrored) missesMarkers() bool {
	return m.mayMissMarkers() && (m.reportedMiss || m.from.topic.everHadPolicy("delete")) || m.from.mirrored != nil && m.from.mirrored.missesMarkers()
}

// mayMissMarkers reports whether compaction may have removed markers before they were copied. That
// takes a lag of delete.retention.ms, which any fault causes unless the plan makes that long.
func (m *mirrored) mayMissMarkers() bool {
	return m.from.topic.everHadPolicy("compact") && m.from.topic.deleteRetention() < time.Hour
}

// mayStartAfter reports whether anything may have moved a partition's log start beyond an offset.
func (p *partition) mayStartAfter(offset int64) bool {
	changed := func(key, initial string) bool {
		return slices.ContainsFunc(p.topic.settings[key].values, func(a *assignment) bool { return a.value != initial })
	}
	untiered := slices.ContainsFunc(p.topic.settings["remote.storage.enable"].values[1:], func(a *assignment) bool { return a.value == "false" })
	return p.trimmedTo() > offset || changed("retention.ms", "-1") || changed("retention.bytes", "-1") || untiered ||
		p.unclean || p.topic.history.beyondBudget || p.mirrored != nil && p.mirrored.from.mayStartAfter(offset)
}

// mayStartAt reports whether a partition has been allowed to delete all records before an offset.
// The history is locked.
func (p *partition) mayStartAt(offset int64) bool {
	return p.mayStartAfter(offset-1) && !slices.ContainsFunc(p.entries, func(e *entry) bool {
		return e.offset >= 0 && e.offset < offset && !e.mayBeDeleted(time.Now()) && !e.mayBeCompacted(time.Now())
	})
}

// atSource returns the origin of a copy, at the offset that the copy has.
func (e *entry) atSource() *entry {
	origin := *e.origin
	origin.offset = e.offset
	return &origin
}

// mayBeDeletedAtSource reports whether an entry is a copy that its source has been allowed to
// delete. That is no reason to delete one that has arrived, if the mirror has its own retention.
func (e *entry) mayBeDeletedAtSource(now time.Time) bool {
	if e.origin == nil {
		return false
	}
	arrived := func(r reading) bool {
		// A copy begins with a whole batch, of up to three records, and then starts within it.
		_, ok := r.at(e.offset)
		return ok && e.offset >= r.logStart+2 && r.ended.Before(now)
	}
	if m := e.partition.mirrored; m.keepsRecords() && !m.skipped && slices.ContainsFunc(e.partition.readings, arrived) {
		return false
	}
	return e.partition.mirrored.mayDiffer() || e.atSource().mayBeDeleted(now)
}

// mayBeCompactedAtSource reports whether an entry is a copy whose origin compaction may have
// removed.
func (e *entry) mayBeCompactedAtSource(now time.Time) bool {
	return e.origin != nil && e.atSource().mayBeCompacted(now)
}

// checkMirroredEnd finds mirrored records that a consumer has read, and that are gone in the end.
func checkMirroredEnd(p *partition, r reading) *violation {
	for _, s := range r.sightings {
		if s.origin != nil && s.at >= p.mirrored.end {
			return violationf("mirror-cut", "record %d was at offset %d, but the mirrored records end before offset %d", s.id, s.at, p.mirrored.end)
		}
	}
	return nil
}

// checkSameBatches compares the batches on the disks of a mirrored partition with those that its
// source had at their offsets. Equal headers have equal checksums.
func (h *history) checkSameBatches(p *partition) *violation {
	m := p.mirrored
	if m == nil || h.beyondBudget || p.unclean || p.deleted {
		return nil
	}
	atSource := map[int64][]record.Header{}
	for _, s := range m.from.segments {
		for _, b := range s.batches {
			if !slices.Contains(m.source.history.flipped, s.file) {
				atSource[b.BaseOffset] = append(atSource[b.BaseOffset], b)
			}
		}
	}
	compacted := p.topic.everHadPolicy("compact")
	for _, s := range p.segments {
		flipped := slices.ContainsFunc(h.flipped, func(f flippedFile) bool { return f.partition == s.file.partition && f.name == s.file.name })
		for _, b := range s.batches {
			same := func(o record.Header) bool {
				if flipped { // after a crash nothing confirms a last batch's epoch, and followers copy it
					o.LeaderEpoch = b.LeaderEpoch
				}
				return o == b || compacted && mayBeCompactedFrom(b, o)
			}
			versions := atSource[b.BaseOffset]
			if b.BaseOffset < m.end && !m.mayDifferAt(b.BaseOffset) && len(versions) > 0 && !slices.Contains(h.flipped, s.file) && !slices.ContainsFunc(versions, same) {
				return violationf("mirror-altered", "node %d has the batch %+v in %v, and the source had %+v", s.node, b, p, versions[0])
			}
		}
	}
	return nil
}

// mayBeCompactedFrom reports whether two batches differ only by what compaction has done to one.
func mayBeCompactedFrom(a, b record.Header) bool {
	rewritten := func(h record.Header) bool { return h.Count <= h.LastOffsetDelta || h.Attributes.DeleteHorizon() }
	return (rewritten(a) || rewritten(b)) && a.LastOffsetDelta == b.LastOffsetDelta && a.LeaderEpoch == b.LeaderEpoch &&
		a.ProducerID == b.ProducerID && a.ProducerEpoch == b.ProducerEpoch && a.BaseSequence == b.BaseSequence
}

// checkLeaderEpoch fails the run if a leader has returned a batch of a later leader epoch than its
// metadata has. A Java consumer would then wait for newer metadata for ever.
func (c *client) checkLeaderEpoch(p *partition, r reading) {
	if r.batchEpoch <= c.history.lastSeen(p).epoch {
		return
	}
	states, _ := c.metadata(r.leader) // the next reading tries again
	if s, ok := states[p.partitionID]; ok && s.epoch < r.batchEpoch {
		c.fail("mirror-epoch", "node %d has %v in leader epoch %d, and returns a batch of epoch %d", r.leader, p, s.epoch, r.batchEpoch)
	}
}

// borrowID gives a new producer the id of one that has written to a mirrored topic in another
// cluster, if one is left. Clusters of Apache Kafka all begin with the same ids. Those of ottla
// differ, so this cluster gives the id to nobody else.
func (p *producer) borrowID(t *topic) {
	p.history.update(func() {
		var foreign []int64
		own := map[int64]bool{-1: true}
		for _, e := range p.history.entries {
			if e.partition.topic.history == p.history {
				own[e.producer] = true
			} else if e.partition.topicName == t.name {
				foreign = append(foreign, e.producer)
			}
		}
		foreign = slices.DeleteFunc(foreign, func(id int64) bool { return own[id] || slices.Contains(t.borrowed, id) })
		if len(foreign) > 0 && t.partitions[0].mirrored != nil {
			p.id = pick(p.rng, foreign...)
			t.borrowed = append(t.borrowed, p.id)
		}
	})
}
