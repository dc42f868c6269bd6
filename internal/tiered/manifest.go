package tiered

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"

	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// A manifest says how the objects of a segment are made up. Its JSON is that of Aiven's plugin.
// Source: its SegmentManifestV1.
type manifest struct {
	Version     string          `json:"version"`
	Chunks      chunks          `json:"chunkIndex"`
	Indexes     parts           `json:"segmentIndexes"`
	Compression bool            `json:"compression"`
	Encryption  json.RawMessage `json:"encryption,omitempty"`
	Segment     storedSegment   `json:"remoteLogSegmentMetadata"`
}

// chunks says in which parts the plugin reads the records. Those that are neither compressed nor
// encrypted can be read in any.
type chunks struct {
	Type       string `json:"type"`
	Size       int64  `json:"originalChunkSize"`
	FileSize   int64  `json:"originalFileSize"`
	StoredSize int64  `json:"transformedChunkSize"`
	StoredLast int64  `json:"finalTransformedChunkSize"`
}

// chunkSize is the one that the plugin's makers recommend.
const chunkSize = 4 << 20

// A part is where one of the indexes lies in the object that has them all.
type part struct {
	Position int `json:"position"`
	Size     int `json:"size"`
}

type parts struct {
	Offsets   part  `json:"offset"`
	Times     part  `json:"timestamp"`
	Producers part  `json:"producerSnapshot"`
	Epochs    part  `json:"leaderEpoch"`
	Aborted   *part `json:"transaction"` // null if there is none
}

// size returns the bytes of the object that has them all.
func (p *parts) size() int64 {
	n := 0
	for _, p := range []*part{&p.Offsets, &p.Times, &p.Producers, &p.Epochs, p.Aborted} {
		if p != nil {
			n = max(n, p.Position+p.Size)
		}
	}
	return int64(n)
}

// A storedSegment is a [Segment] in a manifest. The plugin does not read it. It is there for when
// nothing but the objects is left.
type storedSegment struct {
	ID           storedID         `json:"remoteLogSegmentId"`
	BaseOffset   int64            `json:"startOffset"`
	LastOffset   int64            `json:"endOffset"`
	MaxTimestamp int64            `json:"maxTimestampMs"`
	Broker       int32            `json:"brokerId"`
	Changed      int64            `json:"eventTimestampMs"`
	Epochs       map[string]int64 `json:"segmentLeaderEpochs"`
	NoneAborted  bool             `json:"txnIdxEmpty"`
	Arrived      int64            `json:"arrivedMs,omitempty"` // only ottla stores it
	// Of compacted topics, which only ottla stores.
	CompactedTo int64 `json:"compactedTo,omitempty"`
	CompactedIn int32 `json:"compactedIn,omitempty"`
	CompactedBy int32 `json:"compactedBy,omitempty"`
}

type storedID struct {
	Partition struct {
		TopicID string `json:"topicId"`
		Name    struct {
			Topic string `json:"topic"`
			ID    int32  `json:"partition"`
		} `json:"topicPartition"`
	} `json:"topicIdPartition"`
	ID string `json:"id"`
}

// newManifest returns the manifest of a segment that a broker copies, and its indexes as one
// object.
func newManifest(s *Segment, broker int32, x *storage.Indexes) (encoded, indexes []byte, err error) {
	m := manifest{Version: "1"}
	m.Chunks = chunks{Type: "fixed", Size: chunkSize, FileSize: s.Size, StoredSize: chunkSize, StoredLast: (s.Size-1)%chunkSize + 1}
	add := func(b []byte) part {
		p := part{len(indexes), len(b)}
		indexes = append(indexes, b...)
		return p
	}
	m.Indexes = parts{Offsets: add(x.Offsets), Times: add(x.Times), Producers: add(x.Producers), Epochs: add(x.Epochs)}
	if len(x.Aborted) > 0 {
		m.Indexes.Aborted = new(add(x.Aborted))
	}
	m.Segment = storedSegment{
		BaseOffset: s.BaseOffset, LastOffset: s.LastOffset, MaxTimestamp: s.MaxTimestamp, Broker: broker, Changed: s.Changed, Arrived: s.Arrived,
		Epochs: map[string]int64{}, NoneAborted: s.NoneAborted, CompactedTo: s.CompactedTo, CompactedIn: s.CompactedIn, CompactedBy: s.CompactedBy,
	}
	id := &m.Segment.ID
	id.Partition.TopicID, id.Partition.Name.Topic, id.Partition.Name.ID, id.ID = s.TopicID.String(), s.Topic, s.Partition, s.ID.String()
	for _, e := range s.Epochs {
		m.Segment.Epochs[strconv.Itoa(int(e.Epoch))] = e.Offset
	}
	encoded, err = json.Marshal(m)
	return encoded, indexes, err
}

// errDamaged says that a store has returned, or has, other bytes than it got.
var errDamaged = errors.New("corrupt")

// seal appends to a JSON object its CRC-32C, on a line of its own, in hexadecimal. The plugin reads
// the JSON only.
func seal(b []byte) []byte { return fmt.Appendf(b, "\n%08x\n", crc32.Checksum(b, castagnoli)) }

// unseal returns what was sealed. What the plugin wrote has no checksum.
func unseal(b []byte) ([]byte, error) {
	end := bytes.LastIndexByte(b, '}') + 1
	if end < len(b) && !bytes.Equal(seal(slices.Clone(b[:end])), b) {
		return nil, errDamaged
	}
	return b[:end], nil
}

// parseManifest reads the JSON of a manifest, also of one that the plugin wrote.
func parseManifest(b []byte) (*manifest, error) {
	m := new(manifest)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("the manifest is %w: %v", errDamaged, err)
	}
	switch {
	case m.Version != "1":
		return nil, fmt.Errorf("the manifest has version %q, and only 1 is known", m.Version)
	case m.Compression || len(m.Encryption) > 0:
		return nil, errors.New("the plugin compressed or encrypted the segment, which ottla cannot read (set compression.enabled and encryption.enabled of the plugin to false)")
	}
	return m, nil
}

// segment returns what the manifest says about the segment of that name.
func (m *manifest) segment(name SegmentName) (*Segment, error) {
	of := &m.Segment
	if size := m.Chunks.FileSize; size < 0 || size > math.MaxInt32 || of.LastOffset < name.BaseOffset || of.LastOffset == math.MaxInt64 {
		return nil, fmt.Errorf("the manifest is %w: it names %d bytes, with offsets %d to %d", errDamaged, size, name.BaseOffset, of.LastOffset)
	}
	s := &Segment{
		SegmentName: name, LastOffset: of.LastOffset, Size: m.Chunks.FileSize, MaxTimestamp: of.MaxTimestamp, NoneAborted: of.NoneAborted,
		CompactedTo: of.CompactedTo, CompactedIn: of.CompactedIn, CompactedBy: of.CompactedBy, Changed: of.Changed, Arrived: of.Arrived,
	}
	for text, offset := range of.Epochs {
		epoch, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("the manifest names leader epoch %q", text)
		}
		s.Epochs = append(s.Epochs, state.EpochStart{Epoch: int32(epoch), Offset: offset})
	}
	if len(s.Epochs) == 0 {
		return nil, errors.New("the manifest names no leader epoch")
	}
	slices.SortFunc(s.Epochs, func(a, b state.EpochStart) int { return cmp.Compare(a.Epoch, b.Epoch) })
	return s, nil
}

// indexes takes apart the object that has a segment's indexes.
func (m *manifest) indexes(b []byte) (*storage.Indexes, error) {
	var err error
	cut := func(p part) []byte {
		if p.Position < 0 || p.Size < 0 || p.Position > len(b) || p.Size > len(b)-p.Position {
			err = fmt.Errorf("the manifest names bytes %d to %d of indexes that have %d", p.Position, p.Position+p.Size, len(b))
			return nil
		}
		return b[p.Position : p.Position+p.Size]
	}
	x := &storage.Indexes{Offsets: cut(m.Indexes.Offsets), Times: cut(m.Indexes.Times), Producers: cut(m.Indexes.Producers), Epochs: cut(m.Indexes.Epochs)}
	if m.Indexes.Aborted != nil {
		x.Aborted = cut(*m.Indexes.Aborted)
	}
	return x, err
}
