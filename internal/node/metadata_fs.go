package broker

import (
	"context"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

const (
	// roomInterval is how often a write of metadata is tried again on a full disk.
	roomInterval = time.Second
	// ballastInterval is how often a ballast that was released is filled again, if there is space.
	ballastInterval = 10 * time.Second
)

// metadataFS returns the file system for the metadata log. A node could not do without what it
// writes there. So a write that finds the disk full takes space from the [storage.Ballast]. If that
// is used up, it waits until there is space, or the node stops. Until opened is called it also ends
// with ctx, since nothing stops a node whose start has not returned.
func (s *start) metadataFS(ctx context.Context) (files vfs.FS, opened func()) {
	dir := s.static.MetadataLogDir()
	ballast := storage.NewBallast(s.fs, dir)
	waiting, abort := context.WithCancel(s.running)
	detach := context.AfterFunc(ctx, abort)
	var warned, told atomic.Int64
	files = vfs.Patient(s.fs, func(err error) bool {
		if ballast.Release() {
			if s.onceAMinute(&warned) {
				s.logger.Warn("the disk of the metadata log is full: the metadata uses the little space that was held for it "+
					"(remove what is not ottla's, delete topics, or lower their retention)", "dir", dir)
			}
			return true
		}
		if s.onceAMinute(&told) {
			s.logger.Error("the disk of the metadata log is full, even of what ottla.disk.reserve.bytes keeps free: this node waits for room, and deletes nothing "+
				"(remove what is not ottla's, or stop the node and run `ottla log free`)", "dir", dir, "error", err)
		}
		return sleep.For(waiting, roomInterval) == nil
	})
	return files, func() {
		detach()
		s.goes("hold space for the metadata", func(ctx context.Context) error { return s.keepBallast(ctx, ballast) })
	}
}

// onceAMinute reports whether a line is to be logged. last is when it was, in ns since the node
// began; 0 for never.
func (n *Node) onceAMinute(last *atomic.Int64) bool {
	now, before := max(1, int64(time.Since(n.began))), last.Load()
	return (before == 0 || now-before > int64(time.Minute)) && last.CompareAndSwap(before, now)
}

// keepBallast keeps the ballast filled until ctx ends.
func (n *Node) keepBallast(ctx context.Context, ballast *storage.Ballast) error {
	for {
		if err := ballast.Fill(ctx, n.spaceConfig()); err != nil { // a disk that fails also fails the metadata log
			n.logger.Debug("no space is held for the metadata, trying again", "error", err)
		}
		if err := sleep.For(ctx, ballastInterval); err != nil {
			return err
		}
	}
}
