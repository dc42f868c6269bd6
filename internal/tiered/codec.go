package tiered

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
)

// The value of a record in __remote_log_metadata is Kafka's. What ottla adds is in a header, which
// Apache Kafka does not read. To Kafka, a Lead or a Move is the update of a segment that does not
// exist. See docs/reference/format/object-store.md.
const (
	headerKey = "ottla"
	// headerSize is the bytes of kind, flags and leader epoch. A Move has boundsSize more.
	headerSize   = 6
	boundsSize   = 25
	importedFlag = 1
	inGraceFlag  = 2 // only in a snapshot
	servingFlag  = 4
	// compactedSize is how many bytes of "custom metadata" a compacted segment has in its record:
	// CompactedTo in 8 bytes, then CompactedIn and CompactedBy in 4 each, big-endian.
	compactedSize = 16
)

// encodeRecord returns a record as a broker writes it, without topic and partition.
func encodeRecord(r *state.Record, broker int32) *kgo.Record {
	m := updateOf(r, broker)
	if r.Kind == state.Announce {
		m = announcementOf(r, broker)
	}
	header := newHeader(byte(r.Kind), &r.Segment, r.Epoch)
	if r.Serving {
		header[1] |= servingFlag
	}
	if r.Kind == state.Move {
		header = appendBounds(header, r.Bounds)
	}
	if r.Kind == state.Announce {
		header = appendArrival(header, &r.Segment)
	}
	return newRecord(m, header)
}

func newRecord(m records.Message, header []byte) *kgo.Record {
	return &kgo.Record{Value: records.AppendMetadata(nil, m, 0), Headers: []kgo.RecordHeader{{Key: headerKey, Value: header}}}
}

// newHeader returns the first headerSize bytes of a header.
func newHeader(kind byte, s *Segment, epoch int32) []byte {
	header := []byte{kind, 0}
	if s.Imported {
		header[1] |= importedFlag
	}
	return binary.BigEndian.AppendUint32(header, uint32(epoch))
}

func appendBounds(b []byte, bounds state.Bounds) []byte {
	return append(appendInt64s(b, bounds.Version, bounds.Start, bounds.Floor), byte(bounds.Phase))
}

// appendArrival ends the header of a segment with its arrival, if that is known.
func appendArrival(b []byte, s *Segment) []byte {
	if s.Arrived == 0 {
		return b
	}
	return appendInt64s(b, s.Arrived)
}

// decodeArrival reads what appendArrival has appended.
func decodeArrival(b []byte) int64 {
	if len(b) < 8 {
		return 0
	}
	return int64At(b, 0)
}

func appendInt64s(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// int64At returns the ith of the numbers that b begins with.
func int64At(b []byte, i int) int64 { return int64(binary.BigEndian.Uint64(b[8*i:])) }

func announcementOf(r *state.Record, broker int32) records.Message {
	s := &r.Segment
	m := &records.RemoteLogSegmentMetadataRecord{
		StartOffset: s.BaseOffset, EndOffset: s.LastOffset, BrokerID: broker, MaxTimestampMs: s.MaxTimestamp, EventTimestampMs: r.Time,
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

func updateOf(r *state.Record, broker int32) records.Message {
	s := &r.Segment
	m := &records.RemoteLogSegmentMetadataUpdateRecord{BrokerID: broker, EventTimestampMs: r.Time, RemoteLogSegmentState: int8(state.Deleted)}
	if r.Kind == state.Update {
		m.RemoteLogSegmentID.ID, m.RemoteLogSegmentState = s.ID, int8(s.State)
	}
	m.RemoteLogSegmentID.TopicIDPartition = records.RemoteLogSegmentMetadataUpdateTopicIdPartitionEntry{Name: s.Topic, ID: s.TopicID, Partition: s.Partition}
	return m
}

// An entry is a record of the topic, decoded.
type entry struct {
	offset int64
	epoch  int32 // the topic's own leader epoch
	// applies says that record is for a state machine. Otherwise the entry has a part of a
	// snapshot, or is to be skipped.
	applies bool
	record  state.Record
	part    *snapshotPart
}

// decodeEntry returns what a record of any broker says. It is to be skipped after an error, and if
// it has one of Kafka's types that are not about a segment.
func decodeEntry(in *kgo.Record) (e entry, err error) {
	e.offset, e.epoch = in.Offset, in.LeaderEpoch
	m, _, err := records.DecodeRemote(in.Value)
	if err != nil {
		return e, err
	}
	r := &e.record
	switch m := m.(type) {
	case *records.RemoteLogSegmentMetadataRecord:
		*r = state.Record{Kind: state.Announce, Epoch: state.NoEpoch, Time: m.EventTimestampMs, Segment: announced(m)}
	case *records.RemoteLogSegmentMetadataUpdateRecord:
		of := m.RemoteLogSegmentID.TopicIDPartition
		*r = state.Record{Kind: state.Update, Epoch: state.NoEpoch, Time: m.EventTimestampMs}
		r.Segment.SegmentName = SegmentName{Topic: of.Name, TopicID: of.ID, Partition: of.Partition, ID: m.RemoteLogSegmentID.ID}
		r.Segment.State = state.SegmentState(m.RemoteLogSegmentState)
	default:
		return e, nil
	}
	for _, h := range in.Headers {
		if h.Key != headerKey {
			continue
		}
		if len(h.Value) > 0 && h.Value[0] > byte(state.Move) {
			e.part, err = decodePart(h.Value, r)
			return e, err
		}
		err = decodeHeader(h.Value, r)
	}
	e.applies = err == nil
	return e, err
}

func announced(m *records.RemoteLogSegmentMetadataRecord) Segment {
	of := m.RemoteLogSegmentID.TopicIDPartition
	s := Segment{
		SegmentName: SegmentName{Topic: of.Name, TopicID: of.ID, Partition: of.Partition, BaseOffset: m.StartOffset, ID: m.RemoteLogSegmentID.ID},
		LastOffset:  m.EndOffset, Size: int64(m.SegmentSizeInBytes), MaxTimestamp: m.MaxTimestampMs, NoneAborted: m.TxnIndexEmpty,
		State: state.SegmentState(m.RemoteLogSegmentState),
	}
	for _, e := range m.SegmentLeaderEpochs {
		s.Epochs = append(s.Epochs, state.EpochStart{Epoch: e.LeaderEpoch, Offset: e.Offset})
	}
	if c := m.CustomMetadata; len(c) == compactedSize {
		s.CompactedTo = int64(binary.BigEndian.Uint64(c))
		s.CompactedIn, s.CompactedBy = int32(binary.BigEndian.Uint32(c[8:])), int32(binary.BigEndian.Uint32(c[12:]))
	}
	return s
}

// decodeHeader adds the header to a record whose value is decoded. It ignores bytes at the end,
// which a later release may add.
func decodeHeader(b []byte, r *state.Record) (err error) {
	if len(b) < headerSize || state.Kind(b[0]) == state.Move && len(b) < headerSize+boundsSize {
		return errTruncated(b)
	}
	kind := state.Kind(b[0])
	if (kind == state.Announce) != (r.Kind == state.Announce) {
		return errUnknownKind(b)
	}
	r.Kind, r.Segment.Imported, r.Epoch = kind, b[1]&importedFlag != 0, int32(binary.BigEndian.Uint32(b[2:]))
	r.Serving = b[1]&servingFlag != 0
	if kind == state.Announce {
		r.Segment.Arrived = decodeArrival(b[headerSize:])
	}
	if kind != state.Move {
		return nil
	}
	if r.Epoch < 0 {
		return fmt.Errorf("the header %q has bounds without a leader epoch", headerKey)
	}
	r.Bounds, err = decodeBounds(b[headerSize:])
	return err
}

// decodeBounds decodes the first boundsSize bytes.
func decodeBounds(b []byte) (state.Bounds, error) {
	bounds := state.Bounds{Version: int64At(b, 0), Start: int64At(b, 1), Floor: int64At(b, 2), Phase: state.Phase(b[boundsSize-1])}
	if bounds.Floor < 0 || bounds.Floor > bounds.Start || bounds.Phase > state.Dropped {
		return bounds, fmt.Errorf("the header %q has invalid bounds %+v", headerKey, bounds)
	}
	return bounds, nil
}

func errTruncated(header []byte) error {
	return fmt.Errorf("the header %q of %d bytes is truncated", headerKey, len(header))
}

func errUnknownKind(header []byte) error {
	return fmt.Errorf("the header %q has kind %d, which is unknown for this value", headerKey, header[0])
}
