package record

import "math"

// Pad fills dst with bytes of a padding, from its byte at on. The padding has size bytes in all.
//
// A padding is the beginning of a batch that is longer than it. A fetch response may end with such
// bytes, and clients ignore them. Source: Kafka's LazyDownConversionRecordsSend.buildOverflowBatch.
// It claims to be compressed, since some clients deliver the first records of an uncompressed batch
// that is incomplete. Its offset is beyond any log, so that no client takes it for its position.
func Pad(dst []byte, at, size int) {
	h := Header{
		BaseOffset: math.MaxInt64 - 1, Length: int32(max(size, MinLength)), LeaderEpoch: -1, Magic: Magic, Attributes: Attributes(Gzip),
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, Count: 1,
	}
	var header [HeaderSize]byte
	h.put(header[:])
	clear(dst[copy(dst, header[min(at, HeaderSize):]):])
}
