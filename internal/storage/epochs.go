package storage

import (
	"math"
	"sort"
	"sync/atomic"
)

// UnknownEpoch and UnknownOffset are the answer of [Log.EpochEndOffset] when nothing is known of
// the epoch.
const (
	UnknownEpoch  int32 = -1
	UnknownOffset int64 = -1
)

// An EpochStart says at which offset a leader epoch began.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// An EpochCache knows in which leader epochs a log was written: its entries have rising epochs and
// start offsets. Readers take no lock; the log serialises changes, which replace the slice. Source:
// Kafka's LeaderEpochFileCache.
type EpochCache struct {
	entries atomic.Pointer[[]EpochStart]
}

// NewEpochCache returns the cache of a log with these epochs.
func NewEpochCache(entries ...EpochStart) *EpochCache {
	c := &EpochCache{}
	c.entries.Store(&entries)
	return c
}

// ReadEpochs returns the cache that [Indexes].Epochs has.
func ReadEpochs(b []byte) (*EpochCache, error) {
	entries, err := readEpochs(b)
	if err != nil {
		return nil, err
	}
	return NewEpochCache(entries...), nil
}

func (c *EpochCache) list() []EpochStart { return *c.entries.Load() }

// Latest returns the last epoch, or UnknownEpoch.
func (c *EpochCache) Latest() int32 {
	if l := c.list(); len(l) > 0 {
		return l[len(l)-1].Epoch
	}
	return UnknownEpoch
}

// Assign adds the start of an epoch and reports whether that changed anything. Entries that
// contradict it, being of the same or a later epoch or starting at or behind it, go.
func (c *EpochCache) Assign(epoch int32, start int64) bool {
	if epoch < 0 || start < 0 {
		return false
	}
	old := c.list()
	keep := len(old)
	if keep > 0 && old[keep-1].Epoch == epoch && old[keep-1].Offset <= start {
		return false // the first start of an epoch stands
	}
	for keep > 0 && (old[keep-1].Epoch >= epoch || old[keep-1].Offset >= start) {
		keep--
	}
	next := append(old[:keep:keep], EpochStart{epoch, start})
	c.entries.Store(&next)
	return true
}

// TruncateEnd forgets the epochs that began at end or behind it.
func (c *EpochCache) TruncateEnd(end int64) bool {
	old := c.list()
	n := sort.Search(len(old), func(i int) bool { return old[i].Offset >= end })
	if n == len(old) {
		return false
	}
	next := old[:n:n]
	c.entries.Store(&next)
	return true
}

// TruncateStart forgets the epochs that ended before start; the one that start lies in begins there
// from now on.
func (c *EpochCache) TruncateStart(start int64) bool {
	old := c.list()
	n := sort.Search(len(old), func(i int) bool { return old[i].Offset > start }) - 1
	if n < 0 || old[n].Offset == start && n == 0 {
		return false
	}
	next := append([]EpochStart(nil), old[n:]...)
	next[0].Offset = start
	c.entries.Store(&next)
	return true
}

// between returns the epochs of the batches at offsets [from, to), the first as of from.
func (c *EpochCache) between(from, to int64) (found []EpochStart) {
	for _, e := range c.list() {
		switch {
		case e.Offset >= to:
			return found
		case e.Offset <= from:
			found = []EpochStart{{e.Epoch, from}}
		default:
			found = append(found, e)
		}
	}
	return found
}

// End returns the largest epoch up to requested and where it ends, given the log's end offset leo;
// see [Log.EpochEndOffset].
func (c *EpochCache) End(requested int32, leo int64) (epoch int32, end int64) {
	l := c.list()
	if len(l) == 0 || requested == UnknownEpoch || l[len(l)-1].Epoch < requested {
		return UnknownEpoch, UnknownOffset
	}
	if l[len(l)-1].Epoch == requested {
		return requested, leo
	}
	i := sort.Search(len(l), func(i int) bool { return l[i].Epoch > requested })
	if i == 0 {
		return requested, l[0].Offset
	}
	return l[i-1].Epoch, l[i].Offset
}

// FirstAbove returns the offset at which the first epoch above another begins, math.MaxInt64 if
// there is none.
func (c *EpochCache) FirstAbove(epoch int32) int64 {
	l := c.list()
	if i := sort.Search(len(l), func(i int) bool { return l[i].Epoch > epoch }); i < len(l) {
		return l[i].Offset
	}
	return math.MaxInt64
}

// Skips reports whether the log has older epochs than one, and not that one.
func (c *EpochCache) Skips(epoch int32) bool {
	l := c.list()
	i := sort.Search(len(l), func(i int) bool { return l[i].Epoch > epoch })
	return i > 0 && l[i-1].Epoch < epoch
}

// at returns the epoch that the batch at offset was written in, UnknownEpoch if it is before all
// entries.
func (c *EpochCache) at(offset int64) int32 {
	l := c.list()
	i := sort.Search(len(l), func(i int) bool { return l[i].Offset > offset }) - 1
	if i < 0 {
		return UnknownEpoch
	}
	return l[i].Epoch
}
