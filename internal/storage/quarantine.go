package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// What a truncation takes out of a log is quarantined: it stays in the partition's directory, in
// files with [segment.QuarantineSuffix], until it is too old or the log directory has too much of
// it. That holds for a follower's truncation, for one that empties the log, and for recovery's.
// See docs/reference/format/recovery.md.

// QuarantineConfig bounds what a log directory keeps in quarantine.
type QuarantineConfig struct {
	Retention time.Duration // ottla.quarantine.retention.ms
	Bytes     int64         // ottla.quarantine.retention.bytes; negative: a tenth of the file system
}

// DefaultQuarantineConfig returns the defaults of the settings.
func DefaultQuarantineConfig() QuarantineConfig {
	return QuarantineConfig{Retention: 7 * 24 * time.Hour, Bytes: -1}
}

// quarantineInterval is how often a Dir applies its QuarantineConfig.
const quarantineInterval = 5 * time.Second

// mostQuarantinedAlone is how many bytes a log without a Dir keeps in quarantine, at most.
const mostQuarantinedAlone = 256 << 20

// asideSuffix marks whole segments that the recovery of earlier releases took out of a log.
const asideSuffix = ".aside"

// A QuarantinedFile holds bytes that were taken out of a log.
type QuarantinedFile struct {
	Path  string
	Bytes int64
	// At is when they were. It is zero for the .torn and .aside files of earlier releases, which
	// promised to keep them: they do not expire, and do not count toward the bound.
	At time.Time
}

// A Quarantine is what a partition's directory has in quarantine.
type Quarantine struct {
	Path        string                // of the directory
	Partition   topicpartition.ByName // zero for raft's log
	Files       []QuarantinedFile
	Truncations []integrity.Truncation
}

func (q *Quarantine) empty() bool { return len(q.Files)+len(q.Truncations) == 0 }

// Bytes returns the size of all files.
func (q *Quarantine) Bytes() (n int64) {
	for _, f := range q.Files {
		n += f.Bytes
	}
	return n
}

// quarantinedAt reports whether name is that of a QuarantinedFile, and returns its At.
func quarantinedAt(name string) (at time.Time, ok bool) {
	if at, ok := segment.QuarantinedAt(name); ok {
		return at, true
	}
	_, _, ofSegment := segment.ParseName(name)
	corruptRange := new(integrity.State).Load(name) != integrity.NoPart // its name tells each start which records are missing
	return time.Time{}, ofSegment && (strings.HasSuffix(name, asideSuffix) || strings.HasSuffix(name, segment.TornSuffix) && !corruptRange)
}

// IsQuarantined reports whether name is that of a quarantined file of batches that is not called
// .torn.
func IsQuarantined(name string) bool {
	_, ok := quarantinedAt(name)
	return ok && strings.Contains(name, segment.LogSuffix+".") && !strings.HasSuffix(name, segment.TornSuffix)
}

// quarantineOf picks what is in quarantine from the entries of a partition's directory.
func quarantineOf(dir string, entries []fs.DirEntry) (Quarantine, error) {
	known, _ := loadIntegrity(entries)
	q := Quarantine{Path: dir, Truncations: known.Truncations}
	if tp, ok := parsePartitionDir(filepath.Base(dir)); ok {
		q.Partition = tp
	}
	for _, e := range entries {
		at, ok := quarantinedAt(e.Name())
		if !ok {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it was discarded just now
		}
		if err != nil {
			return q, fmt.Errorf("list quarantined files: %w", err)
		}
		q.Files = append(q.Files, QuarantinedFile{filepath.Join(dir, e.Name()), info.Size(), at})
	}
	return q, nil
}

// ListQuarantine lists what is in quarantine in a partition's directory, or in all those of a log
// directory, sorted by name. A broker may be running.
func ListQuarantine(fsys vfs.FS, path string) ([]Quarantine, error) {
	path = filepath.Clean(path)
	entries, err := fsys.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("list quarantined files (name a log directory, or a partition's directory): %w", err)
	}
	var found []Quarantine
	if q, err := quarantineOf(path, entries); err != nil {
		return nil, err
	} else if !q.empty() {
		found = append(found, q)
	}
	for _, e := range entries {
		if _, ok := parsePartitionDir(e.Name()); !e.IsDir() || !ok && filepath.Base(path) != metadataDir { // that has raft's log in it
			continue
		}
		more, err := ListQuarantine(fsys, filepath.Join(path, e.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		found = append(found, more...)
	}
	return found, nil
}

// Discard deletes the files for good, and then the reports of truncations, which clears their
// health problem. A broker may be running.
func (q *Quarantine) Discard(fsys vfs.FS) error {
	var paths []string
	for _, f := range q.Files {
		paths = append(paths, f.Path)
	}
	for _, t := range q.Truncations {
		paths = append(paths, filepath.Join(q.Path, t.Name()))
	}
	for _, path := range paths {
		if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("discard quarantined file: %w", err)
		}
	}
	return fsys.SyncDir(q.Path)
}

// A logQuarantine is the [Quarantine] of an open log. Bytes enter it before they leave their
// segment. It remembers its files, so that no pass has to list the directories of all partitions.
type logQuarantine struct {
	listed        atomic.Pointer[Quarantine] // as of the last listing; nil if it was empty
	highWatermark atomic.Pointer[func() int64]

	dir      *partitionDir
	segments *segmentSet
}

// addSegments takes whole segments, which readers no longer find, out of the log. The last
// goes first, as in discard. Their files are closed after an error too. Both locks are held.
func (q *logQuarantine) addSegments(gone []*segment.Segment) error {
	defer dropAll(gone)
	for _, s := range slices.Backward(gone) {
		if s.Size() > 0 {
			path, err := s.Quarantine()
			if err != nil {
				return err
			}
			q.log(s, 0, path)
		}
		if err := q.segments.discard(s); err != nil {
			return err
		}
		s.Displaced(true) // a new segment may get its name, and a reader would take that for corrupt
	}
	return nil
}

// addTail keeps the bytes of a segment from pos on, before it is truncated there.
func (q *logQuarantine) addTail(s *segment.Segment, pos int64) error {
	if pos >= s.Size() {
		return nil
	}
	path, err := s.QuarantineTail(pos)
	if err == nil {
		q.log(s, pos, path)
	}
	return err
}

func (q *logQuarantine) log(s *segment.Segment, pos int64, path string) {
	if path == "" {
		q.dir.logger.Warn("the disk is too full to quarantine truncated records", "segment", s.Path(segment.LogSuffix), "bytes", s.Size()-pos)
		return
	}
	q.dir.logger.Info("quarantined truncated records", "path", path, "bytes", s.Size()-pos)
}

// list lists the log's directory, and returns what is in quarantine; nil if nothing is.
// If that fails, the last listing stands. Of two calls at once, the later listing is remembered.
func (q *logQuarantine) list() *Quarantine {
	for {
		last := q.listed.Load()
		entries, err := q.dir.fs.ReadDir(q.dir.path)
		if err != nil {
			return last
		}
		found, err := quarantineOf(q.dir.path, entries)
		if err != nil {
			return last
		}
		next := &found
		if found.empty() {
			next = nil
		}
		if q.listed.CompareAndSwap(last, next) {
			return next
		}
	}
}

// quarantineSegment takes a whole segment that does not belong out of the log. Unlike a follower,
// recovery has no other replica's word for that, so it fails if the disk has no room for the name.
func (r *recovery) quarantineSegment(f segment.Files) error {
	if err := r.l.list.remove(r.l.VerifiedStart(), f.Base, f.Base+1); err != nil {
		return err
	}
	path, err := f.Quarantine()
	if err == nil && path == "" {
		err = fmt.Errorf("quarantine %s: %w", f.Path(segment.LogSuffix), syscall.ENOSPC)
	}
	if err == nil {
		err = f.Remove() // the indexes
	}
	if err != nil {
		return err
	}
	return r.l.fs.SyncDir(r.l.path)
}

// quarantined is called when the log may have put something in quarantine.
func (l *Log) quarantined() {
	_ = l.integrity.Save() // the directory goes offline, and says why
	l.quarantine.list()
	l.ExpireQuarantine()
}

// ExpireQuarantine applies the bounds of a log without a Dir, such as the metadata log. That has no
// background work, so its owner calls this now and then. Its size limit is lower than a Dir's: a
// voter rebuilds its metadata log after each crash, and a full disk frees none of this. A file that
// cannot be removed is logged, and left to the next call.
func (l *Log) ExpireQuarantine() {
	if l.quarantine.listed.Load() == nil || l.quarantineRetention == 0 {
		return
	}
	if total, _, err := l.fs.Space(l.path); err == nil { // else the next call does it
		c := QuarantineConfig{Retention: l.quarantineRetention, Bytes: int64(min(total/100, mostQuarantinedAlone))}
		expireQuarantine(l.fs, l.path, []*Log{l}, c, false, l.logger)
	}
}

// expireQuarantine maintains the integrity of the logs, and applies the directory's
// QuarantineConfig.
func (d *Dir) expireQuarantine() {
	var logs []*Log
	for _, l := range d.Logs() {
		l.maintainIntegrity()
		if (l.quarantine.listed.Load() != nil || len(l.Integrity().Truncations) > 0) && l.dir.usable() == nil {
			logs = append(logs, l)
		}
	}
	if len(logs) > 0 {
		expireQuarantine(d.fs, d.o.Path, logs, d.o.Quarantine(), d.Full(), d.o.Logger)
	}
}

// expireQuarantine deletes what logs, which are on the file system of path, have had in quarantine
// for too long, and more until the rest is within the bound. If the disk is full, all goes that no
// Truncation refers to.
func expireQuarantine(fsys vfs.FS, path string, logs []*Log, c QuarantineConfig, full bool, logger *slog.Logger) {
	if c.Bytes < 0 {
		total, _, err := fsys.Space(path)
		if err != nil {
			return // the next pass tries again
		}
		c.Bytes = int64(total / 10)
	}
	for _, l := range logs {
		retention := max(c.Retention, DefaultQuarantineConfig().Retention) // no setting hides a loss
		l.integrity.endTruncations(func(_ *integrity.State, t integrity.Truncation) bool { return time.Since(t.At) > retention })
		_ = l.integrity.Save() // the directory goes offline, and says why
	}
	if len(expiredFiles(logs, c, full)) == 0 {
		return
	}
	for _, l := range logs {
		l.quarantine.list() // an administrator may have made room
	}
	for _, f := range expiredFiles(logs, c, full) {
		if err := fsys.Remove(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			logger.Warn("removing a quarantined file", "path", f.Path, "error", err.Error())
			continue
		}
		logger.Info("removed a quarantined file, for its age or for space", "path", f.Path, "bytes", f.Bytes, "quarantined", f.At)
	}
	for _, l := range logs {
		l.quarantine.list()
	}
}

// expiredFiles returns the files that are to go. Those of partitions with a Truncation may be the
// only copy of committed records, so they are kept in preference; then the newest.
func expiredFiles(logs []*Log, c QuarantineConfig, full bool) (expired []QuarantinedFile) {
	var committed, others []QuarantinedFile
	for _, l := range logs {
		switch q := l.quarantine.listed.Load(); {
		case q == nil:
		case len(l.Integrity().Truncations) > 0:
			committed = append(committed, q.Files...)
		default:
			others = append(others, q.Files...)
		}
	}
	room := c.Bytes
	keepNewest := func(files []QuarantinedFile, none bool) {
		slices.SortFunc(files, func(a, b QuarantinedFile) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Path, a.Path)) })
		for _, f := range files {
			switch {
			case f.At.IsZero():
			case none || time.Since(f.At) > c.Retention || f.Bytes > room:
				expired = append(expired, f)
			default:
				room -= f.Bytes
			}
		}
	}
	keepNewest(committed, false)
	keepNewest(others, full)
	return expired
}
