package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
)

// Recovery says how [Recover] opens a segment.
type Recovery struct {
	Files
	Cache    *Cache
	Interval int64 // bytes of log between two index entries
	Size     int64 // of the .log file
	// From is the offset from which on batches are read again. What lies before is taken as the
	// indexes say.
	From int64
	// Durable is the offset below which all batches were on the disk. Only behind it may a write
	// have been lost. math.MaxInt64 says that the indexes are complete, too.
	Durable int64
	// RewriteFrom is the offset from which on a failed fsync may have left batches in the page
	// cache only. Those beyond it and Durable are written again and synced: see rewrite.go.
	RewriteFrom int64
	// Next is an offset at which the segment may end: the base of the next one, or the recovery
	// point. It is 0 if none is known.
	Next int64
	// Missing is set for a log's last segment, and reports whether offsets [from, to) are known to
	// be missing.
	Missing func(from, to int64) bool
	// TrustsGap, if set, reports whether the log can explain the gap between offset due and a
	// batch. Otherwise an anchor or the next batch has to confirm the batch's base offset. If
	// neither does, it may be corrupt, and the segment is cut there.
	TrustsGap func(due int64, h *record.Header) bool
	// Before and After are the batches on either side of the segment, by which its leader epochs
	// are checked; nil if not known.
	Before, After *record.Header
	// Batch is called with each batch that was read again, in order.
	Batch func(h *record.Header)
	// Lost is set together with Missing. It is called with the offset after whole batches that end
	// the log, and are truncated because their leader epochs fall.
	Lost func(to int64)
}

// Recover opens a segment whose last writer may have been killed, and which may therefore end
// anywhere, to be appended to or sealed. Bytes behind the last whole batch are quarantined. Bad
// batches with good ones behind them are taken out into a file with TornSuffix, and returned as
// damage. end is the first offset behind the segment's
// last batch.
//
// A full disk is no obstacle, unless it refuses to overwrite. Then what is cut is not kept, and bad
// batches stay where they are: readers pass over them, and the next start takes them out.
func Recover(r Recovery) (a *Active, end int64, damage []Damage, err error) {
	defer func() {
		if err != nil {
			a.Drop()
		}
	}()
	for from := r.From; ; from = 0 { // from the start once more if the index leads astray, or batches have moved
		a = newActive(r.Files, r.Cache, r.Interval, r.Size)
		if err := a.trimAnchors(r.Size); err != nil {
			return a, 0, nil, err
		}
		pos, next, err := a.resume(from, r.Durable == math.MaxInt64)
		if err != nil {
			return a, 0, nil, err
		}
		w := &rewriter{files: r.Files}
		bad, cut, end, err := a.check(&r, w, pos, next)
		if err == nil {
			err = w.sync()
		}
		w.close()
		if errors.Is(err, errMisled) {
			a.Drop()
			continue
		}
		if err == nil && cut < r.Size {
			err = a.cut(cut)
			r.Size = cut
		}
		if err != nil {
			return a, 0, nil, err
		}
		if len(bad) > 0 {
			size, err := a.takeOut(bad)
			if err != nil {
				return a, 0, nil, err
			}
			for _, b := range bad {
				damage = append(damage, b.Damage)
			}
			if size < r.Size {
				r.Size, r.Missing = size, func(int64, int64) bool { return true } // the first pass has judged all gaps
				r.Before, r.TrustsGap = nil, nil
				a.Drop()
				continue
			}
		}
		if end <= r.Durable {
			a.synced.Store(r.Size)
		}
		a.MarkUnverified(0, pos) // what follows was just read
		a.indexed = a.mu.index.exact && r.Durable == math.MaxInt64
		a.writtenOut.Store(r.Size)
		if err = a.loadAborted(end); err == nil && r.Durable != math.MaxInt64 {
			err = a.rewriteSideFiles()
		}
		if err != nil {
			return a, 0, nil, err
		}
		if err := a.syncAnchors(0); err != nil && !Exhausted(err) { // else the next sync does it
			return a, 0, nil, err
		}
		return a, end, damage, nil
	}
}

// resume loads the index entries of batches below offset limit. It returns the position and the
// least offset of the batch from which on the file is to be read again. complete is as of
// [index.load].
func (a *Active) resume(limit int64, complete bool) (pos, due int64, err error) {
	last, ok, err := a.mu.index.load(a.Files, a.Size(), limit, complete)
	if err != nil {
		return 0, 0, err
	}
	if !ok {
		return 0, a.Base, nil
	}
	p, err := a.Pin()
	if err != nil {
		return 0, 0, err
	}
	defer p.Release()
	header := func(pos int64) (record.Header, error) {
		w := Walk(p.File(), pos, a.Size())
		defer w.Close()
		h, _, err := w.Next()
		return h, err
	}
	if h, err := header(int64(last.pos)); err == nil && h.LastOffset() == a.Base+int64(last.offset) && !a.largestRefuted(p, int64(last.pos)) {
		if first, err := header(0); err == nil { // else there is damage, which a reader will meet
			a.firstTimestamp = first.MaxTimestamp
		}
		return int64(last.pos), h.BaseOffset, nil
	}
	a.mu.index = newIndex(a.Base, a.mu.index.interval) // whatever is wrong, reading from the start finds out
	return 0, a.Base, nil
}

// check reads the batches from pos on, the first of which has offset due or more, and indexes them.
// It returns the bad stretches that have good batches behind them, where the file is to be cut (at
// its size, if nowhere), and the first offset behind what stays. It is errMisled if already the
// first batch is bad, although the index led there. w gets the good batches that may not be on the
// disk.
func (a *Active) check(r *Recovery, w *rewriter, pos, due int64) (bad []corruption, cut, end int64, err error) {
	p, err := a.Pin()
	if err != nil {
		return nil, 0, 0, err
	}
	defer p.Release()
	start, sc := pos, newScanner(p.File(), p.log.Name(), a.Base, r.Size).examine(a.Segment)
	sc.endsAt, sc.missing, a.mu.anchors.due = r.Next, r.Missing, due
	sc.unsynced = func(offset int64) bool { return offset >= r.Durable }
	sc.after = r.After
	if pos == 0 && r.Before != nil {
		sc.lastEpoch = r.Before.LeaderEpoch
	}
	for pos < r.Size {
		h, damage, err := a.nextRestored(sc, pos, due)
		confirmed := true
		if err == nil && damage == nil && len(bad) == 0 && h.BaseOffset > due && r.TrustsGap != nil {
			confirmed, err = sc.confirmsOffset(&h, pos)
		}
		switch {
		case err != nil:
			return nil, 0, 0, err
		case !confirmed && !r.TrustsGap(due, &h):
			return nil, pos, due, nil
		case damage == nil:
			if pos == 0 {
				a.firstTimestamp = h.MaxTimestamp
			}
			a.mu.index.add(&h, pos)
			a.mu.anchors.add(&h, pos)
			r.Batch(&h)
			if h.NextOffset() > max(r.Durable, r.RewriteFrom) {
				if err := w.add(sc, pos, pos+int64(h.Size())); err != nil {
					return nil, 0, 0, err
				}
			}
			pos, due = pos+int64(h.Size()), h.NextOffset()
			continue
		case pos == start && start > 0:
			return nil, 0, 0, errMisled
		case damage.To < 0:
			return bad, pos, due, nil
		case damage.to == r.Size && r.Lost != nil:
			r.Lost(damage.To)
			return bad, pos, due, nil
		}
		if due >= r.Durable {
			if lost, err := sc.lostWrite(damage); lost || err != nil {
				return bad, pos, due, err
			}
		}
		bad = append(bad, *damage)
		pos, due = damage.to, damage.To
	}
	return bad, pos, due, nil
}

// cut truncates the segment to pos, and keeps the bytes behind, unless they are but zeros.
func (a *Active) cut(pos int64) error {
	p, err := a.Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	size, kept := a.Size(), ""
	zeros, err := newScanner(p.File(), p.log.Name(), a.Base, size).zeros(pos, size)
	if err != nil {
		return err
	}
	if !zeros {
		if kept, err = a.QuarantineTail(pos); err != nil {
			return err
		}
		kept = cmp.Or(kept, "no, the disk is full")
	}
	a.cache.logger.Warn("segment ends in an incomplete batch, truncating it",
		"segment", p.log.Name(), "position", pos, "bytes", size-pos, "kept", kept)
	return a.truncate(pos)
}

// truncate cuts the index files to what was loaded from them, and then the .log file to pos. In
// this order no entry is left that could come to lead to other batches.
func (a *Active) truncate(pos int64) error {
	x := &a.mu.index
	x.final, x.exact = mark{}, false
	a.size.Store(pos)
	if err := errors.Join(a.truncateFile(IndexSuffix, x.inOffsets), a.truncateFile(TimeIndexSuffix, x.inTimes), a.trimAnchors(pos)); err != nil {
		return err
	}
	return a.truncateFile(LogSuffix, pos)
}

// truncateFile cuts one of the segment's files to size bytes, durably. It does not wait for room in
// the cache: who cuts a log holds up its flush, and so could wait for itself. A file that is not
// there is not made, as the disk may be full.
func (f Files) truncateFile(suffix string, size int64) error {
	path := f.Path(suffix)
	if _, err := f.FS.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	file, err := f.FS.OpenReadWrite(path)
	if err == nil {
		err = errors.Join(file.Truncate(size), file.Sync(), file.Close())
	}
	if err != nil {
		return fmt.Errorf("truncate %s: %w", path, err)
	}
	return nil
}

// takeOut writes the segment's file anew without the bad stretches, and returns its new size. They
// go to files of their own, whose names have their offsets. A crash leaves the old file or
// the new one. If the disk is full the file stays as it is.
func (a *Active) takeOut(bad []corruption) (size int64, err error) {
	p, err := a.Pin()
	if err != nil {
		return 0, err
	}
	defer p.Release()
	good := a.Files
	good.Mark = ".tmp" // not .cleaned: others may be replacing this segment
	if size, err = a.copyApart(p.File(), bad, good.Path(LogSuffix)); vfs.Full(err) {
		return a.Size(), a.leaveIn(bad)
	} else if err != nil {
		return 0, err
	}
	// The indexes and anchors are rebuilt, as batches have moved.
	if err := errors.Join(a.truncateFile(IndexSuffix, 0), a.truncateFile(TimeIndexSuffix, 0), a.truncateFile(AnchorSuffix, 0), a.FS.SyncDir(a.Dir)); err != nil {
		return 0, err
	}
	if err := a.FS.Rename(good.Path(LogSuffix), a.Path(LogSuffix)); err != nil {
		return 0, fmt.Errorf("replace segment: %w", err)
	}
	return size, a.FS.SyncDir(a.Dir)
}

// copyApart writes each bad stretch of a segment to a file of its own, and what is between them to
// the file good, whose size it returns.
func (a *Active) copyApart(log vfs.File, bad []corruption, good string) (size int64, err error) {
	var between []corruption
	pos := int64(0)
	for i := range bad {
		b := &bad[i]
		b.Kept = a.tornPath(b.Damage)
		if _, err := a.copyOut(b.Kept, log, *b); err != nil {
			return 0, err
		}
		between = append(between, corruption{from: pos, to: b.from})
		pos = b.to
	}
	return a.copyOut(good, log, append(between, corruption{from: pos, to: a.Size()})...)
}

// leaveIn has readers pass over bad stretches that could not be taken out. Copies of them would
// tell the next start that they were.
func (a *Active) leaveIn(bad []corruption) error {
	for i := range bad {
		if err := a.FS.Remove(bad[i].Kept); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove a copy of corrupt batches: %w", err)
		}
		bad[i].Kept = ""
	}
	a.addCorruption(bad)
	a.cache.logger.Warn("the disk is too full to remove corrupt records from a segment; readers skip them", "segment", a.Path(LogSuffix))
	return nil
}

// tornPath returns the path of the file that keeps the bytes of corrupt batches.
func (f Files) tornPath(d Damage) string {
	return filepath.Join(f.Dir, integrity.RangeName(f.Base, integrity.Span{From: d.From, To: d.To}))
}

// KeepCorrupt copies the bytes [from, to) of the segment's file in, which held the batches of d,
// into the file with TornSuffix that is named after d. It does not sync the directory.
func (s *Segment) KeepCorrupt(in vfs.File, from, to int64, d Damage) error {
	_, err := s.copyOut(s.tornPath(d), in, corruption{from: from, to: to})
	return err
}

// copyOut writes stretches of a file to a new one, syncs it, and returns its size. After an error
// there is no such file.
func (f Files) copyOut(path string, in vfs.File, stretches ...corruption) (size int64, err error) {
	out, err := f.FS.Create(path)
	if err != nil {
		return 0, fmt.Errorf("create %s: %w", path, err)
	}
	defer func() {
		if err = errors.Join(err, out.Close()); err != nil {
			err = errors.Join(err, f.FS.Remove(path))
		}
	}()
	w := io.NewOffsetWriter(out, 0)
	for _, s := range stretches {
		n, err := io.Copy(w, io.NewSectionReader(in, s.from, s.to-s.from))
		if err != nil {
			return 0, fmt.Errorf("write %s: %w", path, err)
		}
		size += n
	}
	if err := out.Sync(); err != nil {
		return 0, fmt.Errorf("sync %s: %w", path, err)
	}
	return size, nil
}

// loadAborted reads the transaction index, up to markers below offset end.
func (a *Active) loadAborted(end int64) error {
	list, verified, corrupt, err := readAborted(a.Files)
	if err != nil {
		return err
	}
	n := len(list)
	for n > 0 && list[n-1].LastOffset >= end {
		n--
	}
	a.abortedInFile, a.checksumsInFile, a.LacksAborted = n, min(n, verified), corrupt
	switch {
	case corrupt: // until the file is rewritten, one byte too many tells the next start of the damage
		a.abortedInFile, a.checksumsInFile = -1, -1
		err = a.truncateFile(TxnIndexSuffix, int64(n*abortedSize+1))
	case n < len(list):
		if err = a.truncateFile(TxnChecksumSuffix, int64(a.checksumsInFile*txnChecksumSize)); err == nil {
			err = a.truncateFile(TxnIndexSuffix, int64(n*abortedSize))
		}
	}
	if err != nil {
		return err
	}
	list = list[:n:n]
	a.aborted.Store(&list)
	return nil
}

// TruncatePos returns where the batch that holds offset starts, or the segment's size if there is
// none. end is where the segment ends once it is cut there: at offset, or before the records that
// are known to be corrupt if offset lies among them.
func (s *Segment) TruncatePos(offset int64) (pos, end int64, err error) {
	if r := s.corruptionHolding(offset); r != nil {
		return r.from, r.From, nil
	}
	p, err := s.Pin()
	if err != nil {
		return 0, 0, err
	}
	defer p.Release()
	_, pos, err = p.Find(offset, s.Size())
	if err == io.EOF {
		return s.Size(), offset, nil
	}
	return pos, offset, err
}

// Truncate cuts a segment, active or sealed, at byte pos, where the batch that holds offset starts,
// and opens it to be appended to. Damage that comes to light is returned as by [Recover]. end is
// where the segment ends then: at offset, or before it if the last batches before the cut were
// unreadable. Nobody may write the segment meanwhile, and readers must not have been given what is
// cut.
func (s *Segment) Truncate(pos, offset, interval int64) (opened *Active, end int64, damage []Damage, err error) {
	if s.writer != nil {
		if err := s.writer.syncAnchors(0); err != nil && !Exhausted(err) {
			return nil, 0, nil, err
		}
	}
	s.size.Store(min(pos, s.Size())) // for those who still have it
	s.Drop()
	a := newActive(s.Files, s.cache, interval, pos)
	if _, _, err = a.mu.index.load(s.Files, pos, offset, false); err == nil {
		err = a.truncate(pos)
	}
	if err != nil {
		return nil, 0, nil, err
	}
	opened, end, damage, err = Recover(Recovery{
		Files: s.Files, Cache: s.cache, Interval: interval, Size: pos, From: math.MaxInt64, Durable: math.MaxInt64, Next: offset,
		Batch: func(*record.Header) {},
	})
	if err != nil {
		return nil, 0, nil, err
	}
	opened.displaced = s.displaced
	opened.indexed = false          // what was cut need not have been complete
	for _, t := range s.Aborted() { // which need not be in the file yet
		if t.LastOffset < end {
			opened.AddAborted(t)
		}
	}
	if opened.Size() == pos {
		end = offset // it may lie in a gap
	}
	return opened, end, damage, nil
}
