package tiered

import (
	"maps"
	"math"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/tiered/state"
)

// A cursor replays one partition of __remote_log_metadata into a Catalog. It does no I/O.
//
// As long as it misses no record it skips the snapshots. If the records before its first one are
// deleted, a snapshot follows that stands in for them. It is as of an earlier offset than its own
// records, since brokers go on writing meanwhile. So the cursor holds back what it reads, and
// applies that on top of the snapshot. If the topic ends without one, the cursor goes on with the
// records that it has, and takes the next snapshot that is written.
type cursor struct {
	catalog   *Catalog
	partition int32
	next      int64 // the offset of the next record
	epoch     int32 // the topic's leader epoch in the record before that
	first     int64 // the topic's end when the reading began
	replayed  bool  // the Catalog has had all records below first
	load      *load // nil if the cursor has missed no record
	// missedTo is the offset below which it has neither read all records nor a snapshot of them,
	// once it goes on without these.
	missedTo int64
	// snapshotAt is as of which offset this broker last tried to write a snapshot.
	snapshotAt int64
}

// A load is the search for a snapshot.
type load struct {
	start int64 // no record has been missed from this offset on
	// end is the topic's lowest end since start was known. If no snapshot is complete there, none
	// stands in for the missed records: retention has deleted them, or the topic has lost some.
	end int64
	// overdue says that end is reached. Records are applied at once then, and held as well.
	overdue   bool
	held      []entry
	snapshots map[int64]*partialSnapshot // by the offset that they are as of
}

// A partialSnapshot is what has been read of one.
type partialSnapshot struct {
	states states
	next   uint32 // the number of the part that continues it
}

// overdueHeld is how many records an overdue load holds at least. It holds at most twice as many,
// since a snapshot may never come.
const overdueHeld = 1000

// hold keeps a record for after the snapshot.
func (l *load) hold(e *entry) {
	if l.held = append(l.held, *e); l.overdue && len(l.held) > 2*overdueHeld {
		l.held = slices.Clone(l.held[len(l.held)-overdueHeld:])
		l.start = max(l.start, l.held[0].offset)
		maps.DeleteFunc(l.snapshots, func(asOf int64, _ *partialSnapshot) bool { return asOf < l.start })
	}
}

// states are those of a snapshot.
type states map[topicpartition.ByID]*state.Partition

// newCursor returns the cursor for a partition with the offsets [start, end). start was listed
// first.
func newCursor(catalog *Catalog, partition int32, start, end int64) *cursor {
	c := &cursor{catalog: catalog, partition: partition, next: start, epoch: state.NoEpoch, first: end}
	if start > 0 {
		c.beginLoad(start)
	}
	c.limit(end, func(topicpartition.ByID) {})
	return c
}

// isWaiting reports whether the Catalog lacks records below next that a snapshot may still bring.
func (c *cursor) isWaiting() bool { return c.load != nil && !c.load.overdue }

// beginLoad notes that records before an offset were missed.
func (c *cursor) beginLoad(start int64) {
	l := &load{start: start, end: math.MaxInt64, snapshots: map[int64]*partialSnapshot{}}
	if c.isWaiting() { // they are not applied yet
		l.held = slices.DeleteFunc(c.load.held, func(e entry) bool { return e.offset >= start })
	}
	c.load = l
}

// limit takes in an end of the topic that was listed after the load began. One below its start is
// that of a former leader.
func (c *cursor) limit(end int64, moved func(topicpartition.ByID)) {
	if c.load != nil && end >= c.load.start {
		c.load.end = min(c.load.end, end)
	}
	c.advance(moved)
}

// read takes in the records of a fetch. logStart is that of the response. It calls moved for the
// partitions whose bounds may have changed.
func (c *cursor) read(entries []entry, logStart int64, moved func(topicpartition.ByID)) {
	for i := range entries {
		e := &entries[i]
		switch {
		case e.offset == 0: // also if the topic was lost, and has begun again
			c.load, c.missedTo = nil, 0
		case e.offset > c.next, // whatever logStart says: this leader may not have heard of the trim
			e.offset < c.next && e.offset <= logStart:
			c.beginLoad(e.offset)
		}
		c.next, c.epoch = e.offset+1, e.epoch // next falls if the topic has lost records
		if e.applies && !c.isWaiting() {
			c.apply(&e.record, moved)
		}
		switch {
		case c.load == nil:
		case e.applies:
			c.load.hold(e)
		case e.part != nil && e.part.asOf >= c.load.start:
			c.restore(e.part, moved)
		}
	}
	c.snapshotAt = min(c.snapshotAt, c.next)
	c.advance(moved)
}

func (c *cursor) apply(r *state.Record, moved func(topicpartition.ByID)) {
	if c.catalog.apply(c.partition, r); r.Kind == state.Move {
		moved(r.Segment.Key())
	}
}

// restore takes in a part of a snapshot, unless it comes again or an earlier one is lost. The last
// one ends the load.
func (c *cursor) restore(p *snapshotPart, moved func(topicpartition.ByID)) {
	s := c.load.snapshots[p.asOf]
	if s == nil {
		s = &partialSnapshot{states: states{}}
		c.load.snapshots[p.asOf] = s
	}
	if p.number != s.next {
		return
	}
	if s.next++; p.last {
		c.catalog.replace(c.partition, s.states, slices.DeleteFunc(c.load.held, func(e entry) bool { return e.offset < p.asOf }))
		c.catalog.each(c.partition, func(p *state.Partition) { moved(p.Name().Key()) })
		c.load, c.missedTo = nil, 0
		return
	}
	key := p.Name.Key()
	if s.states[key] == nil {
		s.states[key] = state.New()
	}
	s.states[key].Restore(&p.Snapshot)
}

// advance draws the conclusions from next and the end of the load. Without a snapshot, the Catalog
// keeps what it has. Leaders find the segments that it lacks in the store.
func (c *cursor) advance(moved func(topicpartition.ByID)) {
	if c.isWaiting() && c.next >= c.load.end {
		for i := range c.load.held {
			c.apply(&c.load.held[i].record, moved)
		}
		c.load.overdue, c.missedTo = true, c.load.start
	}
	c.replayed = c.replayed || !c.isWaiting() && c.next >= c.first
}
