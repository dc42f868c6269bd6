package sysinfo

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

// files are those of the kernel, below a root directory. Tests have their own root. A file that is
// not there, or has no number, limits nothing: control groups of version 1 and 2 have different
// files, and both versions can be in use at once.
type files struct {
	root string
	// hierarchies are looked up once. A container's runtime sets them before the process starts.
	hierarchies func() []hierarchy
}

func newFiles(root string) files {
	return files{root, sync.OnceValue(func() []hierarchy { return findHierarchies(root) })}
}

var here = newFiles("/")

// cores returns the smallest CPU quota, in cores, or processors if none is smaller.
func (f files) cores(processors int) float64 {
	cores := float64(processors)
	for _, group := range f.groups("cpu") {
		var quota, period float64
		if _, err := fmt.Sscan(read(group, "cpu.max"), &quota, &period); err != nil {
			quota, period = number(group, "cpu.cfs_quota_us"), number(group, "cpu.cfs_period_us")
		}
		if quota > 0 && period > 0 {
			cores = min(cores, quota/period)
		}
	}
	return cores
}

// memory returns what is used of the smallest memory limit, and that limit, in bytes.
func (f files) memory() (used, limit int64) {
	if fs, err := procfs.NewFS(filepath.Join(f.root, "proc")); err == nil {
		if m, err := fs.Meminfo(); err == nil && m.MemTotalBytes != nil && m.MemAvailableBytes != nil {
			limit = int64(*m.MemTotalBytes)
			used = limit - int64(*m.MemAvailableBytes)
		}
	}
	for _, group := range f.groups("memory") {
		// Without a limit there is a word, or a number larger than any memory.
		most := cmp.Or(number(group, "memory.max"), number(group, "memory.limit_in_bytes"))
		// Above memory.high, systemd's MemoryHigh, the kernel throttles the process.
		if high := number(group, "memory.high"); high > 0 && (most == 0 || high < most) {
			most = high
		}
		if most == 0 || limit > 0 && most >= float64(limit) || most >= math.MaxInt64/2 {
			continue
		}
		limit = int64(most)
		used = int64(cmp.Or(number(group, "memory.current"), number(group, "memory.usage_in_bytes")))
		// What the kernel drops first is not counted, as in `kubectl top`. In version 1 only the
		// total includes the groups below.
		stat := read(group, "memory.stat")
		used = max(0, used-int64(cmp.Or(entry(stat, "total_inactive_file"), entry(stat, "inactive_file"))))
	}
	return used, limit
}

// disk returns what the disks have read and written for this process, in bytes.
func (f files) disk() (read, written int64) {
	fs, err := procfs.NewFS(filepath.Join(f.root, "proc"))
	if err != nil {
		return 0, 0
	}
	self, err := fs.Self()
	if err != nil {
		return 0, 0
	}
	io, err := self.IO()
	if err != nil {
		return 0, 0
	}
	return int64(io.ReadBytes), int64(io.WriteBytes)
}

// idle returns the CPU time that all processors together had to spare since the machine began: they
// were idle, or worked at a low priority, which gives way. It is 0 if the system does not tell.
func (f files) idle() time.Duration {
	fs, err := procfs.NewFS(filepath.Join(f.root, "proc"))
	if err != nil {
		return 0
	}
	stat, err := fs.Stat()
	if err != nil {
		return 0
	}
	return time.Duration((stat.CPUTotal.Idle + stat.CPUTotal.Iowait + stat.CPUTotal.Nice) * float64(time.Second))
}

// pressure returns the share of time in which somebody waited for cpu, io or memory.
func (f files) pressure(resource string) float64 {
	places := []string{filepath.Join(f.root, "proc/pressure", resource)}
	if groups := f.groups(resource); len(groups) > 0 {
		places = append([]string{filepath.Join(groups[0], resource+".pressure")}, places...)
	}
	for _, file := range places {
		var percent float64
		if _, err := fmt.Sscanf(read(file), "some avg10=%f", &percent); err == nil {
			return percent / 100
		}
	}
	return 0
}

// groups returns the directories of this process's control groups that may have the given
// controller. Those of version 2 come first.
func (f files) groups(controller string) (dirs []string) {
	for _, h := range f.hierarchies() {
		if len(h.controllers) == 0 || slices.Contains(h.controllers, controller) {
			dirs = append(dirs, h.dirs...)
		}
	}
	return dirs
}

// A hierarchy is a tree of control groups that this process is in.
type hierarchy struct {
	controllers []string // none in version 2
	dirs        []string // the process's group and those above it, as far as they are mounted
}

// findHierarchies returns the mounted hierarchies, the one of version 2 first.
func findHierarchies(root string) (all []hierarchy) {
	fs, err := procfs.NewFS(filepath.Join(root, "proc"))
	if err != nil {
		return nil
	}
	self, err := fs.Self()
	if err != nil {
		return nil
	}
	memberships, err := self.Cgroups()
	if err != nil {
		return nil
	}
	mounts := parseMounts(read(root, "proc", strconv.Itoa(self.PID), "mountinfo"))
	slices.SortStableFunc(memberships, func(a, b procfs.Cgroup) int { return len(a.Controllers) - len(b.Controllers) })
	for _, group := range memberships {
		for _, m := range mounts {
			if !holds(m, group) {
				continue
			}
			top := filepath.Join(root, m.point)
			// In a container the mount may begin at the container's own group.
			below, err := filepath.Rel(m.root, group.Path)
			if err != nil || !filepath.IsLocal(below) {
				below = "."
			}
			h := hierarchy{controllers: group.Controllers}
			for dir := filepath.Join(top, below); ; dir = filepath.Dir(dir) {
				h.dirs = append(h.dirs, dir)
				if dir == top {
					break
				}
			}
			all = append(all, h)
			break
		}
	}
	return all
}

// A mount is a line of /proc/PID/mountinfo.
type mount struct {
	root, point, fsType string
	options             []string // of the file system
}

// parseMounts reads each line on its own. procfs rejects them all if one has a space in its
// options, as that of Docker Desktop's drive under WSL 2 does.
func parseMounts(text string) (mounts []mount) {
	for line := range strings.Lines(text) {
		before, after, _ := strings.Cut(line, " - ")
		if place, fs := strings.Fields(before), strings.Fields(after); len(place) >= 5 && len(fs) >= 2 {
			mounts = append(mounts, mount{place[3], place[4], fs[0], strings.Split(fs[len(fs)-1], ",")})
		}
	}
	return mounts
}

// holds reports whether m is where the hierarchy of group is mounted.
func holds(m mount, group procfs.Cgroup) bool {
	if len(group.Controllers) == 0 {
		return m.fsType == "cgroup2"
	}
	return m.fsType == "cgroup" && slices.Contains(m.options, group.Controllers[0])
}

// read returns what a file contains, or "" if it cannot be read.
func read(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...)) // a file that is not there limits nothing
	return string(b)
}

// number returns the number in a file, or 0 if there is none.
func number(path ...string) float64 {
	n, _ := strconv.ParseFloat(strings.TrimSpace(read(path...)), 64)
	return n
}

// entry returns the number behind a name, in a text with one name a line, or 0.
func entry(text, name string) float64 {
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
			return n
		}
	}
	return 0
}
