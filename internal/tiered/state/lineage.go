package state

import (
	"bytes"
	"cmp"
	"slices"
)

// Apache Kafka and release 0.9.0 let a leader that was elected uncleanly write other records at
// offsets that the store has. So a store can hold several histories of a partition, and a replica
// finds its own by the leader epochs.

// A Lineage knows the leader epochs of a log. Package leaderepoch explains the methods.
type Lineage interface {
	FirstAbove(epoch int32) int64
	Skips(epoch int32) bool
}

// EndIn returns the first offset behind the records that a segment has in common with a log. After
// an unclean election there may be segments with others of the same offsets. Whatever the leader
// that copied a segment had was written up to its epoch, and a later one lost none of it but by
// such an election. So the log goes on with other records where a later epoch begins. To compare
// the epochs of each offset is no way: where compaction has removed records, replicas differ in
// when an epoch began.
//
// A second such election may bring back a log that never had the segment's last epochs. Their
// records do not count. For a compacted segment see sharedTo.
func (s *Segment) EndIn(log Lineage) int64 {
	if s.CompactedTo > 0 {
		return min(s.LastOffset+1, s.sharedTo(log))
	}
	return s.endByEpochs(log)
}

// IsIn reports whether a log that ends at an offset certainly has a segment's last record. Unlike
// EndIn it does not assume that compaction is why their epochs differ.
func (s *Segment) IsIn(log Lineage, end int64) bool {
	if s.CopiedIn == NoEpoch { // the compaction of release 0.9.0 did remove epochs
		return min(s.EndIn(log), end) > s.LastOffset
	}
	shared := s.endByEpochs(log)
	// A log that has a later epoch of the segment's writer has all that came before it there, even
	// if another broker's compaction has removed epochs from one of the two.
	if hasEpoch(log, s.CopiedIn) {
		shared = max(shared, log.FirstAbove(s.CopiedIn))
	}
	if s.CompactedTo > s.LastOffset && hasEpoch(log, s.CompactedBy) {
		shared = max(shared, log.FirstAbove(s.CompactedBy))
	}
	return min(shared, end) > s.LastOffset
}

func hasEpoch(log Lineage, epoch int32) bool { return log.FirstAbove(epoch-1) < log.FirstAbove(epoch) }

func (s *Segment) endByEpochs(log Lineage) int64 {
	end := s.LastOffset + 1
	for _, e := range slices.Backward(s.Epochs) {
		if !log.Skips(e.Epoch) {
			return min(end, log.FirstAbove(e.Epoch))
		}
		end = min(end, e.Offset)
	}
	return s.BaseOffset
}

// sharedTo returns the offset from which a log has other records than the leader that copied a
// compacted segment.
func (s *Segment) sharedTo(log Lineage) int64 {
	to := log.FirstAbove(s.CompactedIn)
	for _, e := range slices.Backward(s.Epochs) {
		if !s.neverIn(log, e.Epoch) {
			break
		}
		to = min(to, e.Offset)
	}
	return to
}

// neverIn reports whether a log never had an epoch of the leader that copied a compacted segment. A
// replica may lack an epoch because compaction has left nothing of it. But then it has the later
// records that replaced those. So it never had the epoch only if it has none from there up to
// CompactedIn.
func (s *Segment) neverIn(log Lineage, epoch int32) bool {
	return log.Skips(epoch) && log.FirstAbove(epoch) >= log.FirstAbove(s.CompactedIn)
}

// isForeignTo reports whether a segment was compacted by records that a log does not have, as after
// an unclean election. Then it may lack values that are the last ones in that log.
func (s *Segment) isForeignTo(log Lineage) bool {
	return s.CompactedTo > 0 && (s.CompactedTo > s.sharedTo(log) || s.neverIn(log, s.CompactedBy))
}

// NewestEpoch returns a leader epoch that none of the segment's records is newer than, and in which
// all of them were there.
func (s *Segment) NewestEpoch() int32 {
	if s.CompactedTo > 0 {
		return s.CompactedIn
	}
	return s.Epochs[len(s.Epochs)-1].Epoch
}

// epochAt returns the leader epoch of the segment's record at an offset.
func (s *Segment) epochAt(offset int64) int32 {
	epoch := NoEpoch
	for _, e := range s.Epochs {
		if e.Offset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// CompactedFor returns CompactedTo, or -1 if the segment is foreign to a log. Then any other
// segment is better, even one that is not compacted.
func (s *Segment) CompactedFor(log Lineage) int64 {
	if s.isForeignTo(log) {
		return -1
	}
	return s.CompactedTo
}

// replaces reports whether a segment is to be read in place of another one that has some of the
// same offsets of a compacted log. Of any two only one replaces the other.
func (s *Segment) replaces(other *Segment, log Lineage) bool {
	return cmp.Or(cmp.Compare(s.CompactedFor(log), other.CompactedFor(log)), bytes.Compare(s.ID[:], other.ID[:])) > 0
}
