package segment

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"ottla/internal/base/vfs"
)

// After a failed fsync Linux marks the file's pages as clean, and keeps them in the page cache. A
// process that starts without a remount reads bytes that the disk lacks, and its own fsync succeeds
// without writing them. Nothing tells it that this has happened. So recovery writes everything
// again that it keeps, unless a successful sync is known to have covered it.
//
// Evicting the pages is no alternative: ext4 may then fail their reads until it is mounted again.
// A rewrite puts the same bytes in the same place, so a crash may interrupt it anywhere.

// A rewriter writes verified batches back to a segment's .log file. It takes them from the scanner,
// since the kernel may evict their pages before a second pass. It must be closed.
type rewriter struct {
	files Files
	file  vfs.File // nil until the first write
	buf   []byte   // not written yet
	pos   int64    // of buf in the file
}

// add takes the bytes [from, to), which the scanner has just verified.
func (w *rewriter) add(sc *scanner, from, to int64) error {
	for from < to {
		if from != w.pos+int64(len(w.buf)) || len(w.buf) >= scanChunk {
			if err := w.write(); err != nil {
				return err
			}
			w.pos = from
		}
		b, err := sc.bytes(from, int(min(to-from, scanChunk)))
		if err != nil {
			return err
		}
		w.buf, from = append(w.buf, b...), from+int64(len(b))
	}
	return nil
}

func (w *rewriter) write() (err error) {
	if len(w.buf) == 0 {
		return nil
	}
	if w.file == nil {
		if w.file, err = w.files.FS.OpenReadWrite(w.files.Path(LogSuffix)); err != nil {
			return fmt.Errorf("rewrite unsynced records: %w", err)
		}
	}
	if _, err := w.file.WriteAt(w.buf, w.pos); err != nil {
		return fmt.Errorf("rewrite unsynced records: %w", err)
	}
	w.buf = w.buf[:0]
	return nil
}

// sync makes all that was added durable. Without any it does nothing.
func (w *rewriter) sync() error {
	if err := w.write(); err != nil || w.file == nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return &SyncError{err}
	}
	return nil
}

func (w *rewriter) close() {
	if w.file != nil {
		_ = w.file.Close() // sync reports what could not be written
	}
}

// rewriteIndexes writes the entries again that recovery has kept in the index files.
// [Active.Complete] syncs them. A full disk is no error, since a wrong index is rebuilt.
func (a *Active) rewriteIndexes() error {
	x := &a.mu.index
	times := x.inTimes
	if x.final != (mark{}) { // it may be kept later
		times += int64(timeLayout.size)
	}
	if err := errors.Join(a.rewriteFront(IndexSuffix, x.inOffsets), a.rewriteFront(TimeIndexSuffix, times)); err != nil && !Exhausted(err) {
		return fmt.Errorf("rewrite index: %w", err)
	}
	return nil
}

// rewriteFront writes up to n bytes at the start of one of the segment's files again.
func (f Files) rewriteFront(suffix string, n int64) error {
	if n == 0 {
		return nil
	}
	file, err := f.FS.OpenReadWrite(f.Path(suffix))
	if err != nil {
		return err
	}
	b := make([]byte, n)
	read, err := file.ReadAt(b, 0)
	if err == nil || errors.Is(err, io.EOF) {
		_, err = file.WriteAt(b[:read], 0)
	}
	return errors.Join(err, file.Close())
}

// distrustAnchors has the next sync write all anchors again. Those that cannot be read stay as they
// are, and count as missing.
func (a *Active) distrustAnchors() {
	w := &a.mu.anchors
	if w.inFile == 0 {
		return
	}
	if b, err := vfs.ReadFile(a.FS, a.Path(AnchorSuffix)); err == nil && int64(len(b)) == w.inFile {
		w.pending, w.inFile = slices.Concat(b, w.pending), 0
	}
}

// distrustAborted has the next sync write the whole transaction index again, with its checksums.
// The recovery point passes no marker before that.
func (a *Active) distrustAborted() {
	a.abortedInFile, a.checksumsInFile = min(a.abortedInFile, 0), min(a.checksumsInFile, 0)
}

// rewriteSideFiles does for the other files of a recovered segment what a rewriter does for its
// records.
func (a *Active) rewriteSideFiles() error {
	a.distrustAnchors()
	a.distrustAborted()
	return a.rewriteIndexes()
}
