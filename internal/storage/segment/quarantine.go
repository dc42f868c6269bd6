package segment

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/vfs"
)

// QuarantineSuffix ends the name of a file with bytes that a truncation took out of a .log file:
// <base>.log.<position>.<ms since 1970>.quarantine. The name has the time because a renamed file
// keeps its old one. The file is ours; Apache ignores it. Package storage bounds their age and
// size.
const QuarantineSuffix = ".quarantine"

// QuarantinedAt returns when the file of that name was quarantined; ok is false for another file.
func QuarantinedAt(name string) (at time.Time, ok bool) {
	_, suffix, ok := ParseName(name)
	parts := strings.Split(suffix, ".") // "", log, position, time, perhaps a number, quarantine
	if !ok || len(parts) < 5 || !strings.HasSuffix(suffix, QuarantineSuffix) {
		return at, false
	}
	ms, err := strconv.ParseInt(parts[3], 10, 64)
	return time.UnixMilli(ms), err == nil
}

// quarantinePath returns a free name for the bytes from pos on.
func (f Files) quarantinePath(pos int64) string {
	stem := fmt.Sprintf("%s.%d.%d", f.Path(LogSuffix), pos, time.Now().UnixMilli())
	path := stem + QuarantineSuffix
	for n := 2; ; n++ {
		if _, err := f.FS.Stat(path); err != nil { // creating the file meets any other error again
			return path
		}
		path = fmt.Sprintf("%s.%d%s", stem, n, QuarantineSuffix)
	}
}

// Quarantine renames the .log file, and returns its new path. The other files stay for the caller
// to delete, and the name is not synced. If the disk is full the file stays too, and path is empty.
func (f Files) Quarantine() (path string, err error) {
	path = f.quarantinePath(0)
	switch err := f.FS.Rename(f.Path(LogSuffix), path); {
	case vfs.Full(err):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("quarantine segment: %w", err)
	}
	return path, nil
}

// QuarantineTail durably copies the bytes from pos on, which are about to be truncated, and returns
// the path of the copy. Sectors that cannot be read become zeros. A full disk must not hold up a
// truncation: there is no copy then, and path is empty.
func (s *Segment) QuarantineTail(pos int64) (path string, err error) {
	size := s.Size()
	// Asked first, as the metadata log's file system waits for space instead of failing.
	if _, free, err := s.FS.Space(s.Dir); err == nil && free < uint64(size-pos) {
		return "", nil
	}
	in, err := s.FS.Open(s.Path(LogSuffix))
	if err != nil {
		return "", fmt.Errorf("quarantine the end of a segment: %w", err)
	}
	defer in.Close()
	path = s.quarantinePath(pos)
	if _, err = s.copyOut(path, Overlook(in), corruption{from: pos, to: size}); vfs.Full(err) {
		return "", nil
	}
	if err == nil {
		err = s.FS.SyncDir(s.Dir)
	}
	if err != nil && !vfs.Full(err) {
		return "", fmt.Errorf("quarantine the end of a segment: %w", err)
	}
	return path, nil
}
