package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupEpochTag is a tagged field of a partition in a DeleteShareGroupState request: an INT32.
// Kafka's request names no epoch, so a late one would delete the state of a later group with the
// same id. Apache's brokers ignore the field.
const groupEpochTag = 10_020

// SetGroupEpoch adds the epoch in which the group asked for the deletion.
func SetGroupEpoch(p *kmsg.DeleteShareGroupStateRequestTopicPartition, epoch int32) {
	p.UnknownTags.Set(groupEpochTag, binary.BigEndian.AppendUint32(nil, uint32(epoch)))
}

// GroupEpoch returns what SetGroupEpoch has added, or 0 if the sender has added nothing.
func GroupEpoch(p *kmsg.DeleteShareGroupStateRequestTopicPartition) int32 {
	if value := FindTag(&p.UnknownTags, groupEpochTag); len(value) == 4 {
		return int32(binary.BigEndian.Uint32(value))
	}
	return 0
}
