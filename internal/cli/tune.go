package cli

import (
	"os"
	"runtime"
	"runtime/debug"
	"strings"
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
	return func() {
		runtime.GOMAXPROCS(before)
		runtime.KeepAlive(headroom)
	}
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
