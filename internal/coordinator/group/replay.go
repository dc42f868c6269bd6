package group

import (
	"encoding/hex"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol/records"
)

// replayBatch is how many groups a machine that loads its log charges and packs together. To do so
// after each record would copy a group for each of its offsets.
const replayBatch = 256

// Replay implements [runner.Machine].
func (m *Machine) Replay(r runner.Record) {
	m.now = r.Time
	if len(m.charges.touched) >= replayBatch {
		m.chargeTouched(false)
	}
	if r.Txn != nil && r.Txn.End != nil {
		m.replayEnd(r.Txn)
		return
	}
	if k, ok := r.Key.(*records.GroupMetadataKey); ok && r.Value != nil {
		m.forget(k.Group) // members may have joined with something new since the record before
	}
	id, _ := subjectOf(r.Key)
	of := m.touch(id)
	m.charges.transfer(of, r.Owner(of.owner))
	m.deletedShares.replay(&r)
	restoreTopicID(&r)
	m.replay(r.Key, r.Value, r.Txn)
}

// replay applies a record to the durable state, while the log is loaded and while the machine runs.
// txn is the transaction that the record is part of, or nil.
func (m *Machine) replay(key, value records.Message, txn *runner.Txn) {
	switch k := key.(type) {
	case *records.GroupMetadataKey:
		m.replayClassic(k.Group, as[records.GroupMetadataValue](value))
	case *records.OffsetCommitKey:
		m.replayOffset(offsetKey{k.Group, k.Topic, k.Partition}, as[records.OffsetCommitValue](value), txn)
	case *records.LegacyOffsetCommitKey:
		m.replayOffset(offsetKey{k.Group, k.Topic, k.Partition}, fromLegacy(as[records.LegacyOffsetCommitValue](value)), txn)
	default:
		m.replayModern(key, value)
	}
}

// replayModern applies a record of a consumer, share or streams group, and keeps the group's count
// of its members' bytes.
func (m *Machine) replayModern(key, value records.Message) {
	id, part := subjectOf(key)
	if g := m.group(id); g != nil {
		*g.membersBytes() -= partBytes(g, part)
	}
	m.replayConsumer(key, value)
	m.replayShare(key, value)
	m.replayStreams(key, value)
	if g := m.group(id); g != nil {
		*g.membersBytes() += partBytes(g, part)
	}
}

// as returns a value as the type that its key calls for. A tombstone is a nil pointer.
func as[T any](m records.Message) *T {
	if m == nil {
		return nil
	}
	return any(m).(*T)
}

// fromLegacy converts a committed offset from the schema before Kafka 0.9.
func fromLegacy(v *records.LegacyOffsetCommitValue) *records.OffsetCommitValue {
	if v == nil {
		return nil
	}
	out := records.NewOffsetCommitValue()
	out.Offset, out.Metadata, out.CommitTimestamp = v.Offset, v.Metadata, v.CommitTimestamp
	return out
}

// uuidLength is the length of an id that formatUUID returns.
const uuidLength = 36

// formatUUID returns an id as Java's UUID prints it, so that member ids look like those of
// Apache's brokers.
func formatUUID(u uuid.UUID) string {
	h := hex.EncodeToString(u[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
