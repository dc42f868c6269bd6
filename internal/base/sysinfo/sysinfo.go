// Package sysinfo tells how much of the machine this process uses, and how much it may use. On
// Linux it reads the files of the kernel each time it is asked, so a limit that changes counts at
// once. Elsewhere, and where these files cannot be read, it answers what the Go runtime knows.
//
// The load balancer and the metrics of a node ask it, some times a minute. All functions may be
// called by many goroutines.
package sysinfo

import (
	"cmp"
	"runtime"
	"time"
)

// CPU returns the CPU time that this process has used since its start, in user and kernel mode,
// and how many cores it may keep busy. That is the smallest quota of its control groups, such as
// 1.5, or else the number of processors that it may run on. It is never 0.
func CPU() (used time.Duration, cores float64) {
	return processTime(), here.cores(runtime.NumCPU())
}

// Memory returns how many bytes this process and its neighbours may use, and how many they do. The
// neighbours are the processes of the control group with the smallest limit, or else of the
// machine. Files that the kernel caches and can drop do not count as used. Each is 0 if the system
// does not tell.
func Memory() (used, limit int64) {
	used, limit = here.memory()
	return used, cmp.Or(limit, installedMemory())
}

// A Pressure is which share of the last 10 seconds, from 0 to 1, at least one thread stood still
// because it had to wait for a resource.
type Pressure struct{ CPU, IO, Memory float64 }

// Stalls returns the pressure in the control group of this process, or else on the machine. It is 0
// if the kernel does not tell.
func Stalls() Pressure {
	return Pressure{CPU: here.pressure("cpu"), IO: here.pressure("io"), Memory: here.pressure("memory")}
}

// Disk returns how many bytes disks have read and written for this process since its start. What
// the kernel had in memory is not among them. Both are 0 if the system does not tell.
func Disk() (read, written int64) { return here.disk() }
