package replica

import (
	"hash/maphash"
	"maps"
	"sync/atomic"
)

// indexParts is the number of maps in an index. A change copies one of them, and a broker may
// have 100,000 topics.
const indexParts = 1024

// An index finds the replicas of a topic without a lock. There is one writer. The zero value is
// empty.
type index[K comparable] struct {
	parts [indexParts]atomic.Pointer[map[K][]*Partition]
}

var hashSeed = maphash.MakeSeed()

func (x *index[K]) part(k K) *atomic.Pointer[map[K][]*Partition] {
	return &x.parts[maphash.Comparable(hashSeed, k)%indexParts]
}

// get returns a topic's replicas by partition number. The caller must not change the slice.
func (x *index[K]) get(k K) []*Partition {
	if m := x.part(k).Load(); m != nil {
		return (*m)[k]
	}
	return nil
}

// set replaces a topic's replicas. nil removes the topic.
func (x *index[K]) set(k K, partitions []*Partition) {
	part := x.part(k)
	next := map[K][]*Partition{}
	if m := part.Load(); m != nil {
		next = maps.Clone(*m)
	}
	if partitions == nil {
		delete(next, k)
	} else {
		next[k] = partitions
	}
	part.Store(&next)
}

func (x *index[K]) all(yield func([]*Partition) bool) {
	for i := range x.parts {
		m := x.parts[i].Load()
		if m == nil {
			continue
		}
		for _, partitions := range *m {
			if !yield(partitions) {
				return
			}
		}
	}
}
