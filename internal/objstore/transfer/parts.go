package transfer

import (
	"cmp"
	"context"
	"crypto/md5"
	"io"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

const (
	// PartBytes is the size of the parts of a large upload. S3 takes up to 10,000 parts of 5 MiB or
	// more.
	PartBytes = 8 << 20
	// workers is the number of parts that one upload has in memory and in flight.
	workers = 2
)

// A Part is a range of an object, in memory.
//
// Its checksum goes into a request header, so it must be known before the bytes are sent. Buffering
// avoids a second read, which the broker's copy quota would count again.
type Part struct {
	Index int // from 0
	Data  []byte
	MD5   [md5.Size]byte // of Data; S3-compatible services and Azure have no other checksum in common
}

// PartCount returns the number of parts of an object of size bytes. An empty object has one.
func PartCount(size int64) int { return max(1, int((size+PartBytes-1)/PartBytes)) }

// SendParts reads size bytes of data once, and calls send for each part, concurrently. send must
// not keep the part's Data. The first error cancels the other calls and is returned after they have
// ended. If data is too short, the error is io.ErrUnexpectedEOF.
func SendParts(ctx context.Context, data io.ReaderAt, size int64, send func(context.Context, Part) error) error {
	group, ctx := errgroup.WithContext(ctx)
	count := PartCount(size)
	var taken atomic.Int64
	for range min(workers, count) {
		group.Go(func() error {
			buf := make([]byte, min(size, PartBytes))
			for {
				index := taken.Add(1) - 1
				if index >= int64(count) {
					return nil
				}
				pos := index * PartBytes
				part := buf[:min(PartBytes, size-pos)]
				if err := readFull(ctx, data, part, pos); err != nil {
					return err
				}
				if err := send(ctx, Part{Index: int(index), Data: part, MD5: md5.Sum(part)}); err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}

// readBytes limits one read, so that a throttled upload notices its cancellation soon.
const readBytes = 1 << 20

// MD5 returns the checksum of the first size bytes of data, without keeping them in memory. If data
// is too short, the error is io.ErrUnexpectedEOF.
func MD5(ctx context.Context, data io.ReaderAt, size int64) ([md5.Size]byte, error) {
	hash, buf := md5.New(), make([]byte, readBytes)
	for pos := int64(0); pos < size; pos += readBytes {
		chunk := buf[:min(readBytes, size-pos)]
		if err := readFull(ctx, data, chunk, pos); err != nil {
			return [md5.Size]byte{}, err
		}
		hash.Write(chunk)
	}
	return [md5.Size]byte(hash.Sum(nil)), nil
}

func readFull(ctx context.Context, data io.ReaderAt, buf []byte, pos int64) error {
	for len(buf) > 0 && ctx.Err() == nil {
		chunk := buf[:min(len(buf), readBytes)]
		if n, err := data.ReadAt(chunk, pos); n < len(chunk) {
			if err == io.EOF {
				return io.ErrUnexpectedEOF
			}
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		buf, pos = buf[len(chunk):], pos+int64(len(chunk))
	}
	return ctx.Err()
}
