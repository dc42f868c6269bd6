package segment

import (
	"os"
	"sync"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// The kernel's read-ahead is off for the segments of a scheduled disk. It is as large as the
// machine's setting, and commits would queue behind it. A read that misses the page cache loads its
// bytes with permits of the scheduler instead, and the [Cache] drops them again later. So readers
// of old records do not evict the tails of the logs.

const (
	// A miss loads at least leastLoad bytes. If it continues the last one, it also loads twice what
	// its reader wants, within readAhead and mostAhead. The first pieces of a load are verified
	// while the disk reads the others.
	leastLoad, readAhead, mostAhead = 64 << 10, 256 << 10, 1 << 20
	// loadPiece bounds a piece, and loadPieces is how many of one reader may be in flight.
	loadPiece, loadPieces = 256 << 10, 8
	// MaxLoad is how many bytes a reader should load before it uses the first of them.
	MaxLoad = loadPiece * loadPieces
)

var pieceBuffers = sync.Pool{New: func() any { return new([loadPiece]byte) }}

// A scheduledFile is a segment's .log file, whose reads are those of a class.
type scheduledFile struct {
	vfs.File
	pin   *Pin
	class iosched.Class
}

// FileFor is [Pin.File] for another class of work than the reads of clients.
func (p *Pin) FileFor(class iosched.Class) vfs.File { return &scheduledFile{p.log.File, p, class} }

func (f *scheduledFile) ReadAt(b []byte, off int64) (int, error) {
	if to := off + int64(len(b)); !f.pin.isCached(off, to) {
		l := newLoader(f.pin, f.class)
		l.begin(off, to, nil)
		l.advance(l.to)
	}
	return f.File.ReadAt(b, off)
}

// isCached reports whether bytes [from, to) need no load. Without a scheduler none do.
func (p *Pin) isCached(from, to int64) bool {
	return p.s.Disk == nil || p.log.Cached(from, min(to, p.s.Size())-from)
}

// A loader brings consecutive bytes of a segment into the page cache, several pieces at a time. A
// check takes them from the buffers of those reads, so it costs no further copy. One goroutine uses
// a loader, and ends with advance to its end, or with release.
type loader struct {
	pin   *Pin
	class iosched.Class
	check *runningCheck // nil if the bytes are not verified now

	next, to int64 // bytes [next, to) are wanted, and in no piece yet
	// The pieces with the numbers [first, last) are in pieces, by their number modulo its length.
	first, last int
	pieces      [loadPieces]piece
}

// A piece is the bytes of one read.
type piece struct {
	byteRange
	reading sync.WaitGroup
	buf     *[loadPiece]byte // nil until the piece is read
	n       int              // bytes in buf; fewer than those of the piece after an error
}

func newLoader(p *Pin, class iosched.Class) *loader { return &loader{pin: p, class: class} }

// begin starts to load bytes [from, to).
func (l *loader) begin(from, to int64, check *runningCheck) {
	l.check, l.next, l.to = check, from/page*page, from
	l.extend(to, to-from)
}

// extend also loads the bytes before to, for a reader that wants n at a time. If some of them are
// missing, it reads ahead.
func (l *loader) extend(to, n int64) {
	p, from, size := l.pin, l.to, l.pin.s.Size()
	if min(to, size) <= from {
		return
	}
	if !p.isCached(from, to) {
		if last := p.loadedTo.Load(); from-readAhead <= last && last <= to && last > 0 {
			to = (to + min(max(2*n, readAhead), mostAhead)) / l.pieceSize() * l.pieceSize()
		} else {
			to = (max(to, from+leastLoad) + page - 1) / page * page
		}
		p.loadedTo.Store(min(to, size))
	}
	l.to = min(to, size)
	l.start()
}

func (l *loader) pieceSize() int64 { return min(l.pin.s.Disk.Piece(), loadPiece) }

// start makes as many further pieces as there is space for, and starts to read the missing ones.
func (l *loader) start() {
	for size := l.pieceSize(); l.last-l.first < loadPieces && l.next < l.to; l.last++ {
		c := &l.pieces[l.last%loadPieces]
		c.from, c.to = l.next, min(l.to, l.next/size*size+size)
		if l.next = c.to; !l.pin.isCached(c.from, c.to) {
			c.reading.Go(func() { l.readFromDisk(c) })
		}
	}
}

// readFromDisk reads a piece with a permit. Its pages are unverified before any reader can find
// them in the page cache.
func (l *loader) readFromDisk(c *piece) {
	s, n, systemPage := l.pin.s, c.to-c.from, int64(os.Getpagesize())
	permit := s.Disk.Begin(l.class, n)
	s.unverified.add(c.from/systemPage*systemPage, min(s.Size(), (c.to+systemPage-1)/systemPage*systemPage), l.check)
	c.buf = pieceBuffers.Get().(*[loadPiece]byte)
	c.n = l.pin.log.Prefetch(c.buf[:n], c.from)
	permit.End(n)
	s.cache.loaded.add(loadedRange{l.pin, c.from, n})
}

// advance loads and releases the pieces that end before byte pos.
func (l *loader) advance(pos int64) {
	for l.first < l.last && l.pieces[l.first%loadPieces].to <= pos {
		l.pieces[l.first%loadPieces].release()
		l.first++
		l.start()
	}
}

// bytes returns the bytes from pos to the end of their piece, for a caller that is going to read n.
// They last until the next call. It returns none of a piece that it has passed or cannot read.
func (l *loader) bytes(pos int64, n int) []byte {
	l.extend(pos+int64(n), int64(n))
	l.advance(pos)
	c := &l.pieces[l.first%loadPieces]
	if l.first == l.last || pos < c.from {
		return nil
	}
	if c.reading.Wait(); c.buf == nil { // it was in the page cache
		c.buf = pieceBuffers.Get().(*[loadPiece]byte)
		c.n, _ = l.pin.FileFor(l.class).ReadAt(c.buf[:c.to-c.from], c.from) // the caller's own read meets the error
	}
	return c.buf[min(int(pos-c.from), c.n):c.n]
}

// await waits for the pieces that begin before byte to, so that a read of the file finds them in
// the page cache.
func (l *loader) await(to int64) {
	for i := l.first; i < l.last && l.pieces[i%loadPieces].from < to; i++ {
		l.pieces[i%loadPieces].reading.Wait()
	}
}

// release waits for all reads, and gives their buffers back. Later calls of bytes read the file
// again.
func (l *loader) release() {
	for i := range l.pieces {
		l.pieces[i].release()
	}
}

func (c *piece) release() {
	if c.reading.Wait(); c.buf != nil {
		pieceBuffers.Put(c.buf)
		c.buf = nil
	}
}

// defaultLoadedBytes is what [Cache.SetReadCache] replaces.
const defaultLoadedBytes = 256 << 20

// SetReadCache sets how many bytes that were read from the disks stay in the page cache. Readers
// that are no further apart share their reads.
func (c *Cache) SetReadCache(bytes int64) {
	c.loaded.mu.Lock()
	defer c.loaded.mu.Unlock()
	c.loaded.mu.limit = bytes
}

// A loadedRange is bytes of a segment that a miss has brought into the page cache.
type loadedRange struct {
	pin    *Pin
	off, n int64
}

// loadedRanges drops the oldest ranges from the page cache when there are too many bytes.
type loadedRanges struct {
	mu struct {
		sync.Mutex
		ranges       []loadedRange // oldest first
		bytes, limit int64
	}
}

func (l *loadedRanges) add(r loadedRange) {
	l.mu.Lock()
	l.mu.ranges, l.mu.bytes = append(l.mu.ranges, r), l.mu.bytes+r.n
	var oldest []loadedRange
	for l.mu.bytes > l.mu.limit {
		oldest = append(oldest, l.mu.ranges[0])
		l.mu.bytes -= l.mu.ranges[0].n
		l.mu.ranges[0] = loadedRange{}
		l.mu.ranges = l.mu.ranges[1:]
	}
	l.mu.Unlock()
	for _, r := range oldest {
		if r.pin.acquire() { // else the segment has been idle, and the kernel evicts its pages in time
			r.pin.log.Forget(r.off, r.n)
			r.pin.Release()
		}
	}
}
