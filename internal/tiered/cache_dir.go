package tiered

import (
	"errors"
	"fmt"
	"time"

	"ottla/internal/storage"
)

// A cacheDir is the part of the cache that is in one log directory. After an error, corruption or a
// timeout it is emptied, and suspended for a while. The log directory itself stays online: only its
// logs decide that.
type cacheDir struct {
	cache   *cache
	space   *storage.CacheSpace
	tidying chan struct{} // one slot: closes and removals take turns, so that few threads can hang

	// Guarded by cache.mu.
	busy           int // calls that have timed out and not returned, and clearings in progress
	suspendedUntil time.Time
}

const (
	// diskTimeout is how long a reader or a download waits for one call to the cache's disk.
	diskTimeout = 5 * time.Second
	// suspension is how long a directory gets no new files after a failure.
	suspension = time.Minute
)

var errDiskTimeout = fmt.Errorf("the disk has not responded for %v", diskTimeout)

func newCacheDir(c *cache, dir *storage.Dir) *cacheDir {
	d := &cacheDir{cache: c, tidying: make(chan struct{}, 1)}
	d.space = dir.LendToCache(d.clear)
	return d
}

func (d *cacheDir) isUsableLocked() bool { return d.busy == 0 && !time.Now().Before(d.suspendedUntil) }

// limit returns how many bytes the directory may have now.
func (d *cacheDir) limit() int64 {
	d.cache.mu.Lock()
	defer d.cache.mu.Unlock()
	if !d.isUsableLocked() {
		return 0
	}
	return d.space.Limit()
}

func (d *cacheDir) addBusy(n int) {
	d.cache.mu.Lock()
	defer d.cache.mu.Unlock()
	d.busy += n
}

// call runs op, which uses the disk, and returns its error or errDiskTimeout. After a timeout op
// continues, so it must share no memory that the caller changes or reads then.
func (d *cacheDir) call(op func() error) error {
	done := make(chan error, 1)
	d.cache.spawn(func() { done <- op() })
	timeout := time.NewTimer(diskTimeout)
	defer timeout.Stop()
	select {
	case err := <-done:
		return err
	case <-timeout.C:
	}
	d.addBusy(1)
	d.cache.spawn(func() {
		<-done
		d.addBusy(-1)
	})
	return errDiskTimeout
}

// tidy runs op in the background, where its error suspends the directory.
func (d *cacheDir) tidy(op func() error) {
	d.cache.spawn(func() {
		d.tidying <- struct{}{}
		err := d.call(op)
		<-d.tidying
		if err != nil {
			d.fail(err)
		}
	})
}

// fail suspends the directory, and empties it in the background. Responses in flight continue.
func (d *cacheDir) fail(err error) {
	if d.suspend(err) {
		d.loseFiles()
		d.cache.spawn(func() { d.removeFiles(nil) })
	}
}

// suspend keeps new files out of the directory. It returns false if that was so already.
func (d *cacheDir) suspend(err error) bool {
	d.cache.mu.Lock()
	now := time.Now()
	begins := !now.Before(d.suspendedUntil)
	d.suspendedUntil = now.Add(suspension)
	d.cache.mu.Unlock()
	if begins {
		d.cache.logger.Warn("a log directory cannot cache remote reads, using the others or memory (check its disk)", "path", d.space.Path(), "error", err.Error())
	}
	return begins
}

// clear frees all of the directory's space, and waits for that at most diskTimeout. Responses in
// flight fail.
func (d *cacheDir) clear() { d.removeFiles(d.loseFiles()) }

// loseFiles releases all files of the directory, and returns their paths. The directory gets no new
// ones until removeFiles has followed.
func (d *cacheDir) loseFiles() (paths []string) {
	c := d.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	d.busy++
	for f := range c.mu.files {
		if f.dir == d {
			paths = append(paths, f.path)
			c.releaseLocked(f)
		}
	}
	return paths
}

// removeFiles removes the directory with all that is in it. It truncates the files at paths first,
// since a response that has one open would keep its space.
func (d *cacheDir) removeFiles(paths []string) {
	defer d.addBusy(-1)
	fsys := d.cache.fs
	err := d.call(func() error {
		for _, path := range paths {
			if f, err := fsys.OpenReadWrite(path); err == nil {
				_ = errors.Join(f.Truncate(0), f.Close()) // the removal frees the space then, but later
			}
		}
		return fsys.RemoveAll(d.space.Path())
	})
	if err != nil {
		d.suspend(err)
	}
}
