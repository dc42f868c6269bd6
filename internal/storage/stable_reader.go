package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"sync/atomic"
)

// errBytesChanged says that a file has returned other bytes than at an earlier read.
var errBytesChanged = errors.New("an earlier read returned other bytes")

// A stableReader reads a file that must not change. Each read returns what the first read of those
// bytes did, or fails with errBytesChanged. So a check of the first read holds for all later ones.
// It is safe for concurrent use, and takes 8 bytes of memory for each stableBlock of the file.
type stableReader struct {
	file io.ReaderAt
	size int64           // bytes
	sums []atomic.Uint64 // for each block, sumIsSet and its CRC-32C; 0 until it is read
}

const (
	stableBlock = 4 << 10 // bytes
	sumIsSet    = 1 << 32
)

// blockBuffers hold the whole blocks around the bytes of a read.
var blockBuffers = sync.Pool{New: func() any { return new([]byte) }}

func newStableReader(file io.ReaderAt, size int64) *stableReader {
	return &stableReader{file: file, size: size, sums: make([]atomic.Uint64, (size+stableBlock-1)/stableBlock)}
}

// ReadAt implements io.ReaderAt.
func (r *stableReader) ReadAt(b []byte, off int64) (int, error) {
	if off >= r.size {
		return 0, io.EOF
	}
	from := off / stableBlock * stableBlock
	to := min(r.size, (off+int64(len(b))+stableBlock-1)/stableBlock*stableBlock)
	if from == off && to-from == int64(len(b)) {
		if err := r.readBlocks(b, from); err != nil {
			return 0, err
		}
		return len(b), nil
	}
	buf := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buf)
	*buf = slices.Grow((*buf)[:0], int(to-from))[:to-from]
	if err := r.readBlocks(*buf, from); err != nil {
		return 0, err
	}
	if n := copy(b, (*buf)[off-from:]); n < len(b) {
		return n, io.EOF
	}
	return len(b), nil
}

var (
	zeroBlock    [stableBlock]byte
	zeroBlockSum = crc32.Checksum(zeroBlock[:], castagnoli)
)

// checksum returns the CRC-32C of bytes [from, to). It reads no whole block a second time. A CRC is
// linear: a block changes it as zeros do, and then by the difference between their checksums.
func (r *stableReader) checksum(from, to int64) (crc uint32, err error) {
	buf := make([]byte, stableBlock)
	for from < to {
		b := buf[:min(stableBlock-from%stableBlock, to-from)]
		if sum := r.sums[from/stableBlock].Load(); len(b) == stableBlock && sum != 0 {
			crc = crc32.Update(crc, castagnoli, zeroBlock[:]) ^ zeroBlockSum ^ uint32(sum)
		} else if n, err := r.ReadAt(b, from); n < len(b) {
			return 0, err
		} else {
			crc = crc32.Update(crc, castagnoli, b)
		}
		from += int64(len(b))
	}
	return crc, nil
}

// readBlocks fills b with whole blocks from byte pos on, and compares each with its first read.
func (r *stableReader) readBlocks(b []byte, pos int64) error {
	if n, err := r.file.ReadAt(b, pos); n < len(b) {
		return err
	}
	for block := range slices.Chunk(b, stableBlock) {
		first, sum := &r.sums[pos/stableBlock], sumIsSet|uint64(crc32.Checksum(block, castagnoli))
		if !first.CompareAndSwap(0, sum) && first.Load() != sum {
			return fmt.Errorf("bytes %d to %d: %w", pos, pos+int64(len(block)), errBytesChanged)
		}
		pos += stableBlock
	}
	return nil
}
