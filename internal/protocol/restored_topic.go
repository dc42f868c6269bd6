package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// restoredTag is the number of a tagged field of a topic in a CreateTopics request. It has the
// topic's id, and an INT32 with the first leader epoch of its partitions. Apache's controllers pass
// over it.
const restoredTag = 10_003

// SetRestored asks for a topic to be created with the id that it once had, because remote storage
// knows it by that. Its leader epochs are to begin at epoch, which must be above all that its
// records were written in. The request must be of version 5 or later.
func SetRestored(topic *kmsg.CreateTopicsRequestTopic, id uuid.UUID, epoch int32) {
	topic.UnknownTags.Set(restoredTag, binary.BigEndian.AppendUint32(id[:], uint32(epoch)))
}

// Restored returns what SetRestored has asked for. ok is false if that was not called.
func Restored(topic *kmsg.CreateTopicsRequestTopic) (id uuid.UUID, epoch int32, ok bool) {
	value := FindTag(&topic.UnknownTags, restoredTag)
	if len(value) != len(id)+4 {
		return id, 0, false
	}
	copy(id[:], value)
	epoch = int32(binary.BigEndian.Uint32(value[len(id):]))
	return id, epoch, epoch >= 0 && !id.IsReserved() && !id.IsZero()
}
