package state

import (
	"testing"
	"time"

	"ottla/internal/base/uuid"
)

const minute = int64(time.Minute / time.Millisecond)

// A fixture writes the records of a partition.
type fixture struct {
	*Partition
	writer int32 // the epoch of the next records
	now    int64
	count  byte // of segments
}

// newFixture returns a partition that is led in an epoch; for NoEpoch, by a legacy broker.
func newFixture(epoch int32) *fixture {
	f := &fixture{Partition: New(), writer: NoEpoch}
	if epoch != NoEpoch {
		f.lead(epoch)
	}
	return f
}

func (f *fixture) write(r Record) {
	r.Epoch, r.Time = f.writer, f.now
	f.Apply(&r)
}

func (f *fixture) lead(epoch int32) {
	f.writer = epoch
	f.write(Record{Kind: Lead, Serving: true})
}

// span returns a segment of epoch 0 with a byte for each offset.
func span(base, last int64) Segment {
	return Segment{SegmentName: SegmentName{BaseOffset: base}, LastOffset: last, Size: last + 1 - base, Epochs: epochs{{0, base}}}
}

func (f *fixture) begin(s Segment) Segment {
	f.count++
	s.ID = uuid.UUID{f.count}
	f.write(Record{Kind: Announce, Segment: s})
	return s
}

func (f *fixture) set(s Segment, to SegmentState) {
	s.State = to
	f.write(Record{Kind: Update, Segment: s})
}

func (f *fixture) copied(s Segment) Segment {
	s = f.begin(s)
	f.set(s, Copied)
	return s
}

// record writes a move, if there is one, and returns the bounds then.
func (f *fixture) record(move *Bounds) Bounds {
	if move != nil {
		f.write(Record{Kind: Move, Bounds: *move})
	}
	b, _ := f.Bounds()
	return b
}

// pass records the move that is due.
func (f *fixture) pass(r *Replica) Bounds { return f.record(f.Next(r, f.now).Deletion.Move) }

// leaderFrom returns the leader of epoch 0, without retention. Its disk has ten offsets.
func leaderFrom(localStart int64) *Replica {
	end := localStart + 10
	return &Replica{
		Lineage: epochs{{0, 0}}, Leads: true, LocalStart: localStart, End: end, HighWatermark: end, Segments: []LocalSegment{{Next: end, Size: 10}},
		Settings: Settings{Enabled: true, Delete: true, Total: unlimited, Local: unlimited, Grace: time.Hour},
	}
}

// TestUnfinishedCopy: a segment counts only when its copy has ended. Else replicas would delete
// records that the store does not have.
func TestUnfinishedCopy(t *testing.T) {
	f, r := newFixture(0), leaderFrom(0)
	s := f.begin(span(0, 9))
	if to := f.CopiedTo(r); to != 0 || f.Size() != 0 {
		t.Errorf("the copy has only begun, and counts up to %d with %d bytes", to, f.Size())
	}
	f.set(s, Copied)
	if to := f.CopiedTo(r); to != 10 || f.Size() != 10 {
		t.Errorf("the copy has ended, and counts up to %d with %d bytes; want 10 and 10", to, f.Size())
	}
}

// TestAbandonedCopy: an old unfinished copy is given up, unless its records are nowhere else. The
// record that completed it may be lost.
func TestAbandonedCopy(t *testing.T) {
	for localStart, want := range map[int64]int{0: 1, 5: 0, 10: 0} {
		f := newFixture(0)
		f.begin(span(0, 9))
		if got := len(f.Next(leaderFrom(localStart), 61*minute).Deletion.Segments); got != want {
			t.Errorf("the disk begins at offset %d, and %d segments are to be deleted; want %d", localStart, got, want)
		}
	}
}

// TestLegacyRecords: records without an epoch are not fenced, and have no grace time.
func TestLegacyRecords(t *testing.T) {
	f := newFixture(5)
	f.writer = NoEpoch
	s := f.copied(span(0, 9))
	if state := f.StateOf(s.ID); state != Copied {
		t.Errorf("the segment has the state %d, want Copied", state)
	}
	if f.set(s, Deleting); !f.MayRemove(s.ID, time.Hour, f.now) {
		t.Error("the objects may not be removed")
	}
}

// TestLegacyDeletions: the first leader that knows bounds infers them from the deleted segments.
func TestLegacyDeletions(t *testing.T) {
	for _, c := range []struct {
		name                 string
		deleted, kept, later []Segment
		localStart, start    int64
		gap                  Range
	}{
		{name: "retention", deleted: []Segment{span(0, 9)}, kept: []Segment{span(10, 19)}, localStart: 20, start: 10},
		{name: "overlap", deleted: []Segment{span(0, 9)}, kept: []Segment{span(7, 16)}, localStart: 17, start: 7},
		{name: "replaced", deleted: []Segment{span(0, 9)}, kept: []Segment{span(0, 19)}, localStart: 20},
		{name: "in the middle", deleted: []Segment{span(10, 19)}, kept: []Segment{span(0, 9)}, localStart: 20, gap: Range{10, 20}},
		{name: "more is missing", deleted: []Segment{span(0, 9)}, localStart: 20, start: 10, gap: Range{10, 20}},
		{name: "off", deleted: []Segment{span(0, 9), span(10, 19)}, localStart: 10, start: 10},
		{name: "off with all on the disk", deleted: []Segment{span(0, 9)}},
		{name: "off and on", deleted: []Segment{span(0, 9), span(10, 19)}, later: []Segment{span(10, 19)}, localStart: 20, start: 10},
	} {
		f, r := newFixture(NoEpoch), leaderFrom(c.localStart)
		for i, s := range c.deleted {
			c.deleted[i] = f.copied(s)
		}
		for _, s := range c.kept {
			f.copied(s)
		}
		for _, s := range c.deleted {
			f.set(s, Deleting)
			f.set(s, Deleted)
		}
		for _, s := range c.later {
			f.copied(s)
		}
		f.lead(0)
		b := f.pass(r)
		if plan := f.Next(r, f.now); b.Start != c.start || b.Floor != c.start || plan.Gap != c.gap || !plan.Deletion.IsEmpty() {
			t.Errorf("%s: the bounds are %+v, and the plan is %+v; want the start %d and the gap %v", c.name, b, plan, c.start, c.gap)
		}
	}
}

// TestDisabledUnderLegacyBroker: a log whose segments a legacy broker has deleted is released, so
// that it begins with its first local segment.
func TestDisabledUnderLegacyBroker(t *testing.T) {
	f, r := newFixture(NoEpoch), leaderFrom(10)
	r.Enabled = false
	s := f.copied(span(0, 9))
	if f.Next(r, f.now).Release {
		t.Error("the log is released while the store has a segment")
	}
	if f.set(s, Deleted); !f.Next(r, f.now).Release {
		t.Error("the log is not released")
	}
}

// TestRestoreFencesSweep: a sweep that was planned before a topic was restored deletes nothing.
func TestRestoreFencesSweep(t *testing.T) {
	f := newFixture(0)
	s := f.copied(span(0, 9))
	d, epoch := f.Sweep(0, f.now)
	f.record(d.Move)
	f.lead(1000)
	f.writer = epoch
	f.set(s, Deleting)
	if b := f.record(d.Move); len(d.Segments) != 1 || f.StateOf(s.ID) != Copied || b.Phase != Enabled {
		t.Errorf("after the sweep %+v the segment has the state %d, and the bounds are %+v", d, f.StateOf(s.ID), b)
	}
}
