package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// corruptToTag is the tagged field of a partition in a Fetch response that has
// [FetchPartition].CorruptTo, as an int64. Apache's brokers and older ones of ottla ignore it.
const corruptToTag = 10_011

func appendCorruptTo(b []byte, offset int64) []byte {
	return appendInt64(append(binary.AppendUvarint(b, corruptToTag), 8), offset)
}

// CorruptToOf returns the CorruptTo of a partition in a response, or 0.
func CorruptToOf(p *kmsg.FetchResponseTopicPartition) int64 {
	return Offsets(FindTag(&p.UnknownTags, corruptToTag)).At(0, 0)
}
