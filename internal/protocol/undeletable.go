package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// undeletableTag is the number of two tagged fields of ListOffsets, which Apache's brokers ignore.
// That of the request asks for the one in each partition of the response.
const undeletableTag = 10_009

// AskUndeletable has a request ask from which offsets on deleted records can still come back. That
// needs version 6 or later.
func AskUndeletable(req *kmsg.ListOffsetsRequest) { req.UnknownTags.Set(undeletableTag, []byte{1}) }

// AsksUndeletable reports whether AskUndeletable was called.
func AsksUndeletable(req *kmsg.ListOffsetsRequest) bool {
	return len(FindTag(&req.UnknownTags, undeletableTag)) > 0
}

// SetUndeletable says that a partition's log start offset can move back, but not below offset.
func SetUndeletable(p *kmsg.ListOffsetsResponseTopicPartition, offset int64) {
	p.UnknownTags.Set(undeletableTag, appendInt64(nil, offset))
}

// Undeletable returns what SetUndeletable has said, or else the offset in the response.
func Undeletable(p *kmsg.ListOffsetsResponseTopicPartition) int64 {
	return Offsets(FindTag(&p.UnknownTags, undeletableTag)).At(0, p.Offset)
}
