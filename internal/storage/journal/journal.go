// Package journal is the write-ahead journal of a log directory: one file that makes the appends to
// many segment files durable with one synchronous write.
//
// The journal holds copies of bytes that their segment files already have in the page cache. A
// [Batch] collects them, and a [Commit] makes them durable. Once the segment files are
// synced, [Journal.Release] frees the space. After a crash, [Read] returns what was committed and
// not released. Which entries still apply is the caller's decision: see package storage.
//
// The file is written once and then overwritten. An fsync of overwritten blocks changes no metadata
// of the file system, and so takes a half to a quarter of the time of an append's.
//
// Commits may overlap. One counts only when all earlier ones are durable, and its header says how
// many of those were in flight. So [Read] can tell torn last commits from a corrupt one.
//
// Read journal.go, commit.go, space.go, grow.go, read.go, compress.go and format.go, in this order.
// invariants.go states the rules as code.
package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"

	"ottla/internal/base/invariant"
	"ottla/internal/base/vfs"
)

// ErrFull says that a commit was not written, for want of room in the journal or on the disk. The
// journal stays usable.
var ErrFull = errors.New("the journal is full")

// Options say how large a journal may become.
type Options struct {
	// MaxBytes bounds the commits in the file. It is raised to MinBytes.
	MaxBytes int64
	// MayGrow, if set, is asked before the file becomes larger by so many bytes.
	MayGrow func(bytes int64) bool
}

// MinBytes is the least Options.MaxBytes.
const MinBytes = leastExtents * blockBytes

// A Journal is the open file. It may be used by many goroutines, and starts none. After any error
// but [ErrFull] it takes no further change, and returns that error again: the kernel may have
// dropped what a failed fsync was to write.
type Journal struct {
	file        vfs.File
	mayGrow     func(bytes int64) bool
	salt        uint64
	extentBytes int64
	// Each slot is held over file calls: growing while the file is extended, and heading while the
	// header is written.
	growing, heading chan struct{}
	compresses       atomic.Bool // both copies of the header say so

	mu struct {
		invariant.Mutex
		// Sequence numbers, with durable <= ended <= next and oldest <= next. Commits below oldest
		// are released, those below durable were durable or are released, and those below ended are
		// no longer in flight. If durable and oldest are both below ended, a commit has failed
		// after it got its number: see hasGapLocked.
		oldest, durable, ended, next uint64
		last                         *Commit // that has begun; nil if none is in flight
		space                        *space
		size                         int64 // of the file, durably
		raw                          int64 // bytes of all commits before compression
		failed                       error // the first error but ErrFull
	}
}

// Open opens the journal at path, which it empties or creates. See [Empty].
func Open(fsys vfs.FS, path string, o Options) (*Journal, error) {
	h, err := empty(fsys, path)
	if err != nil {
		return nil, err
	}
	file, err := fsys.OpenReadWrite(path)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	j := &Journal{file: file, mayGrow: o.MayGrow, salt: h.salt, growing: make(chan struct{}, 1), heading: make(chan struct{}, 1)}
	j.mu.space, j.mu.size = newSpace(max(o.MaxBytes, MinBytes)), firstCommit
	j.extentBytes = j.mu.space.extentBytes
	if invariant.Enabled() {
		j.mu.CheckOnUnlock(newChecker(j).check)
	}
	return j, nil
}

// Empty durably discards all commits of the journal at path, and shrinks it to its header. If there
// is no file it creates one. The journal must not be open. After a crash it has all commits or
// none.
func Empty(fsys vfs.FS, path string) error {
	_, err := empty(fsys, path)
	return err
}

// Rewrite writes the last commits of the journal at path again, and syncs them. [Read] has returned
// it as c. If their fsync has failed, they are only in the page cache, and could vanish during the
// replay or after it. The journal must not be open.
func Rewrite(fsys vfs.FS, path string, c Contents) error {
	if c.Replayed || len(c.unproven) == 0 {
		return nil
	}
	file, err := fsys.OpenReadWrite(path)
	if err == nil {
		err = errors.Join(rewrite(file, c.unproven), file.Close())
	}
	if err != nil {
		return fmt.Errorf("rewrite journal: %w", err)
	}
	return nil
}

func rewrite(file vfs.File, commits []foundCommit) error {
	for _, c := range commits {
		b := make([]byte, c.bytes)
		if err := c.read(file, b); err != nil {
			return err
		}
		if _, err := file.WriteAt(b, c.pos); err != nil {
			return err
		}
	}
	return syncFile(file)
}

// MarkReplayed durably notes that the segment files have all entries of the journal at path, which
// [Read] has returned as c without corruption. The segments may be changed from then on. The
// entries stay, as evidence of what was durable. The journal must not be open.
func MarkReplayed(fsys vfs.FS, path string, c Contents) error {
	file, err := fsys.OpenReadWrite(path)
	if err == nil {
		c.header.replayed = true
		err = errors.Join(writeHeader(file, c.header), file.Close())
	}
	if err != nil {
		return fmt.Errorf("mark journal as replayed: %w", err)
	}
	return nil
}

func empty(fsys vfs.FS, path string) (h header, err error) {
	h.salt = rand.Uint64() | 1 // a block of zeros is no commit
	if _, err = fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
		err = vfs.WriteFileAtomic(fsys, path, slices.Repeat(h.encode(), headerCopies))
	} else if err == nil {
		err = overwrite(fsys, path, h) // which needs no room on the disk
	}
	if err != nil {
		return h, fmt.Errorf("empty journal: %w", err)
	}
	return h, nil
}

func overwrite(fsys vfs.FS, path string, h header) error {
	file, err := fsys.OpenReadWrite(path)
	if err != nil {
		return err
	}
	if err = writeHeader(file, h); err == nil {
		err = file.Truncate(firstCommit) // if a crash undoes this, the salt tells the blocks apart
	}
	if err == nil { // the process that created the file may have been killed before this
		err = fsys.SyncDir(filepath.Dir(path))
	}
	return errors.Join(err, file.Close())
}

func writeHeader(file vfs.File, h header) error {
	b := h.encode()
	for i := range int64(headerCopies) {
		if _, err := file.WriteAt(b, i*blockBytes); err != nil {
			return err
		}
		if err := syncFile(file); err != nil {
			return err
		}
	}
	return nil
}

// syncFile hides the cause of an error from errors.Is: a failed fsync is never tried again, even if
// the disk was only full.
func syncFile(file vfs.File) error {
	if err := file.Sync(); err != nil {
		return fmt.Errorf("sync journal: %v", err) //nolint:errorlint // see above
	}
	return nil
}

// Close closes the file, and writes nothing.
func (j *Journal) Close() error { return j.file.Close() }

// overwrite replaces blocks of the file, durably.
func (j *Journal) overwrite(b []byte, pos int64) error { return j.note(j.file.Overwrite(b, pos)) }

// note returns the error for the caller of a write that has ended with err. Any other cause than a
// full disk fails the journal.
func (j *Journal) note(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.Full(err): // an overwrite needs room on a copy-on-write file system
		return ErrFull
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.failed == nil {
		j.mu.failed = fmt.Errorf("write journal: %w", err)
	}
	return j.mu.failed
}

// A Mark is a point between two commits.
type Mark struct {
	sequence uint64 // of the commit after it
	consumed int64  // see space
	raw      int64
}

// Mark returns the point after the last commit that has begun.
func (j *Journal) Mark() Mark {
	j.mu.Lock()
	defer j.mu.Unlock()
	return Mark{j.mu.next, j.mu.space.consumed, j.mu.raw}
}

// BytesSince returns how many bytes of the journal the commits between an earlier mark and m take.
func (m Mark) BytesSince(earlier Mark) int64 { return m.consumed - earlier.consumed }

// RawBytesSince is BytesSince before compression, which is about what a replay writes.
func (m Mark) RawBytesSince(earlier Mark) int64 { return m.raw - earlier.raw }

// Capacity returns how many bytes of commits the journal can hold, once it has grown fully.
func (j *Journal) Capacity() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.space.end() - firstCommit
}

// ExtentBytes returns the unit in which released space is reused.
func (j *Journal) ExtentBytes() int64 { return j.extentBytes }

// Release discards the commits before m. The caller has synced the segment files that their entries
// are copies of. Their space is reused only once the header durably says so.
func (j *Journal) Release(m Mark) error {
	j.heading <- struct{}{} // commits go on meanwhile
	defer func() { <-j.heading }()
	j.mu.Lock()
	h := header{salt: j.salt, oldest: m.sequence, next: max(j.mu.durable, m.sequence), compresses: j.compresses.Load()}
	released, failed := m.sequence <= j.mu.oldest, j.mu.failed
	j.mu.Unlock()
	if failed != nil || released {
		return failed
	}
	if err := j.overwriteHeader(h); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.oldest = h.oldest
	return nil
}

// overwriteHeader writes both copies of the header. The lock heading is held.
func (j *Journal) overwriteHeader(h header) error {
	b := h.encode()
	for i := range int64(headerCopies) {
		if err := j.overwrite(b, i*blockBytes); err != nil {
			return err
		}
	}
	return nil
}
