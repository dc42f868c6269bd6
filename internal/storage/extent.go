package storage

import (
	"sync/atomic"

	"ottla/internal/base/seqlock"
	"ottla/internal/storage/segment"
)

// An extent shows a part which records its log has. It takes no lock, and changes nothing.
type extent struct {
	segments *atomic.Pointer[[]*segment.Segment]
	start    *atomic.Int64
	end      *seqlock.Value[logEnd]
}

func (e extent) list() []*segment.Segment { return *e.segments.Load() }
func (e extent) firstSegment() int64      { return e.list()[0].Base }
func (e extent) startOffset() int64       { return e.start.Load() }
func (e extent) endOffset() int64         { return e.end.Load().Offset }

// deletedTo returns the offset below which no crash can bring records back. A crash may lower the
// log start offset again, as far as the first segment.
func (e extent) deletedTo() int64 { return min(e.startOffset(), e.firstSegment()) }
