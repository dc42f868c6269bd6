package storage

import (
	"fmt"
	"sync/atomic"
	"syscall"
	"time"
)

// SpaceConfig says what a Dir does when its disk gets full.
type SpaceConfig struct {
	// Reserve is how many bytes of the file system the records of clients leave free. So what is
	// needed to delete a topic can still be written: the metadata, logs that are Essential, and the
	// markers of transactions. Essential logs leave the last of it to the metadata, without which
	// no deletion is confirmed. Negative: a hundredth of the file system, but no more than 1 GiB.
	Reserve int64 // ottla.disk.reserve.bytes
	// Emergency has the oldest segments deleted when only the reserve is left, whatever the
	// retention of their topics says.
	Emergency bool // ottla.disk.emergency.retention
}

const (
	// spaceInterval is how often the Dir asks how much room there is.
	spaceInterval = time.Second
	mostReserved  = 1 << 30
	// mostForMetadata bounds the quarter of the reserve that Essential logs leave free; bytes.
	mostForMetadata = 16 << 20
	// calm is how many looks in a row must find room before a disk that was full is no longer
	// called so.
	calm = 10
)

// ReserveOn returns the Reserve on a file system of so many bytes.
func (c *SpaceConfig) ReserveOn(total uint64) int64 {
	if c.Reserve >= 0 {
		return c.Reserve
	}
	return int64(min(total/100, mostReserved))
}

// errReserved says that the rest of the disk is not for the records of clients.
var errReserved = fmt.Errorf("free space is down to ottla.disk.reserve.bytes: %w", syscall.ENOSPC)

// A space is the room on a disk.
type space struct {
	// left is how many bytes clients' records may still take: as of the last look, without what was
	// appended since. Nil: there is no bound but the disk's own.
	left atomic.Pointer[atomic.Int64]
	// essential is the same for the records of logs that are Essential.
	essential atomic.Pointer[atomic.Int64]
	cache     atomic.Pointer[CacheSpace] // nil: none
	short     atomic.Bool                // the disk runs short, which overrides a [Hold]
}

// bound sets how many bytes the records of clients, and of Essential logs, may take, if there is a
// bound.
func (s *space) bound(left, essential int64, bounded bool) {
	if !bounded {
		s.left.Store(nil)
		s.essential.Store(nil)
		return
	}
	n := new([2]atomic.Int64)
	n[0].Store(left)
	n[1].Store(essential)
	s.left.Store(&n[0])
	s.essential.Store(&n[1])
}

// claim takes n bytes of the disk for records that are appended. If they are not there, that is a
// full disk, and the error an *ExhaustedError.
func (l *Log) claim(n int64) error {
	if cache := l.space.cache.Load(); cache != nil {
		cache.yield(n)
	}
	left := l.space.left.Load()
	if l.Config().Essential {
		left = l.space.essential.Load()
	}
	if left == nil || left.Add(-n) >= 0 {
		return nil
	}
	return fmt.Errorf("append to %s: %w", l.tp, l.health.judge(errReserved))
}

// claimForCopy takes n bytes for a copy of records of l, as claim does for new ones. But a copy can
// wait. If there is no room for it, it takes nothing from those who append, and the disk does not
// count as full.
func (s *space) claimForCopy(l *Log, n int64) error {
	if cache := s.cache.Load(); cache != nil {
		cache.yieldToCopy(n)
	}
	left := s.left.Load()
	if l.Config().Essential || left == nil {
		return nil
	}
	for {
		free := left.Load()
		if free < n {
			return fmt.Errorf("copy %d bytes of %s: %w", n, l.tp, &ExhaustedError{errReserved})
		}
		if left.CompareAndSwap(free, free-n) {
			return nil
		}
	}
}

// claimSpare takes n bytes for what the directory can do without, if they are at most a sixteenth
// of what the records of clients may still take.
func (s *space) claimSpare(n int64) bool {
	left := s.left.Load()
	if left != nil && left.Load() < 16*n {
		return false
	}
	return left == nil || left.Add(-n) >= 0
}

// Full reports whether the directory refuses the records of clients for want of room, or did so in
// the last seconds.
func (d *Dir) Full() bool { return d.full.Load() || d.health.refused.Load() != nil }

// Crowded reports whether more than 85 % of the disk are used, not counting the cache of remote
// reads. The cluster's balance fills no broker beyond that.
func (d *Dir) Crowded() bool { return d.crowded.Load() }

// A spaceWatch looks every second how much room the disk of a Dir has.
type spaceWatch struct {
	*Dir
	evictor *evictor
	quiet   int // looks in a row that found room

	ranShort chan struct{} // one slot; see noteShort
}

func (w *spaceWatch) look() {
	c, refused := w.o.Space(), w.health.refused.Swap(nil)
	cache := w.space.cache.Load()
	if cache != nil {
		cache.evicting <- struct{}{}
		defer func() { <-cache.evicting }()
	}
	total, free, err := w.Space()
	if err != nil {
		return // a disk that does not even tell this fails the next write
	}
	reserve := c.ReserveOn(total)
	var evicted, cached int64
	if cache != nil { // it goes before any segment
		evicted, cached = cache.measured(int64(free)-reserve, refused != nil)
	}
	free += uint64(evicted)
	w.crowded.Store(free+uint64(cached) < total/100*15)
	w.noteShort(total, int64(free)+cached-reserve, refused != nil)
	left, margin := int64(free)-reserve, reserve/4
	if w.full.Load() && left < margin {
		left = 0 // else it would be full again at once
	}
	w.space.bound(left, int64(free)-min(reserve/4, mostForMetadata), reserve > 0)
	if refused == nil && (left > 0 || reserve == 0) {
		w.found()
		return
	}
	w.quiet = 0
	if !w.full.Swap(true) {
		if refused == nil {
			refused = &ExhaustedError{errReserved}
		}
		w.o.Logger.Error("a log directory is full, records are refused until space is freed (delete topics, or lower their retention; "+
			"ottla.disk.emergency.retention=true deletes the oldest segments)", "path", w.o.Path, "free", free, "error", refused.Err.Error())
	}
	w.janitor.removeAll()
	w.evictor.request(max(1, reserve+margin-int64(free)))
}

// found notes that there is room.
func (w *spaceWatch) found() {
	if w.quiet++; w.quiet >= calm && w.full.Swap(false) {
		w.o.Logger.Info("a log directory has free space again", "path", w.o.Path)
	}
}
