package tiered

import (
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
// applies that on top of the snapshot.
type cursor struct {
	catalog   *Catalog
	partition int32
	next      int64 // the offset of the next record
	epoch     int32 // the topic's leader epoch in the record before that
	first     int64 // the topic's end when the reading began
	replayed  bool  // the Catalog has had all records below first
	load      *load // nil if the Catalog has all records below next
	// missedTo is the offset below which it has neither read all records nor a snapshot of them.
	missedTo int64
	// snapshotAt is as of which offset this broker last tried to write a snapshot.
	snapshotAt int64
}

// A load is the wait for a snapshot.
type load struct {
	start int64 // of the first record that was read
	// end is the topic's lowest end since start was known. If no snapshot is complete there, none
	// will come: retention has deleted the records, or the topic has lost its last ones.
	end       int64
	held      []entry
	snapshots map[int64]states // incomplete ones, by the offset that they are as of
}

func newLoad(start int64) *load {
	return &load{start: start, end: math.MaxInt64, snapshots: map[int64]states{}}
}

// states are those of a snapshot.
type states map[topicpartition.ByID]*state.Partition

// newCursor returns the cursor for a partition with the offsets [start, end). start was listed
// first.
func newCursor(catalog *Catalog, partition int32, start, end int64) *cursor {
	c := &cursor{catalog: catalog, partition: partition, next: start, epoch: state.NoEpoch, first: end}
	if start > 0 {
		c.load = newLoad(start)
	}
	c.limit(end, func(topicpartition.ByID) {})
	return c
}

// limit takes in an end of the topic that was listed after the load began. One below its start is
// that of a former leader.
func (c *cursor) limit(end int64, moved func(topicpartition.ByID)) {
	if c.load != nil && end >= c.load.start {
		c.load.end = min(c.load.end, end)
	}
	c.advance(moved)
}

// read takes in the records of a fetch, which are at least one. logStart is that of the response.
// It calls moved for the partitions whose bounds may have changed.
func (c *cursor) read(entries []entry, logStart int64, moved func(topicpartition.ByID)) {
	switch from := entries[0].offset; {
	case from == 0: // also if the topic was lost, and has begun again
		c.load, c.missedTo = nil, 0
	case from != c.next && from <= logStart:
		c.load = newLoad(from)
	}
	for i := range entries {
		switch e := &entries[i]; {
		case c.load == nil && e.applies:
			c.apply(&e.record, moved)
		case c.load == nil:
		case e.applies:
			c.load.held = append(c.load.held, *e)
		case e.part != nil && e.part.asOf >= c.load.start:
			c.restore(e.part, moved)
		}
	}
	last := &entries[len(entries)-1]
	c.next, c.epoch = last.offset+1, last.epoch // next falls if the topic has lost records
	c.snapshotAt = min(c.snapshotAt, c.next)
	c.advance(moved)
}

func (c *cursor) apply(r *state.Record, moved func(topicpartition.ByID)) {
	if c.catalog.apply(c.partition, r); r.Kind == state.Move {
		moved(r.Segment.Key())
	}
}

// restore takes in a part of a snapshot. The last one ends the load.
func (c *cursor) restore(p *snapshotPart, moved func(topicpartition.ByID)) {
	snapshot := c.load.snapshots[p.asOf]
	if p.last {
		c.catalog.replace(c.partition, snapshot, slices.DeleteFunc(c.load.held, func(e entry) bool { return e.offset < p.asOf }))
		c.catalog.each(c.partition, func(p *state.Partition) { moved(p.Name().Key()) })
		c.load, c.missedTo = nil, 0
		return
	}
	if snapshot == nil {
		snapshot = states{}
		c.load.snapshots[p.asOf] = snapshot
	}
	key := p.Name.Key()
	if snapshot[key] == nil {
		snapshot[key] = state.New()
	}
	snapshot[key].Restore(&p.Snapshot)
}

// advance draws the conclusions from next and the end of the load. Without a snapshot, the Catalog
// keeps what it has. Leaders find the segments that it lacks in the store.
func (c *cursor) advance(moved func(topicpartition.ByID)) {
	if c.load != nil && c.next >= c.load.end {
		for i := range c.load.held {
			c.apply(&c.load.held[i].record, moved)
		}
		c.load, c.missedTo = nil, c.load.start
	}
	c.replayed = c.replayed || c.load == nil && c.next >= c.first
}
