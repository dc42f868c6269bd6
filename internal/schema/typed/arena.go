package typed

// valueBytes is the size of a Value on a 64-bit machine.
const valueBytes = 64

// An Arena holds the parts of values until Reset. Once it has grown to fit the
// work between two resets, it allocates nothing. The zero Arena is ready for
// use, by one goroutine.
type Arena struct {
	values slab[Value]
	bytes  slab[byte]
	// Omitted is set by a decoder that leaves out a field which the schema does not declare. The
	// caller that wants to know clears it first.
	Omitted bool
}

// Values returns n null values.
func (a *Arena) Values(n int) []Value { return a.values.take(n) }

// Bytes returns n zero bytes.
func (a *Arena) Bytes(n int) []byte { return a.bytes.take(n) }

// Copy returns a copy of b.
func (a *Arena) Copy(b []byte) []byte { return append(a.Bytes(len(b))[:0], b...) }

// Size returns the bytes that were handed out since the last Reset.
func (a *Arena) Size() int { return a.values.taken*valueBytes + a.bytes.taken }

// Reset invalidates all that the arena has handed out, and keeps the memory.
func (a *Arena) Reset() {
	a.values.reset()
	a.bytes.reset()
}

// A slab hands out pieces of a chunk. A full chunk is left to the garbage
// collector, which frees it when its pieces are no longer used.
type slab[T any] struct {
	chunk []T // chunk[used:] is zero
	used  int
	taken int // since reset, from all chunks
}

func (s *slab[T]) take(n int) []T {
	if n > len(s.chunk)-s.used {
		s.chunk, s.used = make([]T, max(n, len(s.chunk)*3/2, 128)), 0
	}
	s.used += n
	s.taken += n
	return s.chunk[s.used-n : s.used : s.used]
}

func (s *slab[T]) reset() {
	clear(s.chunk[:s.used])
	s.used, s.taken = 0, 0
}
