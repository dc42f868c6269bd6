package state

import "testing"

// TestFindAfterUncleanElection: a log has a segment's records up to where a leader began that did
// not know the rest.
func TestFindAfterUncleanElection(t *testing.T) {
	f, log := newFixture(NoEpoch), epochs{{0, 0}, {2, 50}}
	f.copied(span(40, 59))
	for offset, want := range map[int64]bool{39: false, 40: true, 49: true, 50: false, 59: false} {
		if s := f.Find(offset, log); (s != nil) != want {
			t.Errorf("offset %d is found in %v", offset, s)
		}
	}
	for want, log := range map[int64]epochs{50: log, 60: {{0, 0}}} {
		if to := f.CopiedTo(&Replica{Lineage: log, LocalStart: 40, End: 70}); to != want {
			t.Errorf("a log with the epochs %v is copied up to %d, not to %d", log, to, want)
		}
	}
}

// TestEndAfterTwoUncleanElections: a log has no records of a segment's epochs that it never saw.
func TestEndAfterTwoUncleanElections(t *testing.T) {
	s := span(40, 59)
	s.Epochs = epochs{{2, 40}, {4, 50}}
	for want, log := range map[int64]epochs{40: {{1, 0}, {5, 70}}, 45: {{2, 0}, {3, 45}}, 50: {{2, 0}, {5, 70}}, 55: {{4, 52}, {5, 55}}, 60: {{5, 70}}} {
		if end := s.EndIn(log); end != want {
			t.Errorf("a log with the epochs %v has the segment up to %d, not to %d", log, end, want)
		}
	}
}

func compactedSpan(base, last, to int64, in int32) Segment {
	s := span(base, last)
	s.CompactedTo, s.CompactedIn = to, in
	return s
}

// TestEndOfCompactedSegment: a log that lacks a segment's last epoch has other records there,
// unless it has a later one of those that the segment's leader had. Then compaction has removed the
// epoch. The same holds for the epoch by whose records the segment was compacted.
func TestEndOfCompactedSegment(t *testing.T) {
	s := compactedSpan(40, 59, 65, 6)
	s.CompactedBy, s.Epochs = 5, epochs{{2, 40}, {4, 50}}
	for _, c := range []struct {
		log              Lineage
		end, compactedTo int64
	}{
		{epochs{{1, 0}, {7, 70}}, 40, -1},
		{epochs{{2, 0}, {7, 70}}, 50, -1},
		{epochs{{2, 0}, {4, 50}, {7, 70}}, 60, -1},
		{epochs{{2, 0}, {5, 62}, {7, 70}}, 60, 65},
		{earlyEpochs{epochs{{1, 0}}}, 60, 65},
	} {
		if end, to := s.EndIn(c.log), s.CompactedFor(c.log); end != c.end || to != c.compactedTo {
			t.Errorf("a log with the epochs %v has the segment up to %d, compacted up to %d; want %d and %d", c.log, end, to, c.end, c.compactedTo)
		}
	}
}

// TestFindCompacted: the segment that is compacted best is read. Compaction has removed the records
// by which the replicas knew where epochs began, so that they differ in that.
func TestFindCompacted(t *testing.T) {
	f, log := newFixture(NoEpoch), epochs{{0, 0}, {2, 45}, {3, 100}}
	first, second := f.copied(compactedSpan(0, 29, 30, 1)), f.copied(compactedSpan(30, 59, 60, 2))
	if path, _ := f.Path(0, log); len(path) != 2 || CleanTo(path, log) != 30 {
		t.Errorf("%d segments are read, which are compacted up to %d", len(path), CleanTo(path, log))
	}
	best := f.copied(compactedSpan(0, 59, 60, 3))
	if path, _ := f.Path(0, log); path[0].ID != best.ID || CleanTo(path, log) != 60 {
		t.Errorf("the first of %d segments is %v, and they are compacted up to %d", len(path), path[0], CleanTo(path, log))
	}
	f.set(first, Deleting)
	f.set(second, Deleting)
	if f.deletedTo > 0 {
		t.Error("offsets count as deleted because their segments were replaced")
	}
}

// TestIsAheadOfCompacted: a log has an epoch within a compacted segment that the segment lacks. It
// has other records there, unless release 0.9.0 has compacted that epoch away.
func TestIsAheadOfCompacted(t *testing.T) {
	for writer, want := range map[int32]bool{3: true, NoEpoch: false} {
		f := newFixture(writer)
		f.copied(compactedSpan(0, 9, 10, 3))
		if got := f.IsAheadOf(epochs{{0, 0}, {2, 5}}, 0, 20, 2); got != want {
			t.Errorf("for a segment that was copied in epoch %d: got %t", writer, got)
		}
	}
}

// TestCompleteLogWithoutAnEpoch: Apache Kafka's compaction has removed epoch 3 from a log. If that
// has a later epoch of a segment's writer, it is not emptied for lacking the segment.
func TestCompleteLogWithoutAnEpoch(t *testing.T) {
	s := compactedSpan(40, 59, 70, 6)
	s.CopiedIn, s.CompactedBy, s.Epochs = 6, 4, epochs{{2, 40}, {3, 50}}
	for later, want := range map[int32]bool{4: true, 5: false, 6: true} {
		if got := s.IsIn(epochs{{2, 0}, {later, 65}}, 100); got != want {
			t.Errorf("a log with the epochs 2 and %d has the segment: %t", later, got)
		}
	}
}

// TestCopyWithUnknownAborts: a disk is compacted up to offset 20, and another replica's copies are
// not. They stand in for it only once they include all the markers that it has forgotten.
func TestCopyWithUnknownAborts(t *testing.T) {
	f := newFixture(0)
	r := &Replica{Lineage: epochs{{0, 0}}, Settings: Settings{Compact: true}, End: 30, CompactedTo: 20, Rewritten: 20}
	for i, want := range []int64{0, 20} {
		if f.copied(span(int64(10*i), int64(10*i+9))); f.CopiedTo(r) != want {
			t.Errorf("%d segments stand in up to offset %d, want %d", i+1, f.CopiedTo(r), want)
		}
	}
}

// TestMayComplete: the record that completed a copy is lost. A later leader makes up for it, unless
// a leader in between has gone on without the copy's records.
func TestMayComplete(t *testing.T) {
	for name, c := range map[string]struct {
		log       epochs
		end       int64
		laterCopy bool // of leader epoch 1
		want      bool
	}{
		"the log has the records":             {log: epochs{{0, 0}, {1, 30}}, end: 40, laterCopy: true, want: true},
		"the log lacks them":                  {log: epochs{{0, 0}}, end: 15, want: true},
		"the log has others at their offsets": {log: epochs{{0, 0}, {1, 15}}, end: 40},
		"the store has others":                {log: epochs{{0, 0}}, end: 15, laterCopy: true},
	} {
		f := newFixture(0)
		id := f.begin(span(10, 19)).ID
		latest := c.log[len(c.log)-1].Epoch
		if f.MayComplete(f.byID[id], c.log, c.end, latest) {
			t.Errorf("%s: a copy may be completed while its own leader is at it", name)
		}
		if f.lead(1); c.laterCopy {
			f.copied(span(10, 29))
		}
		if f.lead(2); f.MayComplete(f.byID[id], c.log, c.end, latest) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

// TestEpochsNeededFrom: only segments that are wholly compacted free the epochs before that of
// their compaction.
func TestEpochsNeededFrom(t *testing.T) {
	r := &Replica{Lineage: epochs{{0, 0}, {1, 20}, {3, 70}, {4, 90}}, Settings: Settings{Compact: true}, End: 100}
	compacted := func(base, last, to int64) Segment {
		s := compactedSpan(base, last, to, 3)
		s.CompactedBy = 3
		return s
	}
	for want, segments := range map[int64][]Segment{
		0:  {compacted(0, 29, 29)},
		10: {compacted(0, 9, 30), span(10, 29)},
		30: {compacted(0, 29, 60), compacted(40, 59, 60)},
		90: {compacted(0, 99, 100)},
	} {
		f := newFixture(NoEpoch)
		for _, s := range segments {
			f.copied(s)
		}
		if got := f.EpochsNeededFrom(r); got != want {
			t.Errorf("with %v the epochs are needed from %d, want %d", segments, got, want)
		}
	}
}
