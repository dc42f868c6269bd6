package protocol

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// If all nodes run ottla, a partition whose follower keeps up has a short form in a
// fetch session. The response has it as a [SteadyPartition], and the next request acknowledges all
// of these by one number. See docs/reference/format/protocol-extensions.md.
const (
	acknowledgedTag = 10_015 // of the request: see SetAcknowledged
	steadyTag       = 10_016 // of the response: see FetchFrame.Steady

	steadyHeaderBytes = 16 + 4 + 4*8 + 4
)

// A SteadyPartition continues a follower's log from the offset that the session has for it. All its
// batches are whole, and of the leader epoch that the session has.
type SteadyPartition struct {
	TopicID        [16]byte
	Partition      int32
	HighWatermark  int64
	LogStartOffset int64
	SyncTo         int64 // see FetchPartition.SyncTo
	NextOffset     int64 // after Records
	Records        []byte
}

// SyncedOffset returns up to where a follower has its log on the disk, if it acknowledges the
// partition. was is what it had reported before.
func (p *SteadyPartition) SyncedOffset(was int64) int64 { return max(was, min(p.SyncTo, p.NextOffset)) }

// BeginSteady appends room for the fixed fields of a SteadyPartition. The caller appends the
// records, and then calls [SteadyPartition.Finish].
func BeginSteady(b []byte) []byte { return append(b, make([]byte, steadyHeaderBytes)...) }

// Finish fills in the fixed fields at the start of b, which ends with the records. It ignores
// p.Records.
func (p *SteadyPartition) Finish(b []byte) {
	h := appendInt32(append(b[:0], p.TopicID[:]...), p.Partition)
	h = appendInt64(appendInt64(h, p.HighWatermark), p.LogStartOffset)
	h = appendInt64(appendInt64(h, p.SyncTo), p.NextOffset)
	_ = appendInt32(h, int32(len(b)-steadyHeaderBytes))
}

// Steady returns the encoded steady partitions of a leader's response, for [NextSteady].
func Steady(resp *kmsg.FetchResponse) []byte { return FindTag(&resp.UnknownTags, steadyTag) }

// NextSteady decodes the partition at the start of b into p, and returns the bytes after it.
// p.Records aliases b. The error wraps [ErrTruncated].
func NextSteady(b []byte, p *SteadyPartition) (rest []byte, err error) {
	if len(b) < steadyHeaderBytes {
		return nil, fmt.Errorf("steady partition of %d bytes: %w", len(b), ErrTruncated)
	}
	size, records := binary.BigEndian.Uint32(b[steadyHeaderBytes-4:]), b[steadyHeaderBytes:]
	if uint64(size) > uint64(len(records)) {
		return nil, fmt.Errorf("steady partition with %d of %d bytes of records: %w", len(records), size, ErrTruncated)
	}
	offsets := Offsets(b[16+4:])
	*p = SteadyPartition{
		TopicID: [16]byte(b), Partition: int32(binary.BigEndian.Uint32(b[16:])),
		HighWatermark: offsets.At(0, 0), LogStartOffset: offsets.At(1, 0), SyncTo: offsets.At(2, 0), NextOffset: offsets.At(3, 0),
		Records: records[:size:size],
	}
	return records[size:], nil
}

// SetAcknowledged says in a follower's fetch that the follower takes steady partitions. It also
// acknowledges those of the last response that the request neither names nor forgets: their
// records are appended, and on the disk as far as SyncTo has asked. count is their number, which
// the leader checks.
func SetAcknowledged(req *kmsg.FetchRequest, count int) {
	req.UnknownTags.Set(acknowledgedTag, appendInt32(nil, int32(count)))
}

// Acknowledged returns what SetAcknowledged has added. ok is false if the request lacks it.
func Acknowledged(req *kmsg.FetchRequest) (count int, ok bool) {
	b := FindTag(&req.UnknownTags, acknowledgedTag)
	if len(b) < 4 {
		return 0, false
	}
	return int(binary.BigEndian.Uint32(b)), true
}
