package integrity

import "ottla/internal/storage/leaderepoch"

// Unverified is what a start has read from the disk without a checksum. It may be true, so the log
// keeps it. It may be corrupt, so no replica deletes records by it.
type Unverified struct {
	// TopicID says that partition.metadata has no checksum: Apache Kafka or an earlier release
	// wrote it. The cluster's metadata confirms it.
	TopicID bool
	// LastEpoch is nil if the leader epoch of the last batch is verified.
	LastEpoch *LastEpoch
	Start     LogStart
}

// MarkTopicIDUnverified notes that partition.metadata has no checksum.
func (s *State) MarkTopicIDUnverified() { s.Unverified.TopicID = true }

// ConfirmTopicID notes that the cluster's metadata has the same topic id as the log.
func (s *State) ConfirmTopicID() { s.Unverified.TopicID = false }

// MarkLastEpochUnverified notes that only the log's last batch names its leader epoch.
func (s *State) MarkLastEpochUnverified(e *LastEpoch) { s.Unverified.LastEpoch = e }

// ConfirmLastEpoch accepts the leader epoch of the log's last batch.
func (s *State) ConfirmLastEpoch() { s.Unverified.LastEpoch = nil }

// SetLogStart notes how far the log's start is verified.
func (s *State) SetLogStart(start LogStart) { s.Unverified.Start = start }

// A LastEpoch is the leader epoch of a log's last batch after a crash, if only that batch names it.
// No CRC covers the field. Either the epoch began just before the crash and was never durable, or
// the field is corrupt. Leader recovery relies on that: such a batch was never acknowledged.
type LastEpoch struct {
	leaderepoch.Start
	End    int64 // the first offset after the batch
	Before int32 // the epoch that the batch has otherwise
}

// IsOpen reports whether the batch is still the last of a log with these epochs and this end, and
// another epoch is possible for it. e may be nil.
func (e *LastEpoch) IsOpen(epochs leaderepoch.Cache, end int64) bool {
	return e != nil && e.Before >= 0 && e.End == end && epochs.At(e.Offset) == e.Epoch
}

// A LogStart says how far a log's start is verified. A log has three starts, which are equal unless
// the disk said something at a restart that no checksum covers:
//
//	verified start ≤ log start offset ≤ readable start
//
// The log start offset is above the verified start if the first segments are missing and no file
// says why: another broker may have deleted them just before a crash, or the disk may have lost
// them. The readable start is above it if an unverified checkpoint says so: that may be another
// broker's DeleteRecords, or a flipped bit.
type LogStart struct {
	Verified int64 // other replicas may delete by it
	Claimed  int64 // by an unverified checkpoint; 0 if there is no such claim
}

// AtMost returns the start of a log that is truncated to offset.
func (s LogStart) AtMost(offset int64) LogStart {
	return LogStart{min(s.Verified, offset), min(s.Claimed, offset)}
}
