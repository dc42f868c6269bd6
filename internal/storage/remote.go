package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A tiered log decides nothing about its start: it applies no retention.ms or retention.bytes.
// Package tiered gives it limits. Until then it keeps all segments, and compacts none.

// remoteFile is an empty file in the directory of a tiered log. It outlasts remote.storage.enable,
// and is durable before the first segment leaves the disk. Apache Kafka ignores it.
const remoteFile = "ottla-remote"

// RemoteLimits say what a tiered log may do with its own segments.
type RemoteLimits struct {
	// CopiedTo is the offset below which remote storage stands in for the segments. Local retention
	// may delete them.
	CopiedTo int64
	// MayCompact allows compaction, which keeps all tombstones and transaction markers.
	MayCompact bool
}

// remoteState is what a log knows of tiered storage.
type remoteState struct {
	marked     atomic.Bool // the remoteFile is there
	copiedTo   atomic.Int64
	mayCompact atomic.Bool
	// start is the log start offset for clients, and the leader epoch that has set it; nil if none
	// is known.
	start atomic.Pointer[EpochStart]
}

// IsTiered reports whether package tiered owns the log start offset.
func (l *Log) IsTiered() bool {
	c := l.Config()
	return c.Remote || c.HasStore && l.remote.marked.Load()
}

// MayHaveCopies reports whether remote storage may have segments of the log, even if this broker
// has no store. Tombstones stay for as long.
func (l *Log) MayHaveCopies() bool { return l.Config().Remote || l.remote.marked.Load() }

// SetRemoteLimits sets the limits that follow from the settings c, unless the log has others by
// now. A change of the settings resets the limits, and a truncation lowers CopiedTo.
func (l *Log) SetRemoteLimits(c *LogConfig, limits RemoteLimits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Config() == c {
		l.remote.copiedTo.Store(min(limits.CopiedTo, l.End().Offset))
		l.remote.mayCompact.Store(limits.MayCompact)
	}
}

// limitCopied lowers CopiedTo to the log end offset, after a truncation has lowered that.
func (l *Log) limitCopied() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remote.copiedTo.Store(min(l.CopiedTo(), l.End().Offset))
}

// CopiedTo returns that field of the log's [RemoteLimits].
func (l *Log) CopiedTo() int64 { return l.remote.copiedTo.Load() }

// isCopied reports whether remote storage stands in for the segments below an offset.
func (l *Log) isCopied(offset int64) bool { return l.Config().Remote && offset <= l.CopiedTo() }

// NotCopied returns the bytes of full segments that remote storage does not have yet.
func (l *Log) NotCopied() (n int64) {
	segments := *l.segments.Load()
	for i, s := range segments[:len(segments)-1] {
		if segments[i+1].Base > l.CopiedTo() {
			n += s.Size()
		}
	}
	return n
}

// SetRemoteStart sets the [Log.ReadableStart] of a tiered log, upward or downward, and deletes
// nothing. It hides no record of a later leader epoch than the given one. It takes no lock.
func (l *Log) SetRemoteStart(offset int64, epoch int32) {
	if l.IsTiered() {
		l.remote.start.Store(&EpochStart{Epoch: epoch, Offset: offset})
		l.integrity.dropClaimedStart() // the checkpoint was a cache of it
	}
}

// A SegmentInfo describes a segment for retention.
type SegmentInfo struct {
	Next      int64 // the first offset after it
	Size      int64 // bytes
	Timestamp int64 // from which retention counts, ms; -1 if all its records are lost
}

// ListSegments returns the base offset of the first segment, and all segments except an empty
// active one. Errors are those of the disk, or ErrClosed.
func (l *Log) ListSegments() (base int64, infos []SegmentInfo, err error) {
	for _, s := range *l.segments.Load() {
		if s.Active() == nil { // the first call reads the disk, for which no append should wait
			_, _ = s.LargestTimestamp() // an error comes again below
		}
	}
	if err := l.lock(); err != nil {
		return 0, nil, err
	}
	defer l.unlock()
	segments := *l.segments.Load()
	for i, s := range segments {
		info := SegmentInfo{Next: l.nextOffset(segments, i), Size: s.Size(), Timestamp: -1}
		if info.Next == s.Base {
			break
		}
		if info.Size > 0 || !l.Integrity().Lacks(s.Base, info.Next) {
			if info.Timestamp, err = l.retentionTime(s); err != nil {
				return 0, nil, err
			}
		}
		infos = append(infos, info)
	}
	return segments[0].Base, infos, nil
}

// prepareGap is called before the first segments go, and when the log has begun anew. A start looks
// in remote storage for all between the saved log start and the first segment. The append slot is
// held.
func (l *Log) prepareGap() error {
	if !l.MayHaveCopies() {
		return nil
	}
	if err := l.markRemote(); err != nil {
		return err
	}
	return l.SaveStart()
}

// ensureRemoteState is called before the segments below segment i are deleted. If their records
// stay in remote storage, a start cannot derive their leader epochs and producers again. Their
// flush has saved both, so this writes only files that a start has found missing or corrupt, or
// that compaction has removed. After an error the segments have to stay. Both locks are held.
func (l *Log) ensureRemoteState(i int) error {
	base := (*l.segments.Load())[i].Base
	if base <= l.StartOffset() {
		return nil
	}
	if e, ok := l.epochs.firstUnsaved(0); ok && e.Offset < base {
		if err := l.syncEpochs(); err != nil {
			return l.health.judge(err)
		}
	}
	err := l.producers.ensureSnapshot(i)
	if segment.Exhausted(err) && l.producers.snapshotAt > base { // a start goes by that later snapshot
		return nil
	}
	return err
}

// MarkRemote makes the log a tiered one until [Log.ReleaseRemote], whatever its settings. If the
// disk is full, a later call has to do it.
func (l *Log) MarkRemote() error {
	if l.remote.marked.Load() {
		return nil
	}
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if err := l.markRemote(); !segment.Exhausted(err) {
		return err
	}
	return nil
}

// markRemote makes the remoteFile, if it is not there. The append slot is held.
func (l *Log) markRemote() error {
	if l.remote.marked.Load() {
		return nil
	}
	if err := vfs.WriteFileAtomic(l.fs, filepath.Join(l.path, remoteFile), nil); err != nil {
		return l.health.judge(fmt.Errorf("record that %s is in remote storage: %w", l.tp, err))
	}
	l.remote.marked.Store(true)
	return nil
}

// ReleaseRemote makes a tiered log an ordinary one, unless its settings are no longer c.
func (l *Log) ReleaseRemote(c *LogConfig) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if l.Config() != c || !l.remote.marked.Load() {
		return nil
	}
	if err := l.fs.Remove(filepath.Join(l.path, remoteFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return l.health.judge(fmt.Errorf("record that %s has left remote storage: %w", l.tp, err))
	}
	l.remote.marked.Store(false)
	l.remote.start.Store(nil)
	l.beginAtFirstSegment()
	return nil
}

// BeginLocally has a log that is not tiered begin with its first segment. Call it once the log has
// its current settings: those by which it was opened may be old.
func (l *Log) BeginLocally() error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if !l.IsTiered() {
		l.beginAtFirstSegment()
	}
	return nil
}
