// Package segment keeps one segment of a log: a .log file of record batches, and the indexes beside
// it, in Apache Kafka's formats. It knows no log, no directory and no policy; package storage makes
// logs of segments.
//
// A segment is written, then sealed. An [Active] takes appends and keeps its indexes in memory.
// [Active.Seal] completes and syncs every file, and returns the segment as one that never changes
// again. Both are read as a [Segment], through a [Pin] that keeps the files open. A node opens its
// segments through one [Cache], which bounds how many are open.
//
// Read the files in this order: files.go (names), segment.go (reading), active.go (writing and
// sealing), index.go, aborted.go, recover.go with rewrite.go (what a crash left), check.go
// (corruption), headers.go with anchors.go and leader_epochs.go (what no CRC covers), cache.go
// (open files), scan.go (the bytes themselves).
package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// The suffixes of a segment's files, behind the 20 digits of its base offset.
const (
	LogSuffix       = ".log"
	IndexSuffix     = ".index"
	TimeIndexSuffix = ".timeindex"
	TxnIndexSuffix  = ".txnindex"
	// TxnChecksumSuffix is that of the transaction index's checksums. It is ours; Apache ignores
	// it.
	TxnChecksumSuffix = ".txncrc"
	// AnchorSuffix is that of the base offsets of batches beside gaps. It is ours; Apache ignores
	// it.
	AnchorSuffix = ".anchors"
	// SnapshotSuffix is that of the producers as of the base offset. The file goes with the
	// segment; package storage writes and reads it.
	SnapshotSuffix = ".snapshot"
	// TornSuffix marks corrupt batches that recovery took out of the middle of a .log file: see
	// [integrity.RangeName]. It is ours; Apache ignores such files.
	TornSuffix = ".torn"
)

// Suffixes has those of the files that a segment may have.
var Suffixes = []string{LogSuffix, IndexSuffix, TimeIndexSuffix, TxnIndexSuffix, TxnChecksumSuffix, AnchorSuffix, SnapshotSuffix}

// Files names the files of a segment: <Dir>/<20 digits of Base><suffix><Mark>.
type Files struct {
	FS   vfs.FS
	Dir  string
	Base int64  // offset that the entries of the indexes count from
	Mark string // empty for a segment in use; Kafka's are .deleted, .cleaned and .swap
	// Epochs verifies the leader epochs of the batches; nil if the segment belongs to none.
	Epochs EpochSource
	// Disk schedules reads that miss the page cache, and write-outs; nil leaves both to the kernel.
	Disk *iosched.Scheduler
}

// Path returns the path of the file with the given suffix.
func (f Files) Path(suffix string) string {
	const zeros = "00000000000000000000"
	base := strconv.FormatInt(f.Base, 10)
	return filepath.Join(f.Dir, zeros[len(base):]+base+suffix+f.Mark)
}

// Rename replaces the mark of all files there are, and returns their new paths. The new names are
// not synced.
func (f Files) Rename(mark string) (renamed []string, err error) {
	to := f
	to.Mark = mark
	for _, suffix := range Suffixes {
		err := f.FS.Rename(f.Path(suffix), to.Path(suffix))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return renamed, fmt.Errorf("rename segment: %w", err)
		}
		renamed = append(renamed, to.Path(suffix))
	}
	return renamed, nil
}

// Remove removes all files there are, the .log file first: indexes without one mean nothing.
func (f Files) Remove() error {
	for _, suffix := range Suffixes {
		if err := f.FS.Remove(f.Path(suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove segment: %w", err)
		}
	}
	return nil
}

// writeTail makes the segment's file with the given suffix end with b at byte pos, durably if sync
// is set. It truncates what follows: a broker before may have preallocated it.
func (f Files) writeTail(suffix string, pos int64, b []byte, sync bool) error {
	file, err := f.FS.OpenReadWrite(f.Path(suffix))
	if err != nil {
		return fmt.Errorf("open %s file: %w", suffix, err)
	}
	if _, err = file.WriteAt(b, pos); err == nil {
		err = file.Truncate(pos + int64(len(b)))
	}
	if err == nil && sync {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s file: %w", suffix, err)
	}
	return nil
}

// ParseName splits the name of a segment's file into its base offset and what follows the 20
// digits.
func ParseName(name string) (base int64, suffix string, ok bool) {
	if len(name) < 21 || name[20] != '.' {
		return 0, "", false
	}
	base, err := strconv.ParseInt(name[:20], 10, 64)
	if err != nil || base < 0 {
		return 0, "", false
	}
	return base, name[20:], true
}

// A CorruptError reports bytes that no correct broker can have written. Clients see it as
// CORRUPT_MESSAGE (error code 2).
type CorruptError struct {
	Path   string
	Pos    int64 // bytes from the start of Path
	Reason string
	// Next is the first offset behind the damage that can be read; 0 if that is not known.
	Next int64
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s is corrupt at byte %d: %s (ottla log verify shows the extent)", e.Path, e.Pos, e.Reason)
}

// Damage is a stretch of offsets that are unreadable although they had been written; what lies
// behind it is readable.
type Damage struct {
	From, To int64  // offsets [From, To)
	Kept     string // file that holds the unreadable bytes if they were cut out; else empty
	Reason   string
	// LeaderEpoch is set for a segment's last batch if the next segment begins with a lower epoch.
	// The first batch there may be the corrupt one instead.
	LeaderEpoch int32
}

// A Position is an offset and where in a log's files its batch starts, or would start.
type Position struct {
	Offset      int64
	SegmentBase int64 // base offset of the segment; meaningless while Pos is -1
	Pos         int32 // byte in the segment's .log file; -1 unknown
}
