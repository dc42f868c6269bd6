// Package seqlock publishes a few words that change often, such as the end of a log. It serves as
// an atomic.Pointer to an immutable struct does, but a store allocates nothing and a load follows
// no pointer.
//
// Source: Linux's include/linux/seqlock.h.
package seqlock

import (
	"runtime"
	"sync/atomic"
	"unsafe"
)

// A Value holds a T, and is safe for concurrent use. The zero value holds the zero T. T must have
// no pointers, and must have a 64-bit field, so that it consists of whole words.
type Value[T any] struct {
	sequence atomic.Uint64 // odd during a store
	value    T
}

// Load returns the value of the last Store. It never delays a Store: it reads again if one
// overlaps.
func (v *Value[T]) Load() (value T) {
	from, to := words(&v.value), words(&value)
	for {
		before := v.sequence.Load()
		for i := range from {
			to[i] = atomic.LoadUintptr(&from[i])
		}
		if before%2 == 0 && v.sequence.Load() == before {
			return value
		}
		runtime.Gosched()
	}
}

// Store replaces the value.
func (v *Value[T]) Store(value T) {
	for v.sequence.Or(1)%2 == 1 { // another Store is under way
		runtime.Gosched()
	}
	from, to := words(&value), words(&v.value)
	for i := range from {
		atomic.StoreUintptr(&to[i], from[i])
	}
	v.sequence.Add(1)
}

func words[T any](p *T) []uintptr {
	return unsafe.Slice((*uintptr)(unsafe.Pointer(p)), unsafe.Sizeof(*p)/unsafe.Sizeof(uintptr(0)))
}
