package datafile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"regexp"
)

// Table metadata, manifests and Parquet footers have no checksum of their own. Each commit copies
// from them, so one corrupt read would stay in the table forever. ottla therefore puts a CRC-32
// into the name of each file, where other engines ignore it.

var checkedName = regexp.MustCompile(`ottla-\d{13}-[0-9a-f]{24}(-crc[0-9a-f]{8})[.-]`)

func checksum(data []byte) string { return fmt.Sprintf("-crc%08x", crc32.ChecksumIEEE(data)) }

// NewCheckedLocation is [Dir.NewLocation] with the checksum of data in the name, for [Verify].
func (d Dir) NewCheckedLocation(before, after string, data []byte) string {
	return d.NewLocation(before, checksum(data)+after)
}

// Verify returns an error if a location comes from [Dir.NewCheckedLocation] with other data.
func Verify(location string, data []byte) error {
	if match := checkedName.FindStringSubmatch(path.Base(location)); match != nil && match[1] != checksum(data) {
		return errors.New("it does not match the checksum in the file's name")
	}
	return nil
}

// A cachedFooter is a Parquet file whose footer is in memory, so the bytes that were verified are
// those that are decoded.
type cachedFooter struct {
	file io.ReaderAt
	pos  int64
	data []byte // from pos to the end of the file
}

func readFooter(file io.ReaderAt, size int64) (cachedFooter, error) {
	const trailerBytes = 8 // the footer's length, and the magic number
	var trailer [trailerBytes]byte
	if n, err := file.ReadAt(trailer[:], max(size-trailerBytes, 0)); n < trailerBytes {
		return cachedFooter{}, err
	}
	length := int64(binary.LittleEndian.Uint32(trailer[:])) + trailerBytes
	if length > size {
		return cachedFooter{}, fmt.Errorf("it has %d bytes, but the file has %d", length, size)
	}
	f := cachedFooter{file, size - length, make([]byte, length)}
	if n, err := file.ReadAt(f.data, f.pos); n < len(f.data) {
		return cachedFooter{}, err
	}
	return f, nil
}

func (f cachedFooter) ReadAt(p []byte, pos int64) (int, error) {
	if from := pos - f.pos; pos >= f.pos && from <= int64(len(f.data)-len(p)) {
		return copy(p, f.data[from:]), nil
	}
	return f.file.ReadAt(p, pos)
}
