package quorum

import (
	"fmt"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// checkEntriesKept returns an error that wraps errLostEntries if raft's log, in dir, lacks an entry
// after index mark that was synced. The proof is an intact entry of a later group: see
// [openRaftLog]. Other errors are the disk's.
//
// It must run before the log is opened. The saved commit index lags, and recovery takes corruption
// after it for a torn write, and truncates the proof.
func checkEntriesKept(fsys vfs.FS, dir string, mark uint64) error {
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
			switch index, group := uint64(h.BaseOffset), uint64(h.BaseTimestamp); {
			case group > next:
				return fmt.Errorf("%s: %w", path, &holeError{want: next, got: index, group: group})
			case index == next:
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
