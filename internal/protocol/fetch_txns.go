package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// openTxnsTag is the tagged field of a partition in a Fetch response that has an [OpenTxn] in each
// openTxnSize bytes. Apache's brokers and older ones of ottla ignore it.
const (
	openTxnsTag = 10_010
	openTxnSize = 8 + 8 + 2
)

// An OpenTxn is a transaction of a mirrored partition that began before a follower's log, and is
// open at its end.
type OpenTxn struct {
	ProducerID, FirstOffset int64
	ProducerEpoch           int16
}

// appendOpenTxns appends the tagged field, with its number and size.
func appendOpenTxns(b []byte, txns []OpenTxn) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, openTxnsTag), uint64(len(txns)*openTxnSize))
	for _, t := range txns {
		b = appendInt16(appendInt64(appendInt64(b, t.ProducerID), t.FirstOffset), t.ProducerEpoch)
	}
	return b
}

// OpenTxnsOf returns the transactions of a partition in a leader's response.
func OpenTxnsOf(p *kmsg.FetchResponseTopicPartition) (txns []OpenTxn) {
	for b := range slices.Chunk(FindTag(&p.UnknownTags, openTxnsTag), openTxnSize) {
		if len(b) == openTxnSize {
			txns = append(txns, OpenTxn{Offsets(b).At(0, 0), Offsets(b).At(1, 0), int16(binary.BigEndian.Uint16(b[16:]))})
		}
	}
	return txns
}
