package segment

import (
	"io"
	"sync"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// The kernel's read-ahead is off for the segments of a scheduled disk. It is as large as the
// machine's setting, and commits would queue behind it. A read that misses the page cache loads its
// bytes in turns of the scheduler instead, and the [Cache] drops them again later. So readers of
// old records do not evict the tails of the logs.

const (
	// A miss loads at least leastLoad bytes, or readAhead if it continues the last one.
	leastLoad, readAhead = 64 << 10, 256 << 10
	// loadPiece bounds a piece, and loadPieces is how many of one reader may be in flight.
	loadPiece, loadPieces = 256 << 10, 8
	// A read within the last tailBytes of the active segment takes no turn. They are nearly always
	// cached, and their reader is not behind.
	tailBytes = 128 << 10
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
	f.pin.Load(f.class, off, int64(len(b)), 0)
	return f.File.ReadAt(b, off)
}

// SendTo is the file's SendTo for a reader of a class, who is going to read more bytes after these.
func (p *Pin) SendTo(class iosched.Class, w io.Writer, off, n, more int64) (int64, error) {
	p.Load(class, off, n, more)
	return p.log.File.SendTo(w, off, n)
}

// Load brings n bytes from off into the page cache. If any are missing it reads ahead, and also
// loads the more bytes that the caller is going to read next. It does nothing for a commit, which
// must not wait for a turn.
func (p *Pin) Load(class iosched.Class, off, n, more int64) {
	s, size := p.s, p.s.Size()
	if s.Disk == nil || class.IsCommit() || s.writer != nil && off >= size-tailBytes || p.log.Cached(off, min(n, size-off)) {
		return
	}
	least := int64(leastLoad)
	if last := p.loadedTo.Load(); off-readAhead <= last && last <= off+n && last > 0 {
		least = readAhead
	}
	piece := min(s.Disk.Piece(), loadPiece)
	from := off / page * page
	to := min(size, (off+max(n+min(more, loadPiece*loadPieces), least)+page-1)/page*page)
	p.loadedTo.Store(to)

	var next atomic.Int64
	next.Store(from)
	loadRest := func() {
		for at := next.Add(piece) - piece; at < to; at = next.Add(piece) - piece {
			p.loadMissing(class, at, min(piece, to-at))
		}
	}
	var helpers sync.WaitGroup
	for range min((to-from-1)/piece, loadPieces-1) {
		helpers.Go(loadRest)
	}
	loadRest()
	helpers.Wait()
}

func (p *Pin) loadMissing(class iosched.Class, off, n int64) {
	if p.log.Cached(off, n) {
		return
	}
	turn := p.s.Disk.Begin(class, n)
	buf := pieceBuffers.Get().(*[loadPiece]byte)
	p.log.Prefetch(buf[:n], off)
	pieceBuffers.Put(buf)
	turn.End(n)
	p.s.cache.loaded.add(loadedRange{p, off, n})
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
