package tiered

import (
	"maps"
	"math"
	"slices"
	"testing"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
)

// A lineage has the offsets at which the leader epochs of a log began.
type lineage map[int32]int64

func (l lineage) FirstAbove(epoch int32) int64 {
	first := int64(math.MaxInt64)
	for e, start := range l {
		if e > epoch {
			first = min(first, start)
		}
	}
	return first
}

func (l lineage) Skips(epoch int32) bool {
	_, has := l[epoch]
	return !has && slices.Min(slices.Collect(maps.Keys(l))) < epoch
}

// copied adds a segment to the Catalog that can be read.
func (c *Catalog) copied(s Segment) *Segment {
	s.ID = uuid.Random()
	s.Epochs = append(s.Epochs, storage.EpochStart{Epoch: 0, Offset: s.BaseOffset})
	c.Apply(s.announcement())
	s.State = Copied
	c.Apply(s.update())
	return &s
}

// TestUnfinishedCopy: a segment counts only when its copy has ended. Else replicas would delete
// records that the store does not have.
func TestUnfinishedCopy(t *testing.T) {
	c, s := NewCatalog(), Segment{LastOffset: 9, Epochs: []storage.EpochStart{{}}}
	c.Apply(s.announcement())
	if to := c.CopiedTo(topicpartition.ByID{}, 0, lineage{0: 0}); to != 0 {
		t.Errorf("the copy has only begun, and counts up to %d", to)
	}
	s.State = Copied
	c.Apply(s.update())
	if to := c.CopiedTo(topicpartition.ByID{}, 0, lineage{0: 0}); to != 10 {
		t.Errorf("the copy has ended, and counts up to %d, not to 10", to)
	}
}

// TestFindAfterUncleanElection: a log has a segment's records up to where a leader began that did
// not know the rest.
func TestFindAfterUncleanElection(t *testing.T) {
	c, p := NewCatalog(), topicpartition.ByID{}
	old := c.copied(Segment{SegmentName: SegmentName{BaseOffset: 40}, LastOffset: 59})
	log := lineage{0: 0, 2: 50}
	for offset, want := range map[int64]bool{39: false, 40: true, 49: true, 50: false, 59: false} {
		if s := c.Find(p, offset, log); (s != nil) != want {
			t.Errorf("offset %d is found in %v", offset, s)
		}
	}
	if to := c.CopiedTo(p, 40, log); to != 50 {
		t.Errorf("the log is copied up to %d, not to 50", to)
	}
	if to := c.CopiedTo(p, 40, lineage{0: 0}); to != old.LastOffset+1 {
		t.Errorf("the log of the old leader is copied up to %d", to)
	}
}

// TestEndAfterTwoUncleanElections: a log has no records of a segment's epochs that it never saw.
func TestEndAfterTwoUncleanElections(t *testing.T) {
	s := Segment{SegmentName: SegmentName{BaseOffset: 40}, LastOffset: 59, Epochs: []storage.EpochStart{{Epoch: 2, Offset: 40}, {Epoch: 4, Offset: 50}}}
	for want, log := range map[int64]lineage{40: {1: 0, 5: 70}, 45: {2: 0, 3: 45}, 50: {2: 0, 5: 70}, 55: {4: 52, 5: 55}, 60: {5: 70}} {
		if end := s.endIn(log); end != want {
			t.Errorf("a log with the epochs %v has the segment up to %d, not to %d", log, end, want)
		}
	}
}

// TestEndOfCompactedSegment: a log that lacks a segment's last epoch has other records there,
// unless it has a later one of those that the segment's leader had. Then compaction has removed the
// epoch. The same holds for the epoch by whose records the segment was compacted.
func TestEndOfCompactedSegment(t *testing.T) {
	s := Segment{SegmentName: SegmentName{BaseOffset: 40}, LastOffset: 59, CompactedTo: 65, CompactedIn: 6, CompactedBy: 5,
		Epochs: []storage.EpochStart{{Epoch: 2, Offset: 40}, {Epoch: 4, Offset: 50}}}
	for _, c := range []struct {
		log              Lineage
		end, compactedTo int64
	}{
		{lineage{1: 0, 7: 70}, 40, -1},
		{lineage{2: 0, 7: 70}, 50, -1},
		{lineage{2: 0, 4: 50, 7: 70}, 60, -1},
		{lineage{2: 0, 5: 62, 7: 70}, 60, 65},
		{earlyEpochs{storage.NewEpochCache(storage.EpochStart{Epoch: 1})}, 60, 65},
	} {
		if end, to := s.endIn(c.log), s.compactedTo(c.log); end != c.end || to != c.compactedTo {
			t.Errorf("a log with the epochs %v has the segment up to %d, compacted up to %d; want %d and %d", c.log, end, to, c.end, c.compactedTo)
		}
	}
}

// TestFindCompacted: the segment that is compacted best is read. Compaction has removed the records
// by which the replicas knew where epochs began, so that they differ in that.
func TestFindCompacted(t *testing.T) {
	c, p := NewCatalog(), topicpartition.ByID{}
	c.copied(Segment{SegmentName: SegmentName{BaseOffset: 0}, LastOffset: 29, CompactedTo: 30, CompactedIn: 1})
	c.copied(Segment{SegmentName: SegmentName{BaseOffset: 30}, LastOffset: 59, CompactedTo: 60, CompactedIn: 2})
	log := lineage{0: 0, 2: 45, 3: 100}
	if path := c.Path(p, 0, log); len(path) != 2 || settledTo(path, log) != 30 {
		t.Errorf("%d segments are read, which are compacted up to %d", len(path), settledTo(path, log))
	}
	best := c.copied(Segment{SegmentName: SegmentName{BaseOffset: 0}, LastOffset: 59, CompactedTo: 60, CompactedIn: 3})
	path := c.Path(p, 0, log)
	if path[0].ID != best.ID || settledTo(path, log) != 60 {
		t.Errorf("the first of %d segments is %v, and they are compacted up to %d", len(path), path[0], settledTo(path, log))
	}
	for _, s := range c.Segments(p) {
		if s.ID != best.ID {
			gone := *s
			gone.State = Deleting
			c.Apply(gone.update())
		}
	}
	if to := c.DeletedTo(p); to != 0 {
		t.Errorf("offsets below %d count as deleted because their segments were replaced", to)
	}
}

// TestDeletedWhereSegmentsOverlap: the segments of two leaders begin at other offsets. When
// retention deletes the first one, the log can be read from where the second begins.
func TestDeletedWhereSegmentsOverlap(t *testing.T) {
	c := NewCatalog()
	gone := c.copied(Segment{SegmentName: SegmentName{BaseOffset: 0}, LastOffset: 9})
	c.copied(Segment{SegmentName: SegmentName{BaseOffset: 7}, LastOffset: 16})
	gone.State = Deleting
	c.Apply(gone.update())
	if to := c.DeletedTo(topicpartition.ByID{}); to != 7 {
		t.Errorf("the offsets below %d count as deleted, want 7", to)
	}
}
