package quorum

import (
	"errors"
	"fmt"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// errLostEntries says that raft's log lacks entries that this voter had confirmed.
var errLostEntries = errors.New("the disk lost what it had confirmed")

// A holeError says that entry want is missing. The next one that is there, got, was written in one
// group with those from entry group on.
type holeError struct{ want, got, group uint64 }

func (e *holeError) Error() string {
	return fmt.Sprintf("%v: raft's log has entry %d where %d was to follow", errLostEntries, e.got, e.want)
}

func (e *holeError) Unwrap() error { return errLostEntries }

// isTornWrite reports whether a power failure explains the hole.
//
// Entries are written in groups, with one fsync for each. A power failure can tear a hole into the
// last group, and leave later entries of it intact. Nothing of that group was confirmed. A hole
// before the last group means that the disk has lost confirmed entries. To tell the two apart, each
// entry names the first one of its group.
func (e *holeError) isTornWrite() bool { return e.group <= e.want }

// checkEntriesKept returns an error if raft's log, in dir, lacks an entry after the mark that was
// synced. quorum is nil if there is no quorum-state.
//
// It must run before the log is opened. The saved commit index lags, and recovery takes corruption
// after it for a torn write, and truncates the proof.
func (g *voteGuard) checkEntriesKept(dir string, s *raftState, quorum *quorumState) error {
	isOlderCopy, hasOtherWriter := g.leastTerm > 0, quorum != nil && s.precedes(quorum.LeaderEpoch)
	if !s.bootstrapped() || isOlderCopy || hasOtherWriter { // the voter continues from the metadata log
		return nil
	}
	err := findHole(g.o.FS, dir, s.mark.index)
	if errors.Is(err, errLostEntries) {
		return g.forgot("%w", err)
	}
	return err
}

// findHole returns a *holeError if an entry after index mark is missing, and no torn write explains
// that. It reads the files as they are, before recovery. Other errors are the disk's.
func findHole(fsys vfs.FS, dir string, mark uint64) error {
	paths, err := logFiles(fsys, dir)
	if err != nil {
		return err
	}
	next := mark + 1
	for _, path := range paths {
		b, err := vfs.ReadFile(fsys, path)
		if err != nil {
			return err
		}
		for len(b) >= record.HeaderSize {
			h, ok := intactEntry(b)
			if !ok {
				b = b[1:]
				continue
			}
			switch hole := (&holeError{want: next, got: uint64(h.BaseOffset), group: uint64(h.BaseTimestamp)}); {
			case !hole.isTornWrite():
				return fmt.Errorf("%s: %w", path, hole)
			case hole.got == next:
				next++
			}
			b = b[h.Size():]
		}
	}
	return nil
}

// intactEntry returns the header of the batch that b begins with, if that is an intact raft entry.
// The batch within an entry is none.
func intactEntry(b []byte) (h record.Header, ok bool) {
	const magicAt = 16
	if int8(b[magicAt]) != record.Magic { // spares most bytes of a corrupt range the cost of an error
		return h, false
	}
	h, err := record.ParseHeader(b)
	if err != nil || h.Size() > len(b) {
		return h, false
	}
	_, err = decodeEntry(h, b[:h.Size()])
	return h, err == nil
}
