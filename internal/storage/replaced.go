package storage

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"ottla/internal/storage/segment"
)

// encodeReplaced returns the list of the segments that a swap file replaces: a base offset a line,
// then a minus sign and 1 plus the CRC-32C of those lines, in decimal. Recovery deletes by this
// list. Earlier releases take the last line for the base offset of a segment that is not there.
func encodeReplaced(old []*segment.Segment) (b []byte) {
	for _, s := range old {
		b = fmt.Appendf(b, "%d\n", s.Base)
	}
	return fmt.Appendf(b, "-%d\n", uint64(crc32.Checksum(b, castagnoli))+1) // -0 would name the first segment
}

// decodeReplaced reads what encodeReplaced wrote, or an earlier release without the checksum. ok is
// false if it is corrupt.
func decodeReplaced(b []byte) (bases []int64, ok bool) {
	list, sum, checksummed := strings.Cut(string(b), "-")
	if checksummed && sum != fmt.Sprintf("%d\n", uint64(crc32.Checksum([]byte(list), castagnoli))+1) {
		return nil, false
	}
	for line := range strings.Lines(list) {
		base, err := strconv.ParseUint(strings.TrimSuffix(line, "\n"), 10, 63)
		if err != nil {
			return nil, false
		}
		bases = append(bases, int64(base))
	}
	return bases, len(bases) > 0
}
