package testenv

import "runtime"

// RetainedBy returns by how many bytes f grows the live heap. The test must not be parallel.
func RetainedBy(f func()) int64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	f()
	runtime.GC()
	runtime.ReadMemStats(&after)
	return int64(after.HeapAlloc) - int64(before.HeapAlloc)
}
