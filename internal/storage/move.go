package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync/atomic"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// A Move brings a log into another log directory while it is used. The copy has the same files,
// byte for byte, so positions in the log stay what they are.
//
// [Move.Copy] copies what no longer changes, and is called until little is left. Then [Move.Finish]
// closes the log, copies the rest, and opens the copy. One goroutine uses a Move.
//
// Nothing is lost if the process ends on the way. Until the copy has the partition's name, it
// counts for nothing. Its directory is there from [Dir.ExpectMove] on, so that [Dir.Interrupted]
// tells the next start of the move. Right before the copy gets the name, the log's old place notes
// where it goes (movedFile), so that a start that finds both knows which is the older.
type Move struct {
	l        *Log
	from, to *Dir
	path     string                    // of the copy
	copied   map[*segment.Segment]bool // all files of these are in the copy
	size     atomic.Int64              // bytes of their records
	end      atomic.Int64              // the first offset that is not in the copy
}

// movedFile, in the directory of a partition, has the id of the log directory that the partition
// was moved to. Ours; Apache ignores it.
const movedFile = "ottla-moved-to"

// moveTail is how many bytes of records may be left for [Move.Finish], which appends wait for.
const moveTail = 16 << 20

// ExpectMove makes the directory for the copy of a partition that is to move here, and returns its
// path. It stays until the move is done or [Dir.ForgetMove] is called.
func (d *Dir) ExpectMove(tp topicpartition.ByName) (path string, err error) {
	if err := d.health.err(); err != nil {
		return "", err
	}
	path = filepath.Join(d.o.Path, retiredName(tp, futureDirSuffix))
	if err := d.fs.MkdirAll(path, 0o755); err != nil {
		return "", d.health.judge(fmt.Errorf("move %s: %w", tp, err))
	}
	d.parent.made.Add(1)
	return path, nil
}

// ForgetMove removes a directory that ExpectMove made, with what is in it. Nobody may write to it
// any more.
func (d *Dir) ForgetMove(path string) { d.janitor.removeAfter(0, path) }

// BeginMove begins to move one of the directory's logs. path is what to.ExpectMove returned. The
// Move is to be finished or abandoned.
func (d *Dir) BeginMove(l *Log, to *Dir, path string) (*Move, error) {
	if err := to.health.err(); err != nil {
		return nil, err
	}
	if err := to.DeleteUnfinished(l.tp); err != nil { // from here on, that path may have records
		return nil, err
	}
	to.RemoveIfEmpty(l.tp)
	if place := filepath.Join(to.o.Path, l.tp.String()); to.Log(l.tp) != nil || !missing(to.fs, place) {
		return nil, fmt.Errorf("%s already exists: move it elsewhere first, if it is not needed", place)
	}
	m := &Move{l: l, from: d, to: to, path: path, copied: map[*segment.Segment]bool{}}
	m.end.Store(l.StartOffset())
	if err := errors.Join(m.empty(), to.parent.sync()); err != nil {
		return nil, to.health.judge(fmt.Errorf("move %s: %w", l.tp, err))
	}
	return m, nil
}

// missing reports whether a path is certainly not there.
func missing(fsys vfs.FS, path string) bool {
	_, err := fsys.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// Abandon removes what was copied. The log stays where it is, and may be moved to the same path
// later.
func (m *Move) Abandon() {
	if m.to.health.err() != nil {
		return // the next try, or the next start, does it
	}
	if err := m.empty(); err != nil {
		m.l.logger.Warn("the partial copy of a partition could not be removed", "path", m.path, "error", err.Error())
	}
}

// empty removes what is in the copy's directory.
func (m *Move) empty() error {
	entries, err := m.to.fs.ReadDir(m.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if err := m.to.fs.RemoveAll(filepath.Join(m.path, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Progress returns how many bytes of records the copy has, and the first offset that it lacks. Any
// goroutine may ask.
func (m *Move) Progress() (size, end int64) { return m.size.Load(), m.end.Load() }

// Copy copies the segments that are full, at so many bytes a second; 0 is no bound. If more than a
// little is left, a new segment is begun, so that the next call can copy that. It returns how many
// bytes of records it has copied.
func (m *Move) Copy(ctx context.Context, rate int64) (copied int64, err error) {
	if err := m.l.sealIf(func(a *segment.Active) bool { return a.Size() > moveTail }); err != nil {
		return 0, err
	}
	return m.copySealed(ctx, rate)
}

// copySealed copies the segments that no longer change.
func (m *Move) copySealed(ctx context.Context, rate int64) (copied int64, err error) {
	if err := m.l.lock(); err != nil { // else a segment could be listed whose files do not have their names yet
		return 0, err
	}
	segments := *m.l.segments.Load()
	m.l.unlock()
	if err := m.forget(segments); err != nil {
		return 0, err
	}
	for i, s := range segments[:len(segments)-1] {
		if s.Active() != nil {
			break
		}
		if m.copied[s] {
			continue
		}
		for _, suffix := range segment.Suffixes {
			err := m.copyFile(ctx, rate, filepath.Base(s.Path(suffix)))
			if errors.Is(err, fs.ErrNotExist) { // it has none, or was deleted or replaced just now, which the next call finds
				continue
			}
			if err != nil {
				return copied, err
			}
		}
		m.copied[s] = true
		copied += s.Size()
		m.size.Add(s.Size())
		m.end.Store(segments[i+1].Base)
	}
	return copied, nil
}

// forget removes from the copy the segments that are not the log's any more: they were deleted, cut
// or compacted.
func (m *Move) forget(segments []*segment.Segment) error {
	for s := range m.copied {
		if slices.Contains(segments, s) {
			continue
		}
		if err := (segment.Files{FS: m.to.fs, Dir: m.path, Base: s.Base}).Remove(); err != nil {
			return m.to.health.judge(fmt.Errorf("move %s: %w", m.l.tp, err))
		}
		delete(m.copied, s)
		m.size.Add(-s.Size())
	}
	return nil
}

// copyFile copies a file of the log, durably but for its name.
func (m *Move) copyFile(ctx context.Context, rate int64, name string) (err error) {
	in, err := m.from.fs.Open(filepath.Join(m.l.path, name))
	if err != nil {
		return fmt.Errorf("move %s: %w", m.l.tp, err)
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return fmt.Errorf("move %s: %w", m.l.tp, err)
	}
	if err := m.to.space.claimForCopy(m.l, size); err != nil {
		return fmt.Errorf("move to %s: %w", m.to.o.Path, err)
	}
	var from io.ReaderAt = in
	if rate > 0 && rate < math.MaxInt64 {
		from = &pacedFile{in, ctx, ratelimit.Fixed(rate)}
	}
	out, err := m.to.fs.Create(filepath.Join(m.path, name))
	if err != nil {
		return m.to.health.judge(fmt.Errorf("move %s: %w", m.l.tp, err))
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	in.DisableReadAhead()
	buf := make([]byte, min(size, 1<<20))
	for at := int64(0); at < size; {
		if err := ctx.Err(); err != nil {
			return err
		}
		piece := buf[:min(size-at, int64(len(buf)), m.from.disk.Piece(), m.to.disk.Piece())]
		permit := m.from.disk.Begin(iosched.Move, int64(len(piece)))
		in.Prefetch(at, int64(len(piece)))
		permit.End(int64(len(piece)))
		n, err := from.ReadAt(piece, at)
		if n == 0 && err != nil {
			return fmt.Errorf("move %s: read %s: %w", m.l.tp, name, err)
		}
		if err := m.writePiece(out, piece[:n], at); err != nil {
			return m.to.health.judge(fmt.Errorf("move %s: %w", m.l.tp, err))
		}
		in.Forget(at, int64(n)) // nobody is about to read it
		at += int64(n)
	}
	if err := out.Sync(); err != nil {
		return m.to.health.judge(&segment.SyncError{Err: fmt.Errorf("move %s: %w", m.l.tp, err)})
	}
	return nil
}

// writePiece writes bytes of a copy to its disk, with a permit of the scheduler.
func (m *Move) writePiece(out vfs.File, b []byte, at int64) error {
	if _, err := out.WriteAt(b, at); err != nil {
		return err
	}
	n := int64(len(b))
	defer m.to.disk.Begin(iosched.Move, n).End(n)
	if err := out.WriteOut(at, n); err != nil {
		return &segment.SyncError{Err: err}
	}
	out.Forget(at, n)
	return nil
}

// Finish puts the copy in the log's place, and returns it: the log is in the other directory from
// then on. After an error it returns the log where it was before, or nil if that cannot be opened,
// or if a disk failed so that only the next start can tell which of the two counts. The Move is
// then to be abandoned. The log that was moved may be closed even then, so nobody should use it
// meanwhile.
func (m *Move) Finish(ctx context.Context) (*Log, error) {
	closed, err := m.closeLog()
	if !closed {
		if m.l.dir.usable() != nil {
			return nil, err
		}
		return m.l, err
	}
	clean, unsure := err == nil, false
	if clean {
		unsure, err = m.putInPlace(ctx)
	}
	defer m.to.forgetComing(m.l.tp)
	if unsure {
		return nil, err
	}
	if err != nil {
		back, backErr := m.from.reopen(m.l, clean)
		if backErr == nil {
			backErr = back.dir.remove(filepath.Join(back.path, movedFile))
		}
		if backErr != nil { // %v: the directory is offline, whatever it was
			return nil, errors.Join(err, m.from.health.fail(fmt.Errorf("move %s: %v", m.l.tp, backErr)))
		}
		return back, err
	}
	moved, err := m.to.reopen(m.l, true)
	if err != nil {
		return nil, m.to.health.fail(fmt.Errorf("move %s: %v", m.l.tp, err))
	}
	if err := m.from.Delete(m.l); err != nil { // the next start does it
		m.l.logger.Warn("the old directory of a moved partition could not be removed", "path", m.l.path, "error", err.Error())
	}
	return moved, nil
}

// closeLog closes the log, unless it still needs its entries in the journal: the sweep releases
// those of a closed log. It may be closed after an error, too.
func (m *Move) closeLog() (closed bool, err error) {
	l := m.l
	if err := l.lockBoth(); err != nil {
		return false, err
	}
	defer l.unlockBoth()
	if l.integrity.hasUnsavedLoss() { // after a crash the moved log would know only the mark
		if err := l.integrity.MarkIncomplete(); err != nil {
			return false, err
		}
	}
	if err := l.voidEntries(); err != nil {
		return false, l.health.judge(err)
	}
	return true, l.closeLocked(true)
}

// putInPlace copies what is left of the log, which is closed, and gives the copy its name. After an
// error, unsure says that the copy may have it all the same.
func (m *Move) putInPlace(ctx context.Context) (unsure bool, err error) {
	if err := m.to.committer.ensureFile(); err != nil { // the copy has a binding
		return false, m.to.health.judge(err)
	}
	if err := m.copyRest(ctx); err != nil {
		return false, err
	}
	l := m.l
	if err := vfs.WriteFileAtomic(m.from.fs, filepath.Join(l.path, movedFile), []byte(m.to.ID().String()+"\n")); err != nil {
		return false, m.from.health.judge(fmt.Errorf("move %s: %w", l.tp, err))
	}
	m.to.expect(l) // recovery needs to know what was durable, to tell gaps from losses
	if err := m.to.checkpoint(); err != nil {
		return false, err
	}
	if err := m.to.fs.Rename(m.path, filepath.Join(m.to.o.Path, l.tp.String())); err != nil {
		return !segment.Exhausted(err), m.to.health.judge(fmt.Errorf("move %s: %w", l.tp, err))
	}
	m.to.parent.made.Add(1)
	if err := m.to.parent.sync(); err != nil {
		return true, m.to.health.fail(fmt.Errorf("move %s: %w", l.tp, err))
	}
	return false, nil
}

// copyRest copies all files of the log, which is closed, that the copy does not have.
func (m *Move) copyRest(ctx context.Context) error {
	l := m.l
	segments := *l.segments.Load()
	if err := m.forget(segments); err != nil {
		return err
	}
	entries, err := m.from.fs.ReadDir(l.path)
	if err != nil {
		return fmt.Errorf("move %s: %w", l.tp, err)
	}
	for _, e := range entries {
		base, suffix, _ := segment.ParseName(e.Name()) // what recovery has kept of a segment is named after it, too
		i := segmentAt(segments, base)
		done := slices.Contains(segment.Suffixes, suffix) && i >= 0 && segments[i].Base == base && m.copied[segments[i]]
		if done || e.IsDir() || slices.Contains([]string{deletedSuffix, cleanedSuffix, swapSuffix, ".tmp"}, filepath.Ext(e.Name())) && !isGuard(e.Name()) && parseBinding(e.Name()) == 0 {
			continue
		}
		if err := m.copyFile(ctx, 0, e.Name()); err != nil {
			return err
		}
	}
	if err := m.to.fs.SyncDir(m.path); err != nil {
		return m.to.health.judge(fmt.Errorf("move %s: %w", l.tp, err))
	}
	return nil
}

// expect has checkpoints say of a log that is coming what they would if it were there.
func (d *Dir) expect(l *Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.coming[l.tp] = l
}

func (d *Dir) forgetComing(tp topicpartition.ByName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.coming, tp)
}

// reopen opens the directory's log of a partition as l was when it was closed. clean says whether
// Close returned nil. Else recovery reads again what was not flushed.
func (d *Dir) reopen(l *Log, clean bool) (*Log, error) {
	o := d.logOptions(l.tp, l.topicID, *l.Config(), l.RecoveryPoint(), l.StartOffset())
	o.Clean, o.CleanedTo, o.reopened = clean, l.compaction.CompactedTo(), true
	next, err := OpenLog(o)
	if err != nil {
		return nil, err
	}
	next.inherit(l)
	d.mu.Lock()
	d.mu.logs[l.tp], d.mu.list = next, nil
	d.mu.Unlock()
	next.scheduleSync() // if Close has failed
	return next, nil
}

// inherit takes over what the closed log old knew and recovery does not read from its files. Nobody
// else uses l yet. TestEveryFieldIsReopened accounts for the other fields.
func (l *Log) inherit(old *Log) {
	sameEnd := l.End().Offset == old.End().Offset // else old knows of batches that are gone
	l.integrity.update(func(s *integrity.State) { s.Inherit(old.Integrity(), sameEnd) })
	_ = l.integrity.Save() // if the directory has failed, it has said why
	l.remote.start.Store(old.remote.start.Load())
	for _, m := range old.segments.arrivals.get().TruncateEnd(l.End().Offset) { // the copied files have new times
		l.segments.arrivals.add(m, *l.segments.Load())
	}
	if r := old.producers.reset.Load(); r != nil { // no file has it until a batch follows it
		l.producers.noteReset(*r)
	}
	if !sameEnd {
		return
	}
	// Recovery drops a leader epoch that has no batch yet, but its leader goes on.
	if epochs := old.epochs.get(); len(epochs) > 0 {
		last := epochs[len(epochs)-1]
		l.epochs.assign(last.Epoch, last.Offset)
	}
	l.producers.takeOver(&old.producers)
}

// MovedTo returns the id of the log directory that the partition was moved to, if a move ended
// before this place of it was removed; else Zero. If the partition is there, that is the newer one.
func (l *Log) MovedTo() uuid.UUID { return l.movedTo }

// Stays says that the partition has not come to where MovedTo says.
func (l *Log) Stays() error {
	if err := l.dir.remove(filepath.Join(l.path, movedFile)); err != nil {
		return l.health.judge(err)
	}
	l.movedTo = uuid.Zero
	return nil
}

// Interrupted returns the partitions that were to move here when the last process ended, with the
// paths that ExpectMove had returned. The map is the caller's.
func (d *Dir) Interrupted() map[topicpartition.ByName]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.mu.interrupted)
}

// comingLogs returns what expect was told of.
func (d *Dir) comingLogs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.mu.coming))
}
