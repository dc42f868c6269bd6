package record

import "encoding/binary"

// EndTxnBatchSize is the size in bytes of a batch that holds a transaction marker. All its fields
// have a fixed size, and it is never compressed.
const EndTxnBatchSize = 78

// RestoreEndTxnBatch corrects b, the EndTxnBatchSize bytes of a corrupt batch, if changing one byte
// makes it a transaction marker whose CRC matches. It returns the position of that byte. Otherwise
// b stays as it is and ok is false.
//
// If more than one byte is corrupt, the chance that a candidate matches the CRC is about 1 in
// 250,000, and it must also parse as a marker. The base offset and the leader epoch are outside the
// CRC and are not corrected.
func RestoreEndTxnBatch(b []byte) (pos int, ok bool) {
	if len(b) != EndTxnBatchSize || isEndTxnBatch(b) {
		return 0, false
	}
	for pos = posLength; pos < len(b); pos++ {
		was := b[pos]
		for b[pos]++; b[pos] != was; b[pos]++ {
			if isEndTxnBatch(b) {
				return pos, true
			}
		}
	}
	return 0, false
}

// isEndTxnBatch reports whether b is exactly one intact transaction marker.
func isEndTxnBatch(b []byte) bool {
	if Checksum(b) != binary.BigEndian.Uint32(b[posCRC:]) {
		return false
	}
	h, err := ParseHeader(b)
	if err != nil || h.Size() != len(b) || !h.Attributes.Control() || !h.Attributes.Transactional() {
		return false
	}
	_, ok, err := ParseEndTxnMarker(b)
	return ok && err == nil
}

// MayHideEndTxn reports whether a corrupt stretch of a log may have held a transaction marker. The
// stretch has size bytes and begins with head. It held none if it is a single batch of another size
// than a marker's, as its length field confirms.
func MayHideEndTxn(head []byte, size int64) bool {
	if size == EndTxnBatchSize || len(head) < Overhead {
		return true
	}
	return Overhead+int64(binary.BigEndian.Uint32(head[posLength:])) != size
}
