package broker

import (
	"cmp"

	"ottla/internal/base/sysinfo"
)

// memoryLimit returns how many bytes this process may use. If configured is 0 that is the limit of
// the container, or else the memory of the machine.
func memoryLimit(configured int64) int64 {
	if configured > 0 {
		return configured
	}
	_, limit := sysinfo.Memory()
	return cmp.Or(limit, fallbackMemory)
}

// fallbackMemory is the limit in bytes if the system does not tell.
const fallbackMemory = 1 << 30
