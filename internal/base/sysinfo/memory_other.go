//go:build !darwin

package sysinfo

// installedMemory returns 0: Linux has it in its files.
func installedMemory() int64 { return 0 }
