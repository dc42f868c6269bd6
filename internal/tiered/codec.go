package tiered

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
)

// The value of a record in __remote_log_metadata is Kafka's. What ottla adds is in a header, which
// Apache Kafka and release 0.9.0 do not read. To them, a Lead or a Move is the update of a segment
// that does not exist. See docs/reference/format/object-store.md.
const (
	headerKey = "ottla"
	// headerSize is the bytes of kind, flags and leader epoch. A Move has boundsSize more.
	headerSize   = 6
	boundsSize   = 25
	importedFlag = 1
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
	header := []byte{byte(r.Kind), 0}
	if r.Segment.Imported {
		header[1] |= importedFlag
	}
	header = binary.BigEndian.AppendUint32(header, uint32(r.Epoch))
	if r.Kind == state.Move {
		for _, n := range []int64{r.Bounds.Version, r.Bounds.Start, r.Bounds.Floor} {
			header = binary.BigEndian.AppendUint64(header, uint64(n))
		}
		header = append(header, byte(r.Bounds.Phase))
	}
	return &kgo.Record{Value: records.AppendMetadata(nil, m, 0), Headers: []kgo.RecordHeader{{Key: headerKey, Value: header}}}
}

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

// decodeRecord returns what a record of any broker says. ok is false for Kafka's types that are not
// about a segment.
func decodeRecord(in *kgo.Record) (r state.Record, ok bool, err error) {
	m, _, err := records.DecodeRemote(in.Value)
	if err != nil {
		return r, false, err
	}
	switch m := m.(type) {
	case *records.RemoteLogSegmentMetadataRecord:
		r = state.Record{Kind: state.Announce, Epoch: state.NoEpoch, Time: m.EventTimestampMs, Segment: announced(m)}
	case *records.RemoteLogSegmentMetadataUpdateRecord:
		of := m.RemoteLogSegmentID.TopicIDPartition
		r = state.Record{Kind: state.Update, Epoch: state.NoEpoch, Time: m.EventTimestampMs}
		r.Segment.SegmentName = SegmentName{Topic: of.Name, TopicID: of.ID, Partition: of.Partition, ID: m.RemoteLogSegmentID.ID}
		r.Segment.State = state.SegmentState(m.RemoteLogSegmentState)
	default:
		return r, false, nil
	}
	for _, h := range in.Headers {
		if h.Key == headerKey {
			err = decodeHeader(h.Value, &r)
		}
	}
	return r, err == nil, err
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
func decodeHeader(b []byte, r *state.Record) error {
	if len(b) < headerSize || state.Kind(b[0]) == state.Move && len(b) < headerSize+boundsSize {
		return fmt.Errorf("the header %q of %d bytes is truncated", headerKey, len(b))
	}
	kind := state.Kind(b[0])
	if kind > state.Move || (kind == state.Announce) != (r.Kind == state.Announce) {
		return fmt.Errorf("the header %q has kind %d, which is unknown for this value", headerKey, kind)
	}
	r.Kind, r.Segment.Imported, r.Epoch = kind, b[1]&importedFlag != 0, int32(binary.BigEndian.Uint32(b[2:]))
	if kind != state.Move {
		return nil
	}
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[headerSize+8*i:])) }
	r.Bounds = state.Bounds{Version: number(0), Start: number(1), Floor: number(2), Phase: state.Phase(b[headerSize+boundsSize-1])}
	if r.Epoch < 0 || r.Bounds.Floor < 0 || r.Bounds.Floor > r.Bounds.Start || r.Bounds.Phase > state.Dropped {
		return fmt.Errorf("the header %q has invalid bounds %+v in leader epoch %d", headerKey, r.Bounds, r.Epoch)
	}
	return nil
}
