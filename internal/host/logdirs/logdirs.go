// Package logdirs opens and closes the log directories of a node, gives them their settings, and
// says which are in service. What is in a directory is the matter of package storage.
package logdirs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/host/view"
	"ottla/internal/storage"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// Options say which directories to open.
type Options struct {
	View       *view.View
	FS         vfs.FS
	Registerer prometheus.Registerer // may be nil
	Logger     *slog.Logger
	// OnFailure is called when the disk of a directory has failed.
	OnFailure func(path string, err error)
}

// A Set is the log directories of a node, that of the metadata log included.
type Set struct {
	// FS is the node's file system. Its files get a descriptor before idle segments keep one.
	FS       vfs.FS
	Segments *segment.Cache
	// Confirmer confirms all deletions, on the disks and in the object store. StoredConfig gives
	// the settings of logs that need recovery. A broker fills both in before it loads any log.
	Confirmer    storage.Confirmer
	StoredConfig func(topic string) storage.LogConfig

	o     Options
	view  *view.View
	dirs  []*storage.Dir                // never changes after Open
	files map[string]*vfs.Watched       // by path; likewise
	disks map[uint64]*iosched.Scheduler // by device; likewise
}

// New returns a set that is not opened yet.
func New(o Options) *Set {
	segments := segment.NewCache(0, o.Logger)
	segments.SetReadCache(o.View.MemoryLimit() / 100 * readCachePercent)
	return &Set{
		FS: segments.FS(o.FS), Segments: segments, o: o, view: o.View,
		files: map[string]*vfs.Watched{}, disks: map[uint64]*iosched.Scheduler{},
	}
}

// readCachePercent is how much of the memory limit old records may take in the page cache.
const readCachePercent = 66

// schedulerOf returns the scheduler of the disk that has a path, or will have it. Directories on
// one device share it. It is nil if the device is not known.
func (s *Set) schedulerOf(path string) *iosched.Scheduler {
	info, err := s.FS.Stat(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		return s.schedulerOf(parent)
	}
	if err != nil { // opening the directory will report it
		return nil
	}
	device, ok := vfs.Device(info)
	if ok && s.disks[device] == nil {
		s.disks[device] = iosched.New()
	}
	return s.disks[device]
}

// All returns the directories, those that are offline too. The caller must not change the slice.
func (s *Set) All() []*storage.Dir { return s.dirs }

// Open locks the log directories, and checks that they belong to this node. One that has failed is
// offline, if the node can do without it. Close must follow, also after an error.
func (s *Set) Open(ctx context.Context) error {
	for _, path := range s.Paths() {
		s.files[path] = vfs.Watch(s.FS)
		o := s.dirOptions(path)
		d, err := storage.OpenDir(ctx, o)
		if failed := new(storage.DirFailedError); errors.As(err, &failed) && s.CanLack(path) {
			d, err = storage.OfflineDir(o, failed.Err), nil
		}
		if err != nil {
			return err
		}
		s.dirs = append(s.dirs, d)
	}
	return nil
}

// Files returns the file system through which an opened directory is written.
func (s *Set) Files(path string) *vfs.Watched { return s.files[path] }

// Paths are the log directories and that of the metadata log, each once.
func (s *Set) Paths() []string {
	paths := s.view.Static.LogDirs()
	for _, p := range paths {
		if p == s.view.Static.MetadataLogDir() {
			return paths
		}
	}
	return append(paths, s.view.Static.MetadataLogDir())
}

// CanLack reports whether the node can do its work without a log directory, as far as is known.
func (s *Set) CanLack(path string) bool {
	return path != s.view.Static.MetadataLogDir() && slices.ContainsFunc(s.view.Static.LogDirs(), func(other string) bool {
		return other != path && !slices.ContainsFunc(s.dirs, func(d *storage.Dir) bool { return d.Path() == other && d.Err() != nil })
	})
}

// Metadata is the directory that holds the metadata log.
func (s *Set) Metadata() *storage.Dir {
	for _, d := range s.dirs {
		if d.Path() == s.view.Static.MetadataLogDir() {
			return d
		}
	}
	panic("logdirs: the directory of the metadata log was not opened: " + s.view.Static.MetadataLogDir())
}

// Data are the log directories, that of the metadata log only if it is one of them.
func (s *Set) Data() (out []*storage.Dir) {
	for _, path := range s.view.Static.LogDirs() {
		for _, d := range s.dirs {
			if d.Path() == path {
				out = append(out, d)
			}
		}
	}
	return out
}

// FailedIDs are the ids of the log directories that are out of service, as far as they are known.
func (s *Set) FailedIDs() (ids []uuid.UUID) {
	for _, d := range s.dirs {
		if d.Err() != nil && !d.ID().IsZero() {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// Serves reports whether one of the log directories has that id and is in service.
func (s *Set) Serves(dir uuid.UUID) bool {
	return slices.ContainsFunc(s.dirs, func(d *storage.Dir) bool { return d.ID() == dir && d.Err() == nil })
}

// IsCordoned reports whether a log directory is to get no new replicas (cordoned.log.dirs).
func (s *Set) IsCordoned(path string) bool {
	list := s.view.Config().List("cordoned.log.dirs")
	return slices.Contains(list, "*") || slices.Contains(list, path)
}

// CordonedIDs are the ids of the log directories that are to get no new replicas.
func (s *Set) CordonedIDs() (ids []uuid.UUID) {
	for _, d := range s.dirs {
		if s.IsCordoned(d.Path()) && !d.ID().IsZero() {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// A Shutdown says in which state a node leaves its log directories.
type Shutdown struct {
	// BrokerEpoch goes into the mark of a clean shutdown, where [storage.Dir.Close] leaves one. It
	// is -1 for a broker that never registered. That one appended nothing, so the mark of its
	// predecessor still counts.
	BrokerEpoch int64
	// MetadataClosed is closed when the metadata log has been; nil if it was never opened.
	MetadataClosed <-chan struct{}
}

// CloseTimeout bounds the wait for a directory to have everything written out: a disk that hangs
// must not keep a node from stopping.
const CloseTimeout = 2 * time.Minute

// ErrHangs says that the node has stopped waiting for a disk.
var ErrHangs = errors.New("a disk does not respond")

// Hanging returns ErrHangs if a call to a disk has not returned. It is for after Close, which
// leaves no other calls.
func (s *Set) Hanging() error {
	for _, files := range s.files {
		if calls := files.Due(); len(calls) > 0 {
			return fmt.Errorf("%s: %w", calls[0].Subject, ErrHangs)
		}
	}
	return nil
}

// Close closes the directories, the last one first.
func (s *Set) Close(how Shutdown) error {
	var errs []error
	for _, d := range slices.Backward(s.dirs) {
		errs = append(errs, s.close(d, how))
	}
	return errors.Join(errs...)
}

func (s *Set) close(d *storage.Dir, how Shutdown) error {
	epoch := d.CleanShutdownEpoch()
	if how.BrokerEpoch >= 0 {
		epoch = how.BrokerEpoch
	}
	ctx, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	if how.MetadataClosed == nil || d != s.Metadata() {
		return d.Close(ctx, epoch, true)
	}
	closed := make(chan error, 1)
	go func() {
		<-how.MetadataClosed // or another process might take the directory while the metadata log is still written to
		closed <- d.Close(ctx, epoch, true)
	}()
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return fmt.Errorf("close log directory %s, with the metadata log in it: %w", d.Path(), ctx.Err())
	}
}
