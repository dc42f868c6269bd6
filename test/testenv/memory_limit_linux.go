package testenv

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
)

// A MemoryLimit is a control group without swap that limits the memory of its processes.
type MemoryLimit struct{ folder string }

// NewMemoryLimit makes a control group without processes. It takes root. With version 1 the group
// is inside the caller's own. Version 2 allows no limits below a group that has processes.
func NewMemoryLimit(bytes int64) (*MemoryLimit, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	parent, limit, swap := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if m := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); m != nil {
		parent, limit, swap = filepath.Join(parent, "memory", string(m[1])), "memory.limit_in_bytes", "memory.swappiness"
	}
	l := &MemoryLimit{}
	if l.folder, err = os.MkdirTemp(parent, "ottla-"); err != nil {
		return nil, fmt.Errorf("make a control group, which takes root: %w", err)
	}
	err = os.WriteFile(filepath.Join(l.folder, limit), fmt.Append(nil, bytes), 0)
	if _, missing := os.Stat(filepath.Join(l.folder, swap)); err == nil && missing == nil {
		err = os.WriteFile(filepath.Join(l.folder, swap), []byte("0"), 0)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Command returns a command that is in the group from its start.
func (l *MemoryLimit) Command(args ...string) *exec.Cmd {
	return exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, l.folder}, args...)...)
}

// Close removes the group. Its processes must have ended.
func (l *MemoryLimit) Close() error { return os.Remove(l.folder) }
