package journal

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A journaled byte is written twice. Where the disk is the scarce part, a commit's entries are
// compressed as one zstd frame. Single batches would be too small for that to pay.

// The frames need no checksum of their own, and the options are valid.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
			zstd.WithWindowSize(maxCommitBytes), zstd.WithEncoderConcurrency(2))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxCommitBytes), zstd.WithDecoderConcurrency(1))
		return d
	})
)

// AllowCompression durably raises the file's format version, so that a release that knows no
// compressed commits refuses it. That one would take them for corrupt. [Empty] lowers it again.
func (j *Journal) AllowCompression() error {
	j.heading <- struct{}{}
	defer func() { <-j.heading }()
	j.mu.Lock()
	h, failed := header{salt: j.salt, oldest: j.mu.oldest, next: max(j.mu.durable, j.mu.oldest), compresses: true}, j.mu.failed
	j.mu.Unlock()
	if failed != nil || j.compresses.Load() {
		return failed
	}
	err := j.overwriteHeader(h)
	j.compresses.Store(err == nil)
	return err
}

// AllowsCompression reports whether AllowCompression has succeeded.
func (j *Journal) AllowsCompression() bool { return j.compresses.Load() }

// Compress compresses a complete batch, and reports whether that has saved a fifth of its blocks.
// Otherwise the batch is as it was. The journal must allow compression.
func (j *Journal) Compress(b *Batch) bool {
	if !j.AllowsCompression() {
		panic("journal: a commit is compressed that the header does not announce")
	}
	b.frame = encoder().EncodeAll(b.buf[commitHeaderBytes:], b.frame[:0])
	if padded(int64(commitHeaderBytes+len(b.frame))) > b.Bytes()/5*4 {
		return false
	}
	b.rawBytes = b.Bytes()
	b.buf = append(b.buf[:commitHeaderBytes], b.frame...)
	return true
}

// entriesOf returns the entries of an intact commit. They alias it or buf.
func entriesOf(commit []byte, buf *[]byte) (entries []byte, err error) {
	if !decodeCommitHeader(commit).compressed {
		return commit[commitHeaderBytes:], nil
	}
	*buf, err = decoder().DecodeAll(commit[commitHeaderBytes:], (*buf)[:0])
	return *buf, err
}

// A Data gives the bytes of some entries of a journal's file. Many goroutines may use it.
type Data struct {
	file     io.ReaderAt
	inflated map[entryPlace][]byte
}

// An entryPlace identifies an entry in a compressed commit.
type entryPlace struct {
	sequence uint64
	at       int64
}

// Load returns the data of entries that [Read] has found in file. It holds their
// [Stored.CompressedBytes] in memory.
func Load(file io.ReaderAt, entries []Stored) (Data, error) {
	byCommit := map[foundCommit][]*Stored{}
	for i := range entries {
		if e := &entries[i]; e.commit.compressed {
			byCommit[e.commit] = append(byCommit[e.commit], e)
		}
	}
	d := Data{file, map[entryPlace][]byte{}}
	var commit, buf []byte
	for _, c := range slices.SortedFunc(maps.Keys(byCommit), func(a, b foundCommit) int { return int(a.pos/blockBytes - b.pos/blockBytes) }) {
		commit = slices.Grow(commit[:0], c.bytes)[:c.bytes]
		err := c.read(file, commit)
		var all []byte
		if err == nil {
			all, err = entriesOf(commit, &buf)
		}
		if err != nil {
			return d, fmt.Errorf("read a compressed commit of the journal: %w", err)
		}
		for _, e := range byCommit[c] {
			d.inflated[entryPlace{c.sequence, e.At}] = slices.Clone(all[e.At:][:e.Bytes])
		}
	}
	return d, nil
}

// Read fills dst with the bytes of an entry that was given to [Load].
func (d Data) Read(dst []byte, e *Stored) error {
	if e.commit.compressed {
		copy(dst, d.inflated[entryPlace{e.commit.sequence, e.At}])
	} else if n, err := d.file.ReadAt(dst[:e.Bytes], e.At); n < int(e.Bytes) {
		return err
	}
	return nil
}

// CompressedBytes returns the entry's bytes if its commit is compressed, and else 0.
func (e *Stored) CompressedBytes() int64 {
	if e.commit.compressed {
		return int64(e.Bytes)
	}
	return 0
}
