package storage

import (
	"fmt"
	"path/filepath"
	"sync"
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
	// CompactTo is the offset up to which the uploads wait for that compaction, or 0. The log rolls
	// the segment that has it, and disregards min.cleanable.dirty.ratio until then.
	CompactTo int64
}

// RemoteState is what a log knows of tiered storage, and its remoteFile. The append lock orders the
// changes of that file.
//
// The limits hold for the settings from which they follow, and for the records that the log had
// then. So a change of the settings resets them, and a truncation lowers CopiedTo.
type RemoteState struct {
	marked     atomic.Bool // the remoteFile is there
	mu         sync.Mutex  // orders the changes of the limits and of the settings
	copiedTo   atomic.Int64
	mayCompact atomic.Bool
	compactTo  atomic.Int64
	// start is the log start offset for clients, and the leader epoch that has set it; nil if none
	// is known.
	start atomic.Pointer[EpochStart]

	dir    *partitionDir
	config *atomic.Pointer[LogConfig]
	extent extent
}

// IsTiered reports whether package tiered owns the log start offset.
func (r *RemoteState) IsTiered() bool {
	c := r.config.Load()
	return c.Remote || c.HasStore && r.marked.Load()
}

// MayHaveCopies reports whether remote storage may have segments of the log, even if this broker
// has no store. Tombstones stay for as long.
func (r *RemoteState) MayHaveCopies() bool { return r.config.Load().Remote || r.marked.Load() }

// SetLimits sets the limits that follow from the settings c, unless the log has others by now.
func (r *RemoteState) SetLimits(c *LogConfig, limits RemoteLimits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.config.Load() == c {
		r.copiedTo.Store(min(limits.CopiedTo, r.extent.endOffset()))
		r.mayCompact.Store(limits.MayCompact)
		r.compactTo.Store(limits.CompactTo)
	}
}

// setConfig resets the limits, and then replaces the log's settings.
func (r *RemoteState) setConfig(c *LogConfig) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copiedTo.Store(0)
	r.mayCompact.Store(false)
	r.compactTo.Store(0)
	r.config.Store(c)
}

// truncated lowers CopiedTo to the log end offset, after a truncation has lowered that.
func (r *RemoteState) truncated() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copiedTo.Store(min(r.CopiedTo(), r.extent.endOffset()))
}

// CopiedTo returns that field of the [RemoteLimits].
func (r *RemoteState) CopiedTo() int64 { return r.copiedTo.Load() }

// isCopied reports whether remote storage stands in for the segments below an offset.
func (r *RemoteState) isCopied(offset int64) bool {
	return r.config.Load().Remote && offset <= r.CopiedTo()
}

// NotCopied returns the bytes of full segments that remote storage does not have yet.
func (r *RemoteState) NotCopied() (n int64) {
	segments := r.extent.list()
	for i, s := range segments[:len(segments)-1] {
		if segments[i+1].Base > r.CopiedTo() {
			n += s.Size()
		}
	}
	return n
}

// Mark makes the log a tiered one until [Log.ReleaseRemote], whatever its settings. If the disk is
// full, a later call has to do it.
func (r *RemoteState) Mark() error {
	if r.marked.Load() {
		return nil
	}
	if err := r.dir.lock(); err != nil {
		return err
	}
	defer r.dir.unlock()
	if err := r.markLocked(); !segment.Exhausted(err) {
		return err
	}
	return nil
}

// markLocked creates the remoteFile, if it is not there. The append lock is held.
func (r *RemoteState) markLocked() error {
	if r.marked.Load() {
		return nil
	}
	if err := vfs.WriteFileAtomic(r.dir.fs, filepath.Join(r.dir.path, remoteFile), nil); err != nil {
		return r.dir.health.judge(fmt.Errorf("record that %s is in remote storage: %w", r.dir.tp, err))
	}
	r.marked.Store(true)
	return nil
}

// unmarkLocked removes the remoteFile, and forgets the start for clients. The append lock is held.
func (r *RemoteState) unmarkLocked() error {
	if err := r.dir.remove(filepath.Join(r.dir.path, remoteFile)); err != nil {
		return r.dir.health.judge(fmt.Errorf("record that %s has left remote storage: %w", r.dir.tp, err))
	}
	r.marked.Store(false)
	r.start.Store(nil)
	return nil
}
