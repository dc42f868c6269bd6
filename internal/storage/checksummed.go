package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"ottla/internal/base/vfs"
)

// A checksummed file is a small file of ottla's own, big endian: uint32 CRC-32C of all that
// follows, uint8 version, then the payload. See docs/reference/format/checksums.md.
const (
	checksummedVersion    = 1
	checksummedHeaderSize = 5
)

// writeChecksummed replaces the file at path. After a crash it has the old payload or the new one;
// once the function has returned, the new one.
func writeChecksummed(fsys vfs.FS, path string, payload []byte) error {
	return vfs.WriteFileAtomic(fsys, path, encodeChecksummed(payload))
}

// readChecksummed returns the payload that writeChecksummed wrote. The error is a *CorruptError if
// the checksum does not match, and wraps fs.ErrNotExist if there is no file.
func readChecksummed(fsys vfs.FS, path string) (payload []byte, err error) {
	b, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, err
	}
	if len(b) < checksummedHeaderSize {
		return nil, &CorruptError{Path: path, Reason: fmt.Sprintf("its %d bytes are fewer than a header", len(b))}
	}
	if want, got := binary.BigEndian.Uint32(b), crc32.Checksum(b[4:], castagnoli); want != got {
		return nil, &CorruptError{Path: path, Reason: fmt.Sprintf("checksum mismatch: stored %08x, computed %08x", want, got)}
	}
	if b[4] != checksummedVersion {
		return nil, &CorruptError{Path: path, Pos: 4, Reason: fmt.Sprintf("it has version %d, not %d", b[4], checksummedVersion)}
	}
	return b[checksummedHeaderSize:], nil
}

func encodeChecksummed(payload []byte) []byte {
	b := append(make([]byte, checksummedHeaderSize, checksummedHeaderSize+len(payload)), payload...)
	b[4] = checksummedVersion
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
