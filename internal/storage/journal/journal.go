// Package journal is the write-ahead journal of a log directory: one file that makes the appends to
// many segment files durable with one write and one fsync.
//
// The journal holds copies of bytes that their segment files already have in the page cache. A
// [Batch] collects them, and [Journal.Commit] makes them durable. Once the segment files are
// synced, [Journal.Release] frees the space. After a crash, [Read] returns what was committed and
// not released. Which entries still apply is the caller's decision: see package storage.
//
// The file is written once and then overwritten. An fsync of overwritten blocks changes no metadata
// of the file system, and so takes a half to a quarter of the time of an append's.
//
// Read journal.go, space.go, read.go and format.go, in this order.
package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"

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
	file    vfs.File
	mayGrow func(bytes int64) bool
	// slot guards the fields below. It is a channel of one slot, since it is held over file calls.
	slot   chan struct{}
	header header // next is the sequence number of the next commit
	space  *space
	size   int64 // of the file, durably
	failed error // the first error but ErrFull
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
	return &Journal{
		file: file, mayGrow: o.MayGrow, slot: make(chan struct{}, 1),
		header: h, space: newSpace(max(o.MaxBytes, MinBytes)), size: firstCommit,
	}, nil
}

// Empty durably discards all commits of the journal at path, and shrinks it to its header. If there
// is no file it creates one. The journal must not be open. After a crash it has all commits or
// none.
func Empty(fsys vfs.FS, path string) error {
	_, err := empty(fsys, path)
	return err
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

// A Batch collects the entries of one commit. One goroutine uses it, and reuses it.
type Batch struct {
	buf   []byte // the commit's header, not filled in yet, and the entries
	limit int    // bytes
}

// NewBatch returns an empty batch.
func (j *Journal) NewBatch() *Batch {
	return &Batch{buf: make([]byte, commitHeaderBytes), limit: int(min(j.space.extentBytes, maxCommitBytes))}
}

// Fits reports whether there is room for e. If it does not fit an empty batch, it never will.
func (b *Batch) Fits(e Entry) bool { return len(b.buf)+e.size() <= b.limit }

// Add adds an entry that fits, and reads its bytes from the segment file. After an error the batch
// is as it was.
func (b *Batch) Add(e Entry, segment io.ReaderAt) error {
	buf := slices.Grow(e.appendHeader(b.buf), int(e.Bytes))
	data := buf[len(buf) : len(buf)+int(e.Bytes)]
	if n, err := segment.ReadAt(data, int64(e.Pos)); n < len(data) {
		return fmt.Errorf("read %d bytes at %d of a segment of %s: %w", e.Bytes, e.Pos, e.Log, err)
	}
	b.buf = buf[:len(buf)+len(data)]
	return nil
}

// Bytes returns how many bytes the commit of the batch writes.
func (b *Batch) Bytes() int64 { return padded(int64(len(b.buf))) }

// Commit makes the entries of b durable, with one write and one fsync. It empties b, also after an
// error.
//
// Only one commit is ever in flight. So [Read] can tell a torn last commit from a corrupt one that
// others follow.
func (j *Journal) Commit(b *Batch) error {
	defer func() { b.buf = b.buf[:commitHeaderBytes] }()
	return j.change(func() error { return j.commit(b) })
}

// change calls write with the slot held, unless an earlier one has failed.
func (j *Journal) change(write func() error) error {
	j.slot <- struct{}{}
	defer func() { <-j.slot }()
	if j.failed != nil {
		return j.failed
	}
	err := write()
	if !errors.Is(err, ErrFull) {
		j.failed = err
	}
	return err
}

func (j *Journal) commit(b *Batch) error {
	commitHeader{salt: j.header.salt, bytes: len(b.buf), sequence: j.header.next, fileBytes: j.size}.seal(b.buf)
	b.buf = append(b.buf, zeros[:int(b.Bytes())-len(b.buf)]...)
	pos, ok := j.space.find(int64(len(b.buf)), j.header.oldest)
	if !ok {
		return ErrFull
	}
	size, err := j.grow(pos, int64(len(b.buf)))
	if err == nil {
		_, err = j.file.WriteAt(b.buf, pos)
	}
	if vfs.Full(err) {
		return ErrFull
	}
	if err != nil {
		return fmt.Errorf("write journal: %w", err)
	}
	if err := syncFile(j.file); err != nil {
		return err
	}
	j.space.take(pos, int64(len(b.buf)), j.header.next)
	j.header.next, j.size = j.header.next+1, size
	return nil
}

// The file grows in steps of its own size, between these bounds in bytes. A larger step would delay
// the commit that takes it.
const leastStep, mostStep = 16 << 10, 512 << 10

// zeros is never written to, so it takes no memory.
var zeros [mostStep]byte

// grow prepares the file for a commit of n bytes at pos, and returns the length that the file then
// has. If the commit reaches beyond the end, it writes zeros behind it for the next commits. It
// does not for a large commit: writing every byte twice would cost more than it saves.
func (j *Journal) grow(pos, n int64) (size int64, err error) {
	end := pos + n
	if end <= j.size {
		return j.size, nil
	}
	ahead := min(max(j.size, leastStep), mostStep, j.space.end()-end)
	if n > mostStep/4 {
		ahead = 0
	}
	if j.mayGrow != nil && !j.mayGrow(end+ahead-j.size) {
		return 0, syscall.ENOSPC
	}
	_, err = j.file.WriteAt(zeros[:ahead], end)
	return end + ahead, err
}

// A Mark is a point between two commits.
type Mark struct {
	sequence uint64 // of the commit after it
	consumed int64  // see space
}

// Mark returns the point after the last commit.
func (j *Journal) Mark() Mark {
	j.slot <- struct{}{}
	defer func() { <-j.slot }()
	return Mark{j.header.next, j.space.consumed.Load()}
}

// UsedSince returns which part of the journal's capacity the commits after m take, from 0 to 1. It
// does not wait for a commit in flight.
func (j *Journal) UsedSince(m Mark) float64 {
	return float64(j.space.consumed.Load()-m.consumed) / float64(j.space.end()-firstCommit)
}

// Release discards the commits before m. The caller has synced the segment files that their entries
// are copies of. Their space is reused only once the header durably says so.
func (j *Journal) Release(m Mark) error {
	return j.change(func() error { return j.release(m) })
}

func (j *Journal) release(m Mark) error {
	if m.sequence <= j.header.oldest {
		return nil
	}
	h := j.header
	h.oldest = m.sequence
	if err := writeHeader(j.file, h); vfs.Full(err) { // on a copy-on-write file system
		return ErrFull
	} else if err != nil {
		return fmt.Errorf("release journal space: %w", err)
	}
	j.header = h
	return nil
}
