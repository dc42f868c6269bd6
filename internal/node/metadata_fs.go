package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/view"
	"ottla/internal/storage"
)

const (
	// roomInterval is how often a write of metadata is tried again on a full disk.
	roomInterval = time.Second
	// ballastInterval is how often a ballast that was released is filled again, if there is space.
	ballastInterval = 10 * time.Second
)

// A metadataSpace keeps the metadata log writable on a full disk. A node could not do without what
// it writes there.
type metadataSpace struct {
	view    *view.View
	dirs    *logdirs.Set
	logger  *slog.Logger
	ballast *storage.Ballast
	refused atomic.Pointer[time.Time] // when a write last began to wait for space
}

func newMetadataSpace(v *view.View, dirs *logdirs.Set, logger *slog.Logger) *metadataSpace {
	return &metadataSpace{view: v, dirs: dirs, logger: logger, ballast: storage.NewBallast(dirs.FS, v.Static.MetadataLogDir())}
}

// files returns the file system for the metadata log. A write that finds the disk full takes space
// from the [storage.Ballast]. If that is used up, it waits until there is space, or waiting ends.
func (s *metadataSpace) files(waiting context.Context) vfs.FS {
	dir := s.view.Static.MetadataLogDir()
	var warned, told atomic.Int64
	return vfs.Patient(s.dirs.Files(dir), func(err error) bool {
		if s.ballast.Release() {
			if s.onceAMinute(&warned) {
				s.logger.Warn("the disk of the metadata log is full: the metadata now uses the small reserve that was held for it "+
					"(remove what is not ottla's, delete topics, or lower their retention)", "dir", dir)
			}
			return true
		}
		if s.onceAMinute(&told) {
			s.logger.Error("the disk of the metadata log is full, including the reserve of ottla.disk.reserve.bytes: this node waits for free space, and deletes nothing "+
				"(remove what is not ottla's, or stop the node and run `ottla log free`)", "dir", dir, "error", err)
		}
		s.refused.Store(new(time.Now()))
		return sleep.For(waiting, roomInterval) == nil
	})
}

// isFull reports whether a write waits for space.
func (s *metadataSpace) isFull() bool {
	at := s.refused.Load()
	return at != nil && time.Since(*at) < 2*roomInterval
}

// onceAMinute reports whether a line is to be logged. last is when it was, in ns since the node
// began; 0 for never.
func (s *metadataSpace) onceAMinute(last *atomic.Int64) bool {
	now, before := max(1, int64(time.Since(s.view.Began))), last.Load()
	return (before == 0 || now-before > int64(time.Minute)) && last.CompareAndSwap(before, now)
}

// keepBallast keeps the ballast filled until ctx ends.
func (s *metadataSpace) keepBallast(ctx context.Context) error {
	for {
		if err := s.ballast.Fill(ctx, s.dirs.SpaceConfig()); err != nil { // a disk that fails also fails the metadata log
			s.logger.Debug("no space is held for the metadata, trying again", "error", err)
		}
		if err := sleep.For(ctx, ballastInterval); err != nil {
			return err
		}
	}
}
