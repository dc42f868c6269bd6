// Package leaderepoch knows in which leader epochs a log was written. Replicas compare their logs
// by it (KIP-101): two logs with the same epoch at an offset are equal up to that offset.
//
// The package is pure. Package storage keeps a log's current [Cache], and saves it in
// leader-epoch-checkpoint. Source: Kafka's LeaderEpochFileCache.
package leaderepoch

import (
	"math"
	"slices"
	"sort"
)

// Unknown and UnknownOffset are the result of a lookup of an epoch that the cache does not cover.
const (
	Unknown       int32 = -1
	UnknownOffset int64 = -1
)

// A Start says at which offset a leader epoch began.
type Start struct {
	Epoch  int32
	Offset int64
}

// A Cache has the starts of a log's leader epochs, with rising epochs and offsets. It is immutable,
// so readers need no lock: a method that changes it returns a new one, and reports whether that
// differs. The zero value is empty.
type Cache []Start

// Latest returns the last epoch, or Unknown.
func (c Cache) Latest() int32 {
	if len(c) == 0 {
		return Unknown
	}
	return c[len(c)-1].Epoch
}

// At returns the epoch in which the batch at offset was written, or Unknown if the offset precedes
// all entries.
func (c Cache) At(offset int64) int32 { return c[:c.countUpTo(offset)].Latest() }

// countUpTo returns how many epochs began at or before offset.
func (c Cache) countUpTo(offset int64) int {
	return sort.Search(len(c), func(i int) bool { return c[i].Offset > offset })
}

// indexAbove returns the index of the first epoch above the given one, or len(c).
func (c Cache) indexAbove(epoch int32) int {
	return sort.Search(len(c), func(i int) bool { return c[i].Epoch > epoch })
}

// Between returns the epochs of the batches at offsets [from, to), the first as of from. The caller
// owns the slice.
func (c Cache) Between(from, to int64) (found []Start) {
	for _, e := range c {
		switch {
		case e.Offset >= to:
			return found
		case e.Offset <= from:
			found = []Start{{e.Epoch, from}}
		default:
			found = append(found, e)
		}
	}
	return found
}

// End answers OffsetForLeaderEpoch. It returns the largest epoch up to requested, and the offset at
// which that ends; the latest epoch ends at the log end offset leo. If requested is newer than all
// epochs, the result is (Unknown, UnknownOffset). If it is older than all, the result is requested
// itself and the start of the oldest.
func (c Cache) End(requested int32, leo int64) (epoch int32, end int64) {
	if requested == Unknown || len(c) == 0 || c.Latest() < requested {
		return Unknown, UnknownOffset
	}
	switch i := c.indexAbove(requested); i {
	case len(c):
		return requested, leo
	case 0:
		return requested, c[0].Offset
	default:
		return c[i-1].Epoch, c[i].Offset
	}
}

// FirstAbove returns the offset at which the first epoch above the given one begins, or
// math.MaxInt64 if there is none.
func (c Cache) FirstAbove(epoch int32) int64 {
	if i := c.indexAbove(epoch); i < len(c) {
		return c[i].Offset
	}
	return math.MaxInt64
}

// Skips reports whether the log has older epochs than the given one, but not that one.
func (c Cache) Skips(epoch int32) bool {
	i := c.indexAbove(epoch)
	return i > 0 && c[i-1].Epoch < epoch
}

// Assign adds the start of an epoch. It drops the entries that contradict it: those of the same or
// a later epoch, and those that start at or after it. The first start of an epoch stands.
func (c Cache) Assign(epoch int32, start int64) (next Cache, changed bool) {
	keep := len(c)
	if epoch < 0 || start < 0 || keep > 0 && c[keep-1].Epoch == epoch && c[keep-1].Offset <= start {
		return c, false
	}
	for keep > 0 && (c[keep-1].Epoch >= epoch || c[keep-1].Offset >= start) {
		keep--
	}
	return append(c[:keep:keep], Start{epoch, start}), true
}

// Insert adds a start that lies among missing batches, which end at offset gapEnd. It replaces a
// later start of the same epoch. It does nothing unless the epoch fits between those around it.
func (c Cache) Insert(e Start, gapEnd int64) (next Cache, changed bool) {
	n := c.countUpTo(e.Offset)
	if n == len(c) || e.Epoch <= c[:n].Latest() || e.Epoch > c[n].Epoch || c[n].Offset > gapEnd {
		return c, false
	}
	before, _ := c[:n].Assign(e.Epoch, e.Offset)
	return slices.Concat(before, c[c.indexAbove(e.Epoch):]), true
}

// TruncateEnd drops the epochs that began at or after offset end.
func (c Cache) TruncateEnd(end int64) (next Cache, changed bool) {
	n := sort.Search(len(c), func(i int) bool { return c[i].Offset >= end })
	return c[:n:n], n < len(c)
}

// TruncateStart drops the epochs that ended before offset start. The epoch that contains start
// begins there from now on.
func (c Cache) TruncateStart(start int64) (next Cache, changed bool) {
	n := c.countUpTo(start) - 1
	if n < 0 || n == 0 && c[0].Offset == start {
		return c, false
	}
	next = slices.Clone(c[n:])
	next[0].Offset = start
	return next, true
}

// Recent is how many of a log's last epochs compaction leaves alone. A rolling restart begins two
// or three, so only a replica that has missed several of those has to copy the log again.
const Recent = 16

// OldEnd returns the offset below which compaction may remove epochs: the start of an epoch, which
// is below limit. It is 0 if no epoch is old.
func (c Cache) OldEnd(limit int64) int64 {
	for i := len(c) - Recent; i > 0; i-- {
		if c[i].Offset < limit {
			return c[i].Offset
		}
	}
	return 0
}

// Forget drops the epochs that end at or before offset end, except the first, the last and those in
// keep. Their offsets then count among those of the epoch before, as on a replica that has copied a
// compacted log.
func (c Cache) Forget(end int64, keep map[int32]bool) (next Cache, changed bool) {
	for i, e := range c {
		if i == 0 || i == len(c)-1 || c[i+1].Offset > end || keep[e.Epoch] {
			next = append(next, e)
		}
	}
	return next, len(next) < len(c)
}
