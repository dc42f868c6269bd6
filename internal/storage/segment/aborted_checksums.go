package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"ottla/internal/base/vfs"
)

// Kafka's transaction index has no checksum, and a wrong or lost entry shows aborted records as
// committed. So a file with TxnChecksumSuffix has the CRC-32C of each entry, 4 bytes big endian, in
// the same order. It is appended to after the index and truncated before it, so a crash leaves it
// with fewer checksums than entries at most. Entries without one are unverified, and are used.
//
// Another broker may have changed the index since. That is taken for corruption, which does no
// harm: either way the index is rebuilt from the log.
const txnChecksumSize = 4

func (a AbortedTxn) checksum() uint32 {
	var b [abortedSize]byte
	return crc32.Checksum(a.append(b[:0]), castagnoli)
}

// VerifyAborted compares the entries of a segment's transaction index with their checksums. It
// returns how many of the first entries are verified. corrupt says that the next one is wrong or
// missing; otherwise the rest have no checksum.
func VerifyAborted(f Files, list []AbortedTxn) (verified int, corrupt bool, err error) {
	sums, err := vfs.ReadFile(f.FS, f.Path(TxnChecksumSuffix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, false, fmt.Errorf("read checksums of transaction index: %w", err)
	}
	for ; len(sums) >= txnChecksumSize; sums = sums[txnChecksumSize:] {
		if verified == len(list) || binary.BigEndian.Uint32(sums) != list[verified].checksum() {
			return verified, true, nil
		}
		verified++
	}
	return verified, false, nil
}

// syncChecksums writes the checksums that list, which is in the index file, still lacks.
func (a *Active) syncChecksums(list []AbortedTxn) error {
	if len(list) == a.checksumsInFile {
		return nil
	}
	from := max(0, a.checksumsInFile)
	var sums []byte
	for _, t := range list[from:] {
		sums = binary.BigEndian.AppendUint32(sums, t.checksum())
	}
	if err := a.writeTail(TxnChecksumSuffix, int64(from*txnChecksumSize), sums, true); err != nil {
		return err
	}
	a.checksumsInFile = len(list)
	return nil
}
