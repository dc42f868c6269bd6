package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
)

// replayBytes is the size of the writes of a replay. It holds about passBytes of decompressed
// entries in memory.
const replayBytes, passBytes = 1 << 20, 32 << 20

// A journalReplay copies the entries of a log directory's journal into their segment files, before
// any log is opened. It writes only bytes that were at the same place before (see binding), and
// marks the journal as replayed only when they are synced. So it can be interrupted and repeated.
type journalReplay struct {
	fs      vfs.FS
	dir     string       // the log directory
	file    vfs.File     // the journal
	data    journal.Data // of the logs that are being replayed
	threads int
	// apply is called with the entries that apply to the segment file at path, ordered by position.
	// If it is nil, the replay only finds out how far the logs were durable.
	apply func(r *journalReplay, path string, entries []journal.Stored) error
}

// A replayedLog is the outcome for the entries with one token.
type replayedLog struct {
	tp  topicpartition.ByName
	end int64 // the offset up to which the log was durable; 0 if the entries do not apply
	// unbound says that the log has the entries' segment, and no binding: another broker has opened
	// it.
	unbound bool
	err     error
}

// replayJournal replays the journal that the last process has left. It returns, for the logs that
// had entries, the offset up to which they were durable. An error means that the disk has failed or
// is full, and that nothing is lost.
//
// If there are such logs, an intact journal keeps its entries until saveEvidence empties it.
//
// Unreadable sectors count as corruption if overlook is set. Otherwise they are an error: they may
// have the last commit, and a later try may succeed.
func (d *Dir) replayJournal(overlook bool) (ends map[topicpartition.ByName]int64, err error) {
	path := filepath.Join(d.o.Path, journalFile)
	file, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		if marked, err := d.markJournaledIncomplete("it is missing"); err != nil || !marked {
			return nil, err
		}
		return nil, journal.Empty(d.fs, path) // else each start would find it missing again
	}
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	began := time.Now()
	contents, err := readJournal(file, overlook)
	if err == nil && contents.Corruption == "" {
		err = journal.Rewrite(d.fs, path, contents)
	}
	var logs []replayedLog
	if err == nil {
		logs = (&journalReplay{fs: d.fs, dir: d.o.Path, file: file, threads: idleDiskThreads, apply: writeSegment}).run(contents)
	}
	_ = file.Close() // it was only read
	ends, foreign := map[topicpartition.ByName]int64{}, false
	for _, l := range logs {
		if err, foreign = errors.Join(err, l.err), foreign || l.unbound; l.end > 0 {
			ends[l.tp] = max(ends[l.tp], l.end)
		}
	}
	switch {
	case err != nil || contents.Shrunk && contents.Corruption == "":
		return nil, err
	case contents.Corruption != "":
		if _, err = d.markJournaledIncomplete(contents.Corruption); err == nil {
			err = d.quarantineJournal(path)
		}
	case foreign:
		d.o.Logger.Warn("another broker has used the log directory since ottla was killed: the journal is not replayed. "+
			"If the power failed, the logs may lack their last records", "path", path)
		err = d.quarantineJournal(path)
	case len(ends) > 0:
		d.o.Logger.Info("replayed the journal", "path", path, "logs", len(ends), "duration", time.Since(began).String())
		d.committer.kept.Store(true)
		return ends, journal.MarkReplayed(d.fs, path, contents)
	}
	if err != nil {
		return nil, err
	}
	return ends, journal.Empty(d.fs, path)
}

// readJournal is [journal.Read], with overlook as in replayJournal.
func readJournal(file vfs.File, overlook bool) (journal.Contents, error) {
	c, err := journal.Read(file)
	if !segment.Unreadable(err) {
		return c, err
	}
	if !overlook {
		return c, fmt.Errorf("%w (if that persists, ottla log repair replays the rest of the journal)", err)
	}
	c, err = journal.Read(segment.Overlook(file))
	c.Corruption = "it has unreadable sectors"
	return c, err
}

// isJournaled reports whether the journal of a log directory has records of a partition. No broker
// may use the directory.
func isJournaled(fsys vfs.FS, dir string, tp topicpartition.ByName) (bool, error) {
	file, err := fsys.Open(filepath.Join(dir, journalFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("open journal: %w", err)
	}
	defer file.Close()
	contents, err := journal.Read(file)
	if err != nil {
		return false, err
	}
	for _, l := range (&journalReplay{fs: fsys, dir: dir, threads: 1}).run(contents) {
		if l.tp == tp && (l.end > 0 || l.err != nil) {
			return l.end > 0, l.err
		}
	}
	return false, nil
}

// run replays the journal's entries, for several logs at a time.
func (r *journalReplay) run(c journal.Contents) []replayedLog {
	if c.Replayed { // recovery may have moved batches since
		r.apply = nil
	}
	var byToken [][]journal.Stored
	for entries := c.Entries; len(entries) > 0; {
		n := runLength(entries, func(a, b *journal.Stored) bool { return a.Token == b.Token })
		byToken, entries = append(byToken, entries[:n]), entries[n:]
	}
	logs := make([]replayedLog, len(byToken))
	for first, rest := 0, c.Entries; first < len(logs); {
		n, entries := nextPass(byToken[first:])
		var err error
		if r.apply != nil {
			r.data, err = journal.Load(r.file, rest[:entries])
		}
		if err != nil {
			return []replayedLog{{err: err}}
		}
		concurrently(r.threads, n, func(i int) { logs[first+i] = r.log(byToken[first+i]) })
		first, rest = first+n, rest[entries:]
	}
	return logs
}

// nextPass returns how many of the first logs are replayed together, and their number of entries.
// A compressed commit has entries of many logs, so each pass decompresses it again.
func nextPass(byToken [][]journal.Stored) (logs, entries int) {
	for bytes := int64(0); logs < len(byToken) && bytes < passBytes; logs++ {
		for i := range byToken[logs] {
			bytes += byToken[logs][i].CompressedBytes()
		}
		entries += len(byToken[logs])
	}
	return logs, entries
}

// runLength returns how many entries at the front belong together, pair by pair.
func runLength(entries []journal.Stored, together func(a, b *journal.Stored) bool) int {
	n := 1
	for n < len(entries) && together(&entries[n-1], &entries[n]) {
		n++
	}
	return n
}

// log replays the entries of one token, if a log is still bound to it.
func (r *journalReplay) log(entries []journal.Stored) (l replayedLog) {
	tp, ok := parsePartitionDir(entries[0].Log)
	if !ok {
		return l
	}
	dir := filepath.Join(r.dir, tp.String())
	files, err := r.fs.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) { // it was deleted, moved or lost: the checkpoint tells which
		return replayedLog{tp: tp, end: entries[len(entries)-1].NextOffset}
	}
	l.tp, l.err = tp, err
	token := findBinding(files)
	if token == entries[0].Token {
		l.end = entries[len(entries)-1].NextOffset
	}
	for r.apply != nil && len(entries) > 0 && l.err == nil {
		n := runLength(entries, func(a, b *journal.Stored) bool { return a.Segment == b.Segment })
		path := segment.Files{Dir: dir, Base: entries[0].Segment}.Path(segment.LogSuffix)
		switch info, err := r.fs.Stat(path); {
		case errors.Is(err, fs.ErrNotExist): // deleted or lost: the log's end tells which
		case err != nil:
			l.err = err
		case token == entries[0].Token:
			l.err = r.apply(r, path, entries[:n])
		case token == 0 && info.Size() > 0: // a new log gets its binding before its first record
			l.unbound = true
		}
		entries = entries[n:]
	}
	return l
}

// writeSegment writes entries into a segment file, and syncs it.
func writeSegment(r *journalReplay, path string, entries []journal.Stored) (err error) {
	f, err := r.fs.OpenReadWrite(path)
	if err != nil {
		return fmt.Errorf("replay journal: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	err = r.eachRun(entries, func(data []byte, pos int64) error {
		_, err := f.WriteAt(data, pos)
		return err
	})
	if err != nil {
		return fmt.Errorf("replay journal: %w", err)
	}
	if err := f.Sync(); err != nil {
		return &segment.SyncError{Err: err}
	}
	return nil
}

// eachRun calls f with the bytes of adjacent entries, and their position in the segment file. The
// bytes are valid until f returns.
func (r *journalReplay) eachRun(entries []journal.Stored, f func(data []byte, pos int64) error) error {
	var buf []byte
	for len(entries) > 0 {
		from := entries[0].Pos
		n := runLength(entries, func(a, b *journal.Stored) bool { return a.Pos+a.Bytes == b.Pos && b.Pos-from < replayBytes })
		buf = buf[:0]
		for _, e := range entries[:n] {
			at := len(buf)
			buf = slices.Grow(buf, int(e.Bytes))[:at+int(e.Bytes)]
			if err := r.data.Read(buf[at:], &e); err != nil {
				return err
			}
		}
		if err := f(buf, int64(from)); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// markJournaledIncomplete marks every log that has a binding as incomplete, since the journal may
// have had its last records. cause says what is wrong with the journal. found says that there is
// such a log.
func (d *Dir) markJournaledIncomplete(cause string) (found bool, err error) {
	entries, err := d.fs.ReadDir(d.o.Path)
	if err != nil {
		return false, fmt.Errorf("list log directory: %w", err)
	}
	errs, bound := make([]error, len(entries)), make([]bool, len(entries))
	concurrently(idleDiskThreads, len(entries), func(i int) {
		if _, ok := parsePartitionDir(entries[i].Name()); !ok || !entries[i].IsDir() {
			return
		}
		dir := filepath.Join(d.o.Path, entries[i].Name())
		files, err := d.fs.ReadDir(dir)
		if errs[i], bound[i] = err, findBinding(files) != 0; bound[i] && !d.clean { // a clean stop has synced all segments
			errs[i] = createMarker(d.fs, dir, integrity.IncompleteName)
		}
	})
	if found = slices.Contains(bound, true); found && !d.clean {
		d.o.Logger.Error("the journal is lost, so the logs of this directory may lack their last records: they count as incomplete until they are in sync (check the disk)",
			"path", filepath.Join(d.o.Path, journalFile), "cause", cause)
	}
	return found, errors.Join(errs...)
}

// quarantineJournal renames the journal, which is removed after the quarantine's retention.
func (d *Dir) quarantineJournal(path string) error {
	if err := d.fs.Rename(path, fmt.Sprintf("%s.%d%s", path, time.Now().UnixMilli(), segment.QuarantineSuffix)); err != nil {
		return fmt.Errorf("quarantine journal: %w", err)
	}
	return nil
}

// expireQuarantinedJournal has the file name in the log directory removed in due time, if
// quarantineJournal has made it.
func (d *Dir) expireQuarantinedJournal(name string) {
	rest, isJournal := strings.CutPrefix(name, journalFile+".")
	ms, err := strconv.ParseInt(strings.TrimSuffix(rest, segment.QuarantineSuffix), 10, 64)
	if isJournal && err == nil && strings.HasSuffix(rest, segment.QuarantineSuffix) {
		d.janitor.removeAfter(d.o.Quarantine().Retention-time.Since(time.UnixMilli(ms)), filepath.Join(d.o.Path, name))
	}
}
