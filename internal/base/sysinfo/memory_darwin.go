package sysinfo

import "golang.org/x/sys/unix"

// installedMemory returns that of the machine in bytes, or 0.
func installedMemory() int64 {
	size, _ := unix.SysctlUint64("hw.memsize") // it is 0 after an error
	return int64(size)
}
