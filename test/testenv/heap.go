package testenv

import "runtime"

// LiveHeap returns the bytes of the reachable heap. The test must not be parallel.
func LiveHeap() int64 {
	for range 2 { // a sync.Pool takes two collections to empty
		runtime.GC()
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return int64(memory.HeapAlloc)
}

// RetainedBy returns by how many bytes f grows the live heap. The test must not be parallel.
func RetainedBy(f func()) int64 {
	before := LiveHeap()
	f()
	return LiveHeap() - before
}
