package state

import (
	"cmp"
	"slices"

	"ottla/internal/base/uuid"
)

// A Partition is the state of one partition in tiered storage. Only Apply and Restore change it.
// Source of the segments' life cycle: Kafka's RemoteLogMetadataCache.
type Partition struct {
	name    SegmentName // without offset and id
	epoch   int32       // the highest of all records; those of a lower one are fenced
	bounds  Bounds
	movedIn int32 // leader epoch of the last Move
	movedAt int64 // its time, ms
	seenAt  int64 // time of the last Lead, or else of the first record, ms
	served  bool  // a Lead was Serving
	// rises are the moves of Start that Floor has yet to follow, by offset and time.
	rises []Rise
	// deletedTo is the first offset after the segments that were deleted without fencing. Apache
	// Kafka records its retention in no other way.
	deletedTo int64

	segments []*Segment // by base offset; those of different leaders overlap
	byID     map[uuid.UUID]*Segment
	widest   int64 // no segment has a larger LastOffset - BaseOffset
	size     int64 // bytes of the Copied ones
}

// A Rise has condemned the offsets from the previous one's on, and below To.
type Rise struct {
	To int64
	At int64 // ms
}

// New returns the state of a partition without records.
func New() *Partition { return &Partition{epoch: NoEpoch, movedIn: NoEpoch} }

// Apply applies the next record of the partition. It keeps r.Segment.Epochs.
func (p *Partition) Apply(r *Record) {
	if p.byID == nil {
		p.begin(r.Segment.SegmentName)
		p.seenAt = r.Time
	}
	fenced := r.Epoch != NoEpoch && r.Epoch < p.epoch
	if r.Epoch > p.epoch {
		p.epoch, p.seenAt = r.Epoch, r.Time
		if p.bounds.Phase == Dropped { // the topic is being restored
			p.bounds.Phase = Enabled
		}
	}
	switch {
	case r.Kind == Announce: // if it is fenced, so is its completion; its objects have to be removed
		p.announce(r)
	case r.Kind == Lead:
		p.served = p.served || r.Serving
	case r.Kind == Update:
		p.update(r, fenced)
	case r.Kind == Move && !fenced && (r.Epoch > p.movedIn || r.Bounds.Version > p.bounds.Version):
		// A new leader's versions begin again if it has replayed a topic that has lost its records.
		p.move(r)
	}
}

// begin prepares a new state for its first record.
func (p *Partition) begin(of SegmentName) {
	p.name, p.byID = SegmentName{Topic: of.Topic, TopicID: of.TopicID, Partition: of.Partition}, map[uuid.UUID]*Segment{}
}

func (p *Partition) move(r *Record) {
	was, b := p.bounds, r.Bounds
	if b.Start > was.Start {
		p.rises = append(p.rises, Rise{b.Start, r.Time})
	} else if i := slices.IndexFunc(p.rises, func(x Rise) bool { return x.To >= b.Start }); i >= 0 {
		p.rises = append(p.rises[:i], Rise{b.Start, p.rises[i].At})
	}
	for len(p.rises) > 0 && p.rises[0].To <= b.Floor {
		p.rises = p.rises[1:]
	}
	p.bounds, p.movedIn, p.movedAt = b, r.Epoch, r.Time
}

func (p *Partition) announce(r *Record) {
	s := r.Segment
	s.Changed, s.CopiedIn = r.Time, r.Epoch
	p.insert(s)
}

// insert adds a segment, unless it is known or invalid.
func (p *Partition) insert(s Segment) {
	if p.byID[s.ID] != nil || s.State >= Deleted || len(s.Epochs) == 0 {
		return
	}
	s.Topic = p.name.Topic // all segments share one string
	p.byID[s.ID] = &s
	p.segments = slices.Insert(p.segments, p.firstFrom(s.BaseOffset+1), &s)
	p.widest, p.size = max(p.widest, s.LastOffset-s.BaseOffset), p.size+s.readableBytes()
}

func (p *Partition) update(r *Record, fenced bool) {
	old, to := p.byID[r.Segment.ID], r.Segment.State
	if old == nil || to <= old.State {
		return
	}
	// A former leader may still clean up: give up its own copy, and finish a deletion.
	if fenced && (old.State == Copied || to == Copied) {
		return
	}
	// A copy may be completed while a leader gives it up. Replicas rely on it from then on.
	if old.State == Copied && r.Epoch != NoEpoch && p.isOnlyCopy(old) {
		return
	}
	s := *old
	s.State, s.Changed = to, r.Time
	switch {
	case to == Copied: // as when tiered storage was disabled by such deletions, and is enabled again
		p.deletedTo = min(p.deletedTo, s.BaseOffset)
	case old.State == Copied && r.Epoch == NoEpoch:
		if from := p.coveredFrom(old); from > s.BaseOffset {
			p.deletedTo = max(p.deletedTo, from)
		}
	case old.State == Copied:
		if s.InGrace = s.LastOffset >= p.bounds.Floor; p.bounds.Phase == Dropped {
			s.Changed = p.movedAt
		}
	}
	p.size += s.readableBytes() - old.readableBytes()
	p.replace(old, &s)
}

// replace puts a segment in the place of its former state.
func (p *Partition) replace(old, s *Segment) {
	i := p.firstFrom(old.BaseOffset)
	i += slices.Index(p.segments[i:], old)
	if s.State < Deleted {
		p.segments[i], p.byID[s.ID] = s, s
		return
	}
	copy(p.segments[1:], p.segments[:i]) // retention deletes at the front, so this moves little
	p.segments[0], p.segments = nil, p.segments[1:]
	delete(p.byID, s.ID)
}

// firstFrom returns the index of the first segment that begins at an offset or later.
func (p *Partition) firstFrom(offset int64) int {
	i, _ := slices.BinarySearchFunc(p.segments, offset, func(s *Segment, offset int64) int { return cmp.Compare(s.BaseOffset, offset) })
	return i
}

// isOnlyCopy reports whether a segment has offsets that are to be kept, and that no other has.
func (p *Partition) isOnlyCopy(s *Segment) bool {
	return p.bounds.Phase != Dropped && p.coveredFrom(s) > max(s.BaseOffset, p.bounds.Floor)
}

// coveredFrom returns the offset from which other segments have all the rest of a segment's
// offsets. It is behind the segment if none has its last one.
func (p *Partition) coveredFrom(s *Segment) int64 {
	from := s.LastOffset + 1
	for _, by := range slices.Backward(p.segments[p.firstFrom(s.BaseOffset-p.widest):p.firstFrom(from)]) {
		if by.State == Copied && by != s && by.BaseOffset < from && from-1 <= by.LastOffset {
			from = by.BaseOffset
		}
	}
	return from
}

func (s *Segment) readableBytes() int64 {
	if s.State != Copied {
		return 0
	}
	return s.Size
}
