package storage

import (
	"log/slog"
	"sync/atomic"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// No part of a log points back at it. This file has what the log gives its parts instead.

// A partitionDir is the directory in which a part keeps its files.
type partitionDir struct {
	fs     vfs.FS
	path   string
	tp     topicpartition.ByName
	logger *slog.Logger
	health *health // of the log directory
}

// An extent reads which records a log has. It takes no lock, and changes nothing.
type extent struct {
	segments *atomic.Pointer[[]*segment.Segment]
	start    *atomic.Int64
	end      *atomic.Pointer[logEnd]
}

func (e extent) list() []*segment.Segment { return *e.segments.Load() }
func (e extent) firstSegment() int64      { return e.list()[0].Base }
func (e extent) startOffset() int64       { return e.start.Load() }
func (e extent) endOffset() int64         { return e.end.Load().Offset }

// deletedTo returns the offset below which no crash can bring records back. A crash may lower the
// log start offset again, as far as the first segment.
func (e extent) deletedTo() int64 { return min(e.startOffset(), e.firstSegment()) }
