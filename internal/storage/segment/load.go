package segment

import (
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
)

// The kernel's read-ahead is off for the segments of a scheduled disk. It is as large as the
// machine's setting, and commits would queue behind it. A read that misses the page cache loads its
// bytes with permits of the scheduler instead. A load needs no memory but the page cache, which all
// readers share.

const (
	// A miss that continues the last one loads at least so many bytes: for a scan of a whole
	// segment, and for a walk over headers. A reader of records loads only what it is given.
	scanLoad, walkLoad = 2 << 20, 256 << 10
	// loadPieces is how many pieces of one load may be in flight.
	loadPieces = 8
)

// systemPage is the unit in which the page cache is filled, in bytes.
var systemPage = int64(os.Getpagesize())

// A scheduledFile is a segment's .log file, whose reads are those of a class.
type scheduledFile struct {
	vfs.File
	pin      *Pin
	class    iosched.Class
	least    int64        // bytes that a sequential miss loads
	loadedTo atomic.Int64 // where the last miss has ended
}

// FileFor is [Pin.File] for background work that reads the segment from end to end.
func (p *Pin) FileFor(class iosched.Class) vfs.File {
	return &scheduledFile{File: p.log.File, pin: p, class: class, least: scanLoad}
}

func (f *scheduledFile) ReadAt(b []byte, off int64) (int, error) {
	if p, to := f.pin, off+int64(len(b)); !p.isCached(off, to) {
		// A search reads less than a whole window. And if the last load was evicted before its use,
		// more would be too.
		if last := f.loadedTo.Load(); len(b) >= headerWindow && off <= last && last < to && p.isCached(off, last) {
			to = max(to, off+f.least)
		}
		f.loadedTo.Store(to)
		p.load(f.class, off, to)
	}
	return f.File.ReadAt(b, off)
}

// isCached reports whether bytes [from, to) need no load. Without a scheduler none do.
func (p *Pin) isCached(from, to int64) bool {
	return p.s.Disk == nil || p.log.Cached(from, min(to, p.s.Size())-from)
}

// load brings bytes [from, to) into the page cache. It adds the header that follows them, which the
// next read begins with.
func (p *Pin) load(class iosched.Class, from, to int64) {
	from, to = from/systemPage*systemPage, min(to+record.HeaderSize, p.s.Size())
	size := p.s.Disk.Piece()
	var next atomic.Int64 // the number of a piece
	work := func() {
		for at := from + (next.Add(1)-1)*size; at < to; at = from + (next.Add(1)-1)*size {
			p.loadPiece(class, at, min(at+size, to))
		}
	}
	var others sync.WaitGroup
	for range min((to-from-1)/size, loadPieces-1) {
		others.Go(work)
	}
	work()
	others.Wait()
}

// loadPiece reads bytes [from, to) with a permit. from is the start of a page. The pages are
// unverified before any reader can find them in the page cache.
func (p *Pin) loadPiece(class iosched.Class, from, to int64) {
	if p.isCached(from, to) {
		return
	}
	s := p.s
	permit := s.Disk.Begin(class, to-from)
	if p.isCached(from, to) { // another reader was quicker
		permit.Cancel()
		return
	}
	// The first and the last page also belong to the neighbouring batches. If those were loaded and
	// verified just now, they need no second check.
	to = (to + systemPage - 1) / systemPage * systemPage
	if p.isCached(from, from+1) {
		from += systemPage
	}
	if to-from > systemPage && p.isCached(to-systemPage, to) {
		to -= systemPage
	}
	n := min(to, s.Size()) - from
	s.unverified.add(from, from+n)
	p.log.Prefetch(from, n)
	permit.End(n)
	s.cache.loaded.add(loadedRange{p, from, n})
}

// defaultLoadedBytes is what [Cache.SetReadCache] replaces.
const defaultLoadedBytes = 256 << 20

// SetReadCache sets how many bytes that were read from the disks stay in the page cache. Readers
// that are no further apart share their reads, and the rest of the page cache keeps the tails of
// the logs.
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

// cost returns the bytes that the range counts for. The minimum bounds the list of ranges.
func (r loadedRange) cost() int64 { return max(r.n, 32<<10) }

// loadedRanges drops the oldest ranges from the page cache when there are too many bytes.
type loadedRanges struct {
	mu struct {
		sync.Mutex
		ranges       []loadedRange            // oldest first
		bySegment    map[*Segment][]byteRange // the same ones, in the same order
		bytes, limit int64
	}
}

// takeOldestLocked takes the oldest range off the list. isCurrent is false if some of its bytes
// were loaded again, because the kernel had evicted them. A reader may be about to send those.
func (l *loadedRanges) takeOldestLocked() (r loadedRange, isCurrent bool) {
	r, l.mu.ranges[0] = l.mu.ranges[0], loadedRange{}
	l.mu.ranges, l.mu.bytes = l.mu.ranges[1:], l.mu.bytes-r.cost()
	later := l.mu.bySegment[r.pin.s][1:]
	if l.mu.bySegment[r.pin.s] = later; len(later) == 0 {
		delete(l.mu.bySegment, r.pin.s)
	}
	return r, !slices.ContainsFunc(later, func(o byteRange) bool { return o.from < r.off+r.n && r.off < o.to })
}

func (l *loadedRanges) add(r loadedRange) {
	l.mu.Lock()
	if l.mu.bySegment == nil {
		l.mu.bySegment = map[*Segment][]byteRange{}
	}
	l.mu.ranges, l.mu.bytes = append(l.mu.ranges, r), l.mu.bytes+r.cost()
	l.mu.bySegment[r.pin.s] = append(l.mu.bySegment[r.pin.s], byteRange{r.off, r.off + r.n})
	var oldest []loadedRange
	for l.mu.bytes > l.mu.limit {
		if r, isCurrent := l.takeOldestLocked(); isCurrent {
			oldest = append(oldest, r)
		}
	}
	l.mu.Unlock()
	for _, r := range oldest {
		if r.pin.acquire() { // else the segment has been idle, and the kernel evicts its pages in time
			r.pin.log.Forget(r.off, r.n)
			r.pin.Release()
		}
	}
}
