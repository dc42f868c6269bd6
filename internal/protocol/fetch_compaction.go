package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// compactionTag is the tagged field of a partition in a Fetch response that has a
// [FetchCompaction]. Apache's brokers and older ones of ottla ignore it. See
// docs/reference/format/compaction.md.
const (
	compactionTag  = 10_003
	compactionSize = 3*8 + 1
)

// A FetchCompaction is what the leader of a compacted partition tells a follower with each
// response. Package storage explains the offsets and the lease.
type FetchCompaction struct {
	Present           bool // else the field is not sent, and the rest is zero
	Electable         bool // the leader counts the follower among the ISR or the ELR
	Compacted, Purged int64
	Lease             uint64
}

// appendTag appends the tagged field, with its number and size.
func (c *FetchCompaction) appendTag(b []byte) []byte {
	b = append(binary.AppendUvarint(b, compactionTag), compactionSize)
	b = binary.BigEndian.AppendUint64(appendInt64(appendInt64(b, c.Compacted), c.Purged), c.Lease)
	if c.Electable {
		return append(b, 1)
	}
	return append(b, 0)
}

// CompactionOf returns the FetchCompaction of a partition in a leader's response. Bytes that a
// later version appends are ignored.
func CompactionOf(p *kmsg.FetchResponseTopicPartition) FetchCompaction {
	b := FindTag(&p.UnknownTags, compactionTag)
	if len(b) < compactionSize {
		return FetchCompaction{}
	}
	return FetchCompaction{
		Present: true, Compacted: Offsets(b).At(0, 0), Purged: Offsets(b).At(1, 0),
		Lease: binary.BigEndian.Uint64(b[16:]), Electable: b[24]&1 != 0,
	}
}
