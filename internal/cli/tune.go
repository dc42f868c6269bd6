package cli

import (
	"context"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/sleep"
)

// collectorHeadroom is how much garbage, in bytes, the Go runtime lets pile up at least before it
// collects. Without it, it would collect whenever the heap has doubled: for a broker, which keeps
// only a few MB, that is many times a second. tuneRuntime allocates these bytes and never touches
// them, so they take no memory themselves. Programs that embed a broker decide for themselves.
const collectorHeadroom = 24 << 20

// spareProcessors is how many processors, at most one for each real one, the Go runtime is given
// beyond those of the machine. The runtime counts a goroutine in a system call as running until it
// has watched it for up to 10 ms, and a broker is in system calls most of the time: without spare
// processors, fsyncs keep requests waiting. With more than these the garbage collector takes more.
const spareProcessors = 8

// tuneRuntime sets the Go runtime for a process that is nothing but a broker, until undo.
func tuneRuntime() (undo func()) {
	// A Builder does not clear its memory. make would clear all of it if a single page was in use
	// before, which depends on the timing of the start.
	headroom := new(strings.Builder)
	headroom.Grow(collectorHeadroom)
	before, cores := runtime.GOMAXPROCS(0), runtime.NumCPU()
	// A container that may use only some of the processors gets none to spare: more threads would
	// use up its share sooner, and it would then stand still for longer.
	if os.Getenv("GOMAXPROCS") == "" && before == cores {
		runtime.GOMAXPROCS(cores + min(cores, spareProcessors))
	}
	ctx, stop := context.WithCancel(context.Background())
	var releasing sync.WaitGroup
	releasing.Go(func() { releaseMemory(ctx) })
	return func() {
		stop()
		releasing.Wait()
		runtime.GOMAXPROCS(before)
		runtime.KeepAlive(headroom)
	}
}

const (
	// releaseAbove is how many bytes the heap may keep beyond its smallest size, and releaseEvery
	// how often that is checked.
	releaseAbove, releaseEvery = 32 << 20, 5 * time.Second
	// releaseShare is the most of the time that those collections may take: one in so many.
	releaseShare = 200
)

// releaseMemory gives the memory of a burst back to the page cache, until ctx ends. A sync.Pool
// lets go of its buffers at the second collection without their use, and a broker that has calmed
// down allocates so little that Go would collect only every two minutes.
func releaseMemory(ctx context.Context) {
	least, collections := uint64(math.MaxUint64), uint64(0)
	for wait := time.Duration(0); sleep.For(ctx, wait) == nil; {
		kept, now := heapState()
		if least, wait = min(least, kept), releaseEvery; now == collections && kept > least+releaseAbove {
			began := time.Now()
			debug.FreeOSMemory()
			wait = max(wait, releaseShare*time.Since(began))
			_, now = heapState()
		}
		collections = now
	}
}

// heapState returns the bytes that the heap has of the system, and the number of collections.
func heapState() (bytes, collections uint64) {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64(), s[2].Value.Uint64()
}

// runtimePercent is how much of a node's memory the Go runtime may take. The rest is for the
// program's code, and for the kernel's sockets and dirty pages, which a control group counts too.
const runtimePercent = 85

// limitRuntime sets Go's soft memory limit for a process that may use so many bytes, until undo.
// It does nothing if they are 0, or if GOMEMLIMIT is set.
func limitRuntime(memory int64) (undo func()) {
	if memory <= 0 || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	before := debug.SetMemoryLimit(memory/100*runtimePercent + collectorHeadroom)
	return func() { debug.SetMemoryLimit(before) }
}
