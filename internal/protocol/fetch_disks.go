package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Between ottla's brokers a Fetch says more about disks than Kafka's schema has room for. The
// numbers of these tagged fields are far above Kafka's. Apache's brokers pass over them, as KIP-482
// demands of unknown ones. Each field is an [Offsets].
const (
	syncedTag = 10_001 // of the request: see SetSynced
	syncToTag = 10_002 // of the response: see FetchPartition.SyncTo
)

// Offsets has one INT64 for each partition of a message, in the order of the message.
type Offsets []byte

// At returns the offset of the i'th partition, or missing if there is none.
func (o Offsets) At(i int, missing int64) int64 {
	if len(o) < 8*(i+1) {
		return missing
	}
	return int64(binary.BigEndian.Uint64(o[8*i:]))
}

// SetSynced adds to a follower's fetch up to where each partition that it names is on the
// follower's disk. offsets has them in the order of the request. The request must be of version 12
// or later.
func SetSynced(req *kmsg.FetchRequest, offsets []int64) {
	if len(offsets) == 0 {
		return
	}
	value := make([]byte, 0, 8*len(offsets))
	for _, offset := range offsets {
		value = appendInt64(value, offset)
	}
	req.UnknownTags.Set(syncedTag, value)
}

// Synced returns what SetSynced has added; nothing if the follower is not one of ottla's.
func Synced(req *kmsg.FetchRequest) Offsets { return FindTag(&req.UnknownTags, syncedTag) }

// SyncTo returns the SyncTo of each partition of a leader's answer; nothing if nobody waits for the
// follower's disk.
func SyncTo(resp *kmsg.FetchResponse) Offsets { return FindTag(&resp.UnknownTags, syncToTag) }
