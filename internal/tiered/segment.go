package tiered

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// A State is how far the copying or the deletion of a segment is. It only rises. Source: Kafka's
// RemoteLogSegmentState.
type State int8

// The states, with Kafka's codes.
const (
	Copying  State = 0
	Copied   State = 1 // only now it may be read, and the local segment may go
	Deleting State = 2 // also what is left of a copy that failed
	Deleted  State = 3
)

// A Segment is what the cluster has recorded about a segment that it copies to the object store.
// Source: Kafka's RemoteLogSegmentMetadata.
type Segment struct {
	SegmentName
	LastOffset   int64                // the segment that follows begins behind it
	Size         int64                // bytes of records
	MaxTimestamp int64                // ms; -1 if no record has one
	Epochs       []storage.EpochStart // leader epochs of the records, the first from BaseOffset on
	// CompactedTo is of a compacted topic: a key that has a later record below this offset has none
	// in the segment. 0: it may have old records of any key.
	CompactedTo int64
	// CompactedIn is the leader epoch in which the segment of a compacted topic was copied. It may
	// be above all of Epochs.
	CompactedIn int32
	// CompactedBy is the leader epoch of the last record below CompactedTo.
	CompactedBy int32
	// NoneAborted says that no transaction was aborted by a marker in the segment.
	NoneAborted bool
	// Withdrawn says that a leader has announced the deletion of a Copied segment, because remote
	// storage was switched off. It is still read, but stands in for no segment on a disk: see
	// [Tier.withdraw].
	Withdrawn bool
	Broker    int32 // that changed the state last
	State     State
	Changed   time.Time
}

// newSegment returns what a record of __remote_log_metadata says about a segment that is new.
func newSegment(m *records.RemoteLogSegmentMetadataRecord) *Segment {
	in := m.RemoteLogSegmentID.TopicIDPartition
	s := &Segment{
		SegmentName: SegmentName{Topic: in.Name, TopicID: in.ID, Partition: in.Partition, BaseOffset: m.StartOffset, ID: m.RemoteLogSegmentID.ID},
		LastOffset:  m.EndOffset, Size: int64(m.SegmentSizeInBytes), MaxTimestamp: m.MaxTimestampMs, NoneAborted: m.TxnIndexEmpty,
		Broker: m.BrokerID, State: State(m.RemoteLogSegmentState), Changed: time.UnixMilli(m.EventTimestampMs),
	}
	for _, e := range m.SegmentLeaderEpochs {
		s.Epochs = append(s.Epochs, storage.EpochStart{Epoch: e.LeaderEpoch, Offset: e.Offset})
	}
	if c := m.CustomMetadata; len(c) == compactedSize {
		s.CompactedTo = int64(binary.BigEndian.Uint64(c))
		s.CompactedIn, s.CompactedBy = int32(binary.BigEndian.Uint32(c[8:])), int32(binary.BigEndian.Uint32(c[12:]))
	}
	return s
}

// compactedSize is how many bytes of "custom metadata" a segment of a compacted topic has in its
// record: CompactedTo in 8 bytes, then CompactedIn and CompactedBy in 4 each, big-endian. Apache
// Kafka has no such topics in remote storage.
const compactedSize = 16

// announcement returns the record that begins the copying of a segment.
func (s *Segment) announcement() records.Message {
	m := &records.RemoteLogSegmentMetadataRecord{
		StartOffset: s.BaseOffset, EndOffset: s.LastOffset, BrokerID: s.Broker, MaxTimestampMs: s.MaxTimestamp, EventTimestampMs: s.Changed.UnixMilli(),
		SegmentSizeInBytes: int32(s.Size), RemoteLogSegmentState: int8(s.State), TxnIndexEmpty: s.NoneAborted,
	}
	if s.CompactedTo > 0 {
		m.CustomMetadata = binary.BigEndian.AppendUint64(nil, uint64(s.CompactedTo))
		m.CustomMetadata = binary.BigEndian.AppendUint32(m.CustomMetadata, uint32(s.CompactedIn))
		m.CustomMetadata = binary.BigEndian.AppendUint32(m.CustomMetadata, uint32(s.CompactedBy))
	}
	m.RemoteLogSegmentID.ID = s.ID
	m.RemoteLogSegmentID.TopicIDPartition = records.RemoteLogSegmentMetadataTopicIdPartitionEntry{Name: s.Topic, ID: s.TopicID, Partition: s.Partition}
	for _, e := range s.Epochs {
		m.SegmentLeaderEpochs = append(m.SegmentLeaderEpochs, records.SegmentLeaderEpochEntry{LeaderEpoch: e.Epoch, Offset: e.Offset})
	}
	return m
}

// withdrawnMark is the "custom metadata" of an update from Copied to Copied that sets Withdrawn.
// Brokers that do not know it take the update for a repeated one.
const withdrawnMark = "ottla-withdrawn"

// update returns the record that says of a segment that its state has changed.
func (s *Segment) update() records.Message {
	m := &records.RemoteLogSegmentMetadataUpdateRecord{BrokerID: s.Broker, EventTimestampMs: s.Changed.UnixMilli(), RemoteLogSegmentState: int8(s.State)}
	if s.Withdrawn && s.State == Copied {
		m.CustomMetadata = []byte(withdrawnMark)
	}
	m.RemoteLogSegmentID.ID = s.ID
	m.RemoteLogSegmentID.TopicIDPartition = records.RemoteLogSegmentMetadataUpdateTopicIdPartitionEntry{Name: s.Topic, ID: s.TopicID, Partition: s.Partition}
	return m
}

// A Lineage knows the leader epochs of a log. A [storage.Log] does, and explains the methods.
type Lineage interface {
	FirstAbove(epoch int32) int64
	Skips(epoch int32) bool
}

// endIn returns the first offset behind the records that a segment has in common with a log. After
// an unclean election there may be segments with others of the same offsets. Whatever the leader
// that copied a segment had was written up to its epoch, and a later one lost none of it but by
// such an election. So the log goes on with other records where a later epoch begins. To compare
// the epochs of each offset is no way: where compaction has removed records, replicas differ in
// when an epoch began.
//
// A second such election may bring back a log that never had the segment's last epochs. Their
// records do not count. For a compacted segment see sharedTo.
func (s *Segment) endIn(log Lineage) int64 {
	end := s.LastOffset + 1
	if s.CompactedTo > 0 {
		return min(end, s.sharedTo(log))
	}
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

// newestEpoch returns a leader epoch that none of the segment's records is newer than, and in which
// all of them were there.
func (s *Segment) newestEpoch() int32 {
	if s.CompactedTo > 0 {
		return s.CompactedIn
	}
	return s.Epochs[len(s.Epochs)-1].Epoch
}

// epochAt returns the leader epoch of the segment's record at an offset.
func (s *Segment) epochAt(offset int64) int32 {
	epoch := storage.UnknownEpoch
	for _, e := range s.Epochs {
		if e.Offset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// compactedTo returns CompactedTo, or -1 if the segment is foreign to a log. Then any other segment
// is better, even one that is not compacted.
func (s *Segment) compactedTo(log Lineage) int64 {
	if s.isForeignTo(log) {
		return -1
	}
	return s.CompactedTo
}

// replaces reports whether a segment is to be read in place of another one that has some of the
// same offsets of a compacted log. Of any two only one replaces the other.
func (s *Segment) replaces(other *Segment, log Lineage) bool {
	return cmp.Or(cmp.Compare(s.compactedTo(log), other.compactedTo(log)), bytes.Compare(s.ID[:], other.ID[:])) > 0
}

func (n SegmentName) partition() topicpartition.ByID {
	return topicpartition.ByID{TopicID: n.TopicID, Partition: n.Partition}
}

func partitionOf(log *storage.Log) topicpartition.ByID {
	return topicpartition.ByID{TopicID: log.TopicID(), Partition: log.Partition()}
}
