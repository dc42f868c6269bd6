package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// arrivalTag is the tagged field of a partition in a Fetch response that has a [FetchArrival].
// Brokers that do not know it skip it.
const (
	arrivalTag  = 10_017
	arrivalSize = 2 * 8
)

// A FetchArrival tells a follower that catches up that all records below the offset End had arrived
// in the cluster by Time, in ms since 1970. It is not sent if End is 0.
type FetchArrival struct{ End, Time int64 }

// appendTag appends the tagged field, with its number and size.
func (a FetchArrival) appendTag(b []byte) []byte {
	return appendInt64(appendInt64(append(binary.AppendUvarint(b, arrivalTag), arrivalSize), a.End), a.Time)
}

// ArrivalOf returns the FetchArrival of a partition in a leader's response. Bytes that a later
// version appends are ignored.
func ArrivalOf(p *kmsg.FetchResponseTopicPartition) FetchArrival {
	b := FindTag(&p.UnknownTags, arrivalTag)
	if len(b) < arrivalSize {
		return FetchArrival{}
	}
	return FetchArrival{End: int64(binary.BigEndian.Uint64(b)), Time: int64(binary.BigEndian.Uint64(b[8:]))}
}
