package metadata

import "slices"

const (
	// tableChunk is how many partitions a change to one of them copies.
	tableChunk = 128
	// maxPartitionID bounds what a corrupt record can make a partitionTable allocate.
	maxPartitionID = 1<<24 - 1
)

// A partitionTable holds the partitions of a topic by id. Ids count up from 0, so they index an
// array. That is cut into chunks, and a table shares the unchanged ones with the table before it.
// It is immutable. The zero value is empty.
type partitionTable struct {
	chunks [][]*Partition // the partition with id is chunks[id/tableChunk][id%tableChunk], or nil
	count  int
}

// get returns a partition, or nil.
func (t partitionTable) get(id int32) *Partition {
	chunk, at := int(id)/tableChunk, int(id)%tableChunk
	if id < 0 || chunk >= len(t.chunks) || at >= len(t.chunks[chunk]) {
		return nil
	}
	return t.chunks[chunk][at]
}

// from yields the partitions with ids from first on, in order.
func (t partitionTable) from(first int32, yield func(int32, *Partition) bool) {
	for chunk := int(max(first, 0)) / tableChunk; chunk < len(t.chunks); chunk++ {
		for at, p := range t.chunks[chunk] {
			if id := int32(chunk*tableChunk + at); p != nil && id >= first && !yield(id, p) {
				return
			}
		}
	}
}

// with returns the table with new or changed partitions. Their ids are 0 to maxPartitionID.
func (t partitionTable) with(changed map[int32]*Partition) partitionTable {
	t.chunks = slices.Clone(t.chunks)
	copied := map[int]bool{}
	for id, p := range changed {
		chunk, at := int(id)/tableChunk, int(id)%tableChunk
		t.chunks = reaching(t.chunks, chunk)
		if !copied[chunk] {
			t.chunks[chunk], copied[chunk] = slices.Clone(t.chunks[chunk]), true
		}
		t.chunks[chunk] = reaching(t.chunks[chunk], at)
		if t.chunks[chunk][at] == nil {
			t.count++
		}
		t.chunks[chunk][at] = p
	}
	return t
}

// reaching appends zero values to s until it has index i.
func reaching[T any](s []T, i int) []T { return append(s, make([]T, max(0, i+1-len(s)))...) }
