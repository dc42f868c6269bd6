package tiered

import (
	"fmt"
	"hash/crc32"
	"io"
	"sort"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// No byte that the cache's disk has stored is used unverified, not even a batch's header. A
// download notes a checksum for each block that it writes. While a block is fresh it is served
// without a check, by sendfile. It is fresh for freshFor after it was written or verified, and only
// until a read of its file misses the page cache: the kernel's read-ahead may then load any other
// block.

// freshFor bounds the trust in the page cache, since not every system tells what that has. Linux
// writes a page to the disk after 30 s, unless it is short of memory.
const freshFor = 10 * time.Second

// A block is about 1 MiB of a cached file.
type block struct {
	from, to int64 // bytes
	// before and after are the CRC-32C of the file up to from and up to to.
	before, after uint32
	fresh         time.Time // when it was written or verified; zero after a miss
}

// blockSums has the blocks of a file, in order.
type blockSums struct {
	mu  sync.Mutex
	all []block
}

// add notes that n bytes were appended to the file, whose CRC-32C is now sum.
func (s *blockSums) add(n int64, sum uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var last block
	if len(s.all) > 0 {
		last = s.all[len(s.all)-1]
	}
	s.all = append(s.all, block{from: last.to, to: last.to + n, before: last.after, after: sum, fresh: time.Now()})
}

// size returns the bytes of all blocks.
func (s *blockSums) size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == 0 {
		return 0
	}
	return s.all[len(s.all)-1].to
}

// at returns the block that has byte pos, and its index. ok is false after the last block.
func (s *blockSums) at(pos int64) (b block, i int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i = sort.Search(len(s.all), func(i int) bool { return s.all[i].to > pos }); i == len(s.all) {
		return b, i, false
	}
	return s.all[i], i, true
}

// verified makes block i fresh.
func (s *blockSums) verified(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[i].fresh = time.Now()
}

// missed ends the freshness of all blocks.
func (s *blockSums) missed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.all {
		s.all[i].fresh = time.Time{}
	}
}

// verifyBuffer is how many bytes a verification reads at a time.
const verifyBuffer = 128 << 10

// verify reads the block from a file, and compares its checksum.
func (b block) verify(file vfs.File) error {
	buf, sum := make([]byte, min(b.to-b.from, verifyBuffer)), b.before
	file.Prefetch(b.from, b.to-b.from)
	for pos := b.from; pos < b.to; pos += verifyBuffer {
		part := buf[:min(b.to-pos, verifyBuffer)]
		if n, err := file.ReadAt(part, pos); n < len(part) {
			return fmt.Errorf("read %s at %d: %w", file.Name(), pos, err)
		}
		sum = crc32.Update(sum, castagnoli, part)
	}
	if sum != b.after {
		return fmt.Errorf("%s is corrupt between bytes %d and %d", file.Name(), b.from, b.to)
	}
	return nil
}

// A diskHandle is an open cacheFile on a disk. Whatever may wait for the device has a timeout. The
// error of a failed disk is ErrNotCached.
type diskHandle struct {
	vfs.File
	f *cacheFile
}

var _ segment.SelfVerifier = (*diskHandle)(nil)

// Verify implements [segment.SelfVerifier]. The bytes are in the page cache then.
func (h *diskHandle) Verify(off, n int64) error {
	for pos := off; pos < off+n; {
		b, i, ok := h.f.blocks.at(pos)
		if !ok {
			break
		}
		pos = b.to
		if !h.File.Cached(b.from, b.to-b.from) {
			h.f.blocks.missed()
		} else if time.Since(b.fresh) < freshFor {
			continue
		}
		if err := h.f.dir.call(func() error { return b.verify(h.File) }); err != nil {
			return h.f.fail(err)
		}
		h.f.blocks.verified(i)
	}
	return nil
}

// Prefetch implements [vfs.File].
func (h *diskHandle) Prefetch(off, n int64) {
	_ = h.Verify(off, n) // after an error the file is lost, so the next read meets it
}

// ReadAt implements [vfs.File].
func (h *diskHandle) ReadAt(b []byte, off int64) (int, error) {
	if err := h.Verify(off, int64(len(b))); err != nil {
		return 0, err
	}
	n, err := h.File.ReadAt(b, off)
	if n < len(b) && off+int64(n) < h.f.blocks.size() {
		return 0, h.f.fail(fmt.Errorf("read %s at %d: %w", h.Name(), off, err))
	}
	return n, err
}

// SendTo implements [vfs.File].
func (h *diskHandle) SendTo(w io.Writer, off, n int64) (int64, error) {
	if err := h.Verify(off, n); err != nil {
		return 0, err
	}
	return h.File.SendTo(w, off, n)
}

// WriteAt implements [vfs.File]. After an error, b may still be read.
func (h *diskHandle) WriteAt(b []byte, off int64) (int, error) {
	if h.f.isLost() {
		return 0, ErrNotCached
	}
	if off > 0 && !h.File.Cached(off-1, 1) { // the kernel reads that page to complete it
		h.f.blocks.missed()
	}
	err := h.f.dir.call(func() error {
		_, err := h.File.WriteAt(b, off)
		return err
	})
	if err != nil {
		return 0, h.f.fail(err)
	}
	return len(b), nil
}

// Size implements [vfs.File]. It returns what was written; a read notices if the file has less.
func (h *diskHandle) Size() (int64, error) { return h.f.blocks.size(), nil }

// Close implements [vfs.File]. It does not wait: an append to another disk may be the caller, when
// it needs a descriptor.
func (h *diskHandle) Close() error {
	h.f.dir.tidy(func() error {
		defer h.f.unref()
		return h.File.Close()
	})
	return nil
}
