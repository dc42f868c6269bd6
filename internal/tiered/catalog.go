package tiered

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// A Catalog knows the segments of partitions that are in the object store, by the records of
// __remote_log_metadata. It may be used by many goroutines. Source: Kafka's RemoteLogMetadataCache.
type Catalog struct {
	mu         sync.RWMutex
	partitions map[topicpartition.ByID]*stored
}

// stored has the segments of one partition, by base offset. Leaders that did not know of each other
// may have copied the same offsets.
type stored struct {
	segments  []*Segment
	compacted bool // some have a CompactedTo
	byID      map[uuid.UUID]*Segment
	deletedTo int64 // see DeletedTo
}

// NewCatalog returns an empty Catalog.
func NewCatalog() *Catalog { return &Catalog{partitions: map[topicpartition.ByID]*stored{}} }

// Apply takes in a record. Those of a partition must come in their order, but may come again.
func (c *Catalog) Apply(m records.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch m := m.(type) {
	case *records.RemoteLogSegmentMetadataRecord:
		if s := newSegment(m); s.State < Deleted && len(s.Epochs) > 0 {
			c.add(s)
		}
	case *records.RemoteLogSegmentMetadataUpdateRecord:
		in := m.RemoteLogSegmentID.TopicIDPartition
		c.update(topicpartition.ByID{TopicID: in.ID, Partition: in.Partition}, m)
	}
}

func (c *Catalog) add(s *Segment) {
	p := c.partitions[s.partition()]
	if p == nil {
		p = &stored{byID: map[uuid.UUID]*Segment{}}
		c.partitions[s.partition()] = p
	}
	if p.byID[s.ID] != nil {
		return
	}
	p.byID[s.ID] = s
	i, _ := slices.BinarySearchFunc(p.segments, s.BaseOffset+1, byBase)
	p.segments = slices.Insert(p.segments, i, s)
	p.compacted = p.compacted || s.CompactedTo > 0
}

func byBase(s *Segment, offset int64) int { return cmp.Compare(s.BaseOffset, offset) }

// update changes the state of a segment. Readers may have the old one.
func (c *Catalog) update(of topicpartition.ByID, m *records.RemoteLogSegmentMetadataUpdateRecord) {
	p := c.partitions[of]
	if p == nil || p.byID[m.RemoteLogSegmentID.ID] == nil {
		return
	}
	old := p.byID[m.RemoteLogSegmentID.ID]
	s := *old
	switch state := State(m.RemoteLogSegmentState); {
	case state == Copied && old.State == Copied && string(m.CustomMetadata) == withdrawnMark:
		s.Withdrawn = true
	case state <= old.State:
		return // the broker that copied it did not know that another had given it up
	default:
		s.Broker, s.State, s.Changed = m.BrokerID, state, time.UnixMilli(m.EventTimestampMs)
	}
	if s.State > Copied && old.State == Copied {
		if from := p.coveredFrom(old); from > s.BaseOffset {
			p.deletedTo = max(p.deletedTo, from)
		}
	}
	i := slices.Index(p.segments, old)
	if s.State < Deleted {
		p.segments[i], p.byID[s.ID] = &s, &s
		return
	}
	p.segments = slices.Delete(p.segments, i, i+1)
	delete(p.byID, s.ID)
}

// coveredFrom returns the offset from which other segments have all the rest of a segment's
// offsets. It is behind the segment if none has its last one.
func (p *stored) coveredFrom(s *Segment) int64 {
	from := s.LastOffset + 1
	for _, by := range slices.Backward(p.segments) {
		if by.State == Copied && by != s && by.BaseOffset < from && from-1 <= by.LastOffset {
			from = by.BaseOffset
		}
	}
	return from
}

// DeletedTo returns the first offset behind all of a partition that could be read once, and of
// which it is recorded that they were deleted. Offsets that another segment has do not count, as
// after compaction or where the segments of two leaders overlap.
func (c *Catalog) DeletedTo(p topicpartition.ByID) int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.partitions[p] == nil {
		return 0
	}
	return c.partitions[p].deletedTo
}

// Find returns the segment that has a log's record at offset. The caller must not change it. It is
// nil if there is none to be read.
func (c *Catalog) Find(p topicpartition.ByID, offset int64, log Lineage) *Segment {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.partitions[p].find(offset, log)
}

// find is Find. Of several segments it returns the one that is compacted best, and a withdrawn one
// only if there is no other.
func (p *stored) find(offset int64, log Lineage) (found *Segment) {
	if p == nil {
		return nil
	}
	i, _ := slices.BinarySearchFunc(p.segments, offset+1, byBase)
	for _, s := range slices.Backward(p.segments[:i]) {
		if s.State != Copied || s.endIn(log) <= offset {
			continue
		}
		if !p.compacted && !s.Withdrawn {
			return s
		}
		if found == nil || found.Withdrawn && !s.Withdrawn || found.Withdrawn == s.Withdrawn && p.compacted && s.replaces(found, log) {
			found = s
		}
	}
	return found
}

// FindWrittenIn returns the segment that has the record at offset of a leader epoch; of several,
// the one that was copied last. After unclean elections it may go on with other records than the
// leader has, which tells so when they are compared. If there is none, a compacted segment with
// another epoch there will do: replicas of a compacted log differ in where epochs begin.
func (c *Catalog) FindWrittenIn(p topicpartition.ByID, offset int64, epoch int32) *Segment {
	var exact, compacted *Segment
	for _, s := range c.Segments(p) {
		if s.State != Copied || offset < s.BaseOffset || offset > s.LastOffset {
			continue
		}
		if s.epochAt(offset) == epoch && (exact == nil || s.Changed.After(exact.Changed)) {
			exact = s
		}
		if s.CompactedTo > 0 && (compacted == nil || s.Changed.After(compacted.Changed)) {
			compacted = s
		}
	}
	return cmp.Or(exact, compacted)
}

// Path returns the segments that one goes through who reads a log from an offset on, up to the
// first record that cannot be read from the object store.
func (c *Catalog) Path(p topicpartition.ByID, from int64, log Lineage) (path []*Segment) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for s := c.partitions[p].find(from, log); s != nil; s = c.partitions[p].find(s.endIn(log), log) {
		path = append(path, s)
	}
	return path
}

// CopiedTo returns the first offset from from on whose record cannot be read from the object store.
func (c *Catalog) CopiedTo(p topicpartition.ByID, from int64, log Lineage) int64 {
	if path := c.Path(p, from, log); len(path) > 0 {
		return path[len(path)-1].endIn(log)
	}
	return from
}

// Size returns the bytes of records that can be read of a partition.
func (c *Catalog) Size(p topicpartition.ByID) (n int64) {
	for _, s := range c.Segments(p) {
		if s.State == Copied {
			n += s.Size
		}
	}
	return n
}

// Partitions returns the partitions of which there are segments, whatever their state.
func (c *Catalog) Partitions() (found []topicpartition.ByID) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for p, stored := range c.partitions {
		if len(stored.segments) > 0 {
			found = append(found, p)
		}
	}
	return found
}

// Segments returns all segments of a partition, whatever their state, by base offset. The caller
// must not change them.
func (c *Catalog) Segments(p topicpartition.ByID) []*Segment {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.partitions[p] == nil {
		return nil
	}
	return slices.Clone(c.partitions[p].segments)
}

// has reports whether a segment is in a state.
func (c *Catalog) has(s *Segment, in State) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.partitions[s.partition()]
	return p != nil && p.byID[s.ID] != nil && p.byID[s.ID].State == in
}
