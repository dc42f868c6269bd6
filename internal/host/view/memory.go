package view

import (
	"cmp"

	"ottla/internal/base/sysinfo"
)

// MemoryLimit returns how many bytes this process may use: ottla.memory.limit, or else the limit of
// the container, or else the memory of the machine.
func (v *View) MemoryLimit() int64 {
	if configured := v.Static.Bytes("ottla.memory.limit"); configured > 0 {
		return configured
	}
	_, limit := sysinfo.Memory()
	return cmp.Or(limit, fallbackMemory)
}

// fallbackMemory is the limit in bytes if the system does not tell.
const fallbackMemory = 1 << 30
