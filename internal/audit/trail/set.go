package trail

import (
	"context"
	"log/slog"
	"math"
	"path/filepath"
	"sync"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
)

// setOptions say which entries a set has.
type setOptions struct {
	name         string // for the log
	fileName     string
	maxFileBytes int64
	parse        parser
	logger       *slog.Logger
}

// A set is a store with its file, and with its links to the controllers. Many goroutines use it.
type set struct {
	setOptions
	fileTurn chan struct{} // of one slot, held while file is used
	file     file

	mu struct {
		sync.Mutex
		store   *store
		grown   chan struct{} // closed when the store gets an item
		fileErr error
		links   map[Controller]*link
	}
}

func newSet(o setOptions, empty *store) *set {
	s := &set{setOptions: o, fileTurn: make(chan struct{}, 1)}
	s.mu.store, s.mu.grown, s.mu.links = empty, make(chan struct{}), map[Controller]*link{}
	return s
}

// add adds items to the store. Those that are new get the seqs from first to last.
func (s *set) add(items ...*item) (first, last int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first = s.mu.store.lastSeq + 1
	for _, it := range items {
		s.mu.store.add(it)
	}
	if last = s.mu.store.lastSeq; last >= first {
		close(s.mu.grown)
		s.mu.grown = make(chan struct{})
	}
	return first, last
}

// after is [store.after]. grown is closed when there are more items.
func (s *set) after(seq, maxBytes int64) (items []*item, next int64, grown <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	items, next = s.mu.store.after(seq, maxBytes)
	return items, next, s.mu.grown
}

// matching returns the items that pass a test, in no order. The test runs under the mutex.
func (s *set) matching(passes func(*item) bool) []*item {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.store.matching(passes)
}

// Open reads the file in dir. If that fails, [set.Save] tries again.
func (s *set) Open(fsys vfs.FS, dir string) {
	s.file = file{fs: fsys, path: filepath.Join(dir, s.fileName)}
	s.noteFileErr(s.load())
}

// load adds the entries of the file.
func (s *set) load() error {
	items, corrupt, err := s.file.read(s.parse)
	if err != nil {
		return err
	}
	if corrupt > 0 {
		s.logger.Warn("skipped corrupt entries of "+s.name+"; a controller gets them again from the others", "file", s.file.path, "entries", corrupt)
	}
	if first, last := s.add(items...); first == 1 { // no other item is among them
		s.file.savedSeq = last
	}
	return nil
}

// saveRetry is the pause after a failure of the file.
const saveRetry = 5 * time.Second

// Save writes new entries to the file, until ctx ends.
func (s *set) Save(ctx context.Context) error {
	for {
		_, _, grown := s.after(math.MaxInt64, 0)
		if s.Flush() != nil {
			if err := sleep.For(ctx, saveRetry); err != nil {
				return err
			}
			continue
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Flush writes the entries that the file lacks, and syncs it. It does nothing while another call is
// in progress, whose disk may hang. [set.Err] has the same error.
func (s *set) Flush() error {
	select {
	case s.fileTurn <- struct{}{}:
		defer func() { <-s.fileTurn }()
	default:
		return nil
	}
	err := s.write()
	s.noteFileErr(err)
	return err
}

// write appends to the file. Once that would exceed maxFileBytes, it replaces the file,
// which drops the evicted entries.
func (s *set) write() (err error) {
	f := &s.file
	if !f.isRead {
		if err := s.load(); err != nil {
			return err
		}
	}
	items, next, _ := s.after(f.savedSeq, math.MaxInt64)
	if len(items) == 0 {
		return nil
	}
	if lines := encode(items); f.size+int64(len(lines)) <= s.maxFileBytes && f.canAppend() {
		err = f.append(lines)
	} else {
		items, next, _ = s.after(0, math.MaxInt64)
		err = f.replace(encode(items))
	}
	if err == nil {
		f.savedSeq = next
	}
	return err
}

func (s *set) noteFileErr(err error) {
	s.mu.Lock()
	wasFailing := s.mu.fileErr != nil
	s.mu.fileErr = err
	s.mu.Unlock()
	if err != nil && !wasFailing {
		s.logger.Warn(s.name+" cannot be saved; all work continues, and new entries are still logged", "error", err)
	}
}

// Err returns why new entries are not saved in the file, and why they reach no other controller.
// Each is nil if they do.
func (s *set) Err() (saving, sending error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.fileErr, s.sendingErrLocked()
}
