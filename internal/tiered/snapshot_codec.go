package tiered

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
)

// The kinds in the headers of a snapshot's records. They follow those of [state.Kind].
const (
	summaryKind = 4 // of a partition, with rises
	segmentKind = 5 // to other brokers an announcement
	echoKind    = 6 // only for other brokers, see [state.Partition.Echoes]
	lastKind    = 7 // the snapshot is complete
)

// The sizes of these headers, in bytes.
const (
	partSize    = headerSize + 8 + 4
	summarySize = partSize + boundsSize + 3*8 + 4 + 2 // without the rises
	riseSize    = 2 * 8
)

// risesPerRecord keeps a record far below max.message.bytes.
const risesPerRecord = 1000

// A snapshotPart is a record of a snapshot.
type snapshotPart struct {
	state.Snapshot
	asOf int64 // the snapshot stands in for the records below this offset
	// number is how many parts of the snapshot come before this one, without the echoes.
	number uint32
	last   bool // it has nothing else then
}

// A snapshotEncoder makes the records of one snapshot, in the order of writing.
type snapshotEncoder struct {
	asOf   int64
	broker int32
	next   uint32 // the number of the next part
}

// header returns the first partSize bytes of the next record's header.
func (enc *snapshotEncoder) header(kind byte, s *Segment, epoch int32) []byte {
	header := binary.BigEndian.AppendUint32(appendInt64s(newHeader(kind, s, epoch), enc.asOf), enc.next)
	if kind != echoKind {
		enc.next++
	}
	return header
}

// parts returns the records that have the state of a partition.
func (enc *snapshotEncoder) parts(s *state.Snapshot) (parts []*kgo.Record) {
	sum, of := s.Summary, &state.Record{Kind: state.Lead, Time: time.Now().UnixMilli(), Segment: Segment{SegmentName: s.Name}}
	for rises := s.Rises; len(parts) == 0 || len(rises) > 0; {
		header := appendBounds(enc.header(summaryKind, &of.Segment, sum.Epoch), sum.Bounds)
		header = binary.BigEndian.AppendUint32(appendInt64s(header, sum.MovedAt, sum.SeenAt, sum.DeletedTo), uint32(sum.MovedIn))
		if sum.Served {
			header[1] |= servingFlag
		}
		n := min(len(rises), risesPerRecord)
		header = binary.BigEndian.AppendUint16(header, uint16(n))
		for _, x := range rises[:n] {
			header = appendInt64s(header, x.To, x.At)
		}
		parts, rises = append(parts, newRecord(updateOf(of, enc.broker), header)), rises[n:]
	}
	for _, segment := range s.Segments {
		header := appendArrival(append(enc.header(segmentKind, segment, segment.CopiedIn), byte(segment.State)), segment)
		if segment.InGrace {
			header[1] |= inGraceFlag
		}
		r := state.Record{Time: segment.Changed, Segment: *segment}
		r.Segment.State = state.Copying // Apache Kafka takes no other in an announcement
		parts = append(parts, newRecord(announcementOf(&r, enc.broker), header))
	}
	return parts
}

func (enc *snapshotEncoder) echo(r *state.Record) *kgo.Record {
	return newRecord(updateOf(r, enc.broker), enc.header(echoKind, &r.Segment, state.NoEpoch))
}

// lastPart returns the record that completes a snapshot. It is about a topic without an id.
func (enc *snapshotEncoder) lastPart() *kgo.Record {
	r := &state.Record{Kind: state.Lead, Time: time.Now().UnixMilli(), Segment: Segment{SegmentName: SegmentName{Topic: records.RemoteTopic}}}
	return newRecord(updateOf(r, enc.broker), enc.header(lastKind, &r.Segment, state.NoEpoch))
}

// decodePart returns the part of a snapshot that a header and its decoded value make; nil for an
// echo. It ignores bytes at the end of the header.
func decodePart(b []byte, value *state.Record) (*snapshotPart, error) {
	kind := b[0]
	if kind > lastKind || (kind == segmentKind) != (value.Kind == state.Announce) {
		return nil, errUnknownKind(b)
	}
	if len(b) < partSize || kind == segmentKind && len(b) == partSize || kind == summaryKind && len(b) < summarySize {
		return nil, errTruncated(b)
	}
	s, epoch := value.Segment, int32(binary.BigEndian.Uint32(b[2:]))
	p := &snapshotPart{Snapshot: state.Snapshot{Name: s.SegmentName}, asOf: int64At(b[headerSize:], 0), last: kind == lastKind}
	p.number = binary.BigEndian.Uint32(b[partSize-4:])
	switch kind {
	case echoKind:
		return nil, nil
	case segmentKind:
		s.State, s.Changed, s.CopiedIn = state.SegmentState(b[partSize]), value.Time, epoch
		if s.State < state.Copying {
			return nil, fmt.Errorf("the header %q has the invalid state %d", headerKey, s.State)
		}
		s.Imported, s.InGrace = b[1]&importedFlag != 0, b[1]&inGraceFlag != 0
		s.Arrived = decodeArrival(b[partSize+1:])
		p.Segments = []*Segment{&s}
	case summaryKind:
		bounds, err := decodeBounds(b[partSize:])
		if err != nil {
			return nil, err
		}
		rest, rises := b[partSize+boundsSize:], b[summarySize:]
		p.Summary = &state.Summary{
			Epoch: epoch, Bounds: bounds, MovedAt: int64At(rest, 0), SeenAt: int64At(rest, 1), DeletedTo: int64At(rest, 2),
			MovedIn: int32(binary.BigEndian.Uint32(rest[3*8:])), Served: b[1]&servingFlag != 0,
		}
		n := int(binary.BigEndian.Uint16(b[summarySize-2:]))
		if len(rises) < n*riseSize {
			return nil, errTruncated(b)
		}
		for i := range n {
			p.Rises = append(p.Rises, state.Rise{To: int64At(rises, 2*i), At: int64At(rises, 2*i+1)})
		}
	}
	return p, nil
}
