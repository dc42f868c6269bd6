//go:build kubernetes

package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const cgroupRoot = "/sys/fs/cgroup"

// requiredControllers are those without which the kubelet does not start.
var requiredControllers = []string{"cpu", "cpuset", "memory", "pids"}

// cpuWeight is that of a machine, in processes. A cluster has some thirty, which by default would
// together weigh as much as one process outside.
const cpuWeight = 4

// A cgroup is the control group of a machine: with version 1, one directory in each hierarchy.
type cgroup struct {
	hierarchies []string // of version 1, such as "cpu,cpuacct"; nil with version 2
	dirs        []string
}

// newCgroup creates a control group. With version 1 it is below this process's, whose limits
// therefore hold. With version 2 a group that has processes cannot pass controllers on, so it is
// below the nearest group above that does.
func newCgroup(name string) (*cgroup, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	g := new(cgroup)
	if _, v2 := os.Stat(cgroupRoot + "/cgroup.controllers"); v2 == nil {
		_, path, _ := strings.Cut(string(own), "0::")
		err = g.createV2(cgroupRoot+strings.TrimSpace(path), name)
	} else {
		err = g.createV1(string(own), name)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create control groups: %w", err), g.remove())
	}
	return g, nil
}

// createV1 takes the text of /proc/self/cgroup.
func (g *cgroup) createV1(own, name string) error {
	var controllers []string
	for line := range strings.Lines(own) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		hierarchy, path := fields[1], fields[2]
		if hierarchy == "" || strings.HasPrefix(hierarchy, "name=") { // no controller
			continue
		}
		dir := filepath.Join(cgroupRoot, hierarchy, path, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return fmt.Errorf("%w; %s must be mounted and writable", err, cgroupRoot)
		}
		g.hierarchies, g.dirs = append(g.hierarchies, hierarchy), append(g.dirs, dir)
		for controller := range strings.SplitSeq(hierarchy, ",") {
			controllers = append(controllers, controller)
			if err := configureV1(dir, controller); err != nil {
				return err
			}
		}
	}
	if missing := missingControllers(controllers); len(missing) > 0 {
		return fmt.Errorf("no hierarchy has the controllers %v; mount them in %s", missing, cgroupRoot)
	}
	return nil
}

func configureV1(dir, controller string) (err error) {
	switch controller {
	case "cpu":
		return set(dir, "cpu.shares", strconv.Itoa(cpuWeight*1024))
	case "cpuset": // a new one is empty, and admits no process
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
			inherited, readErr := os.ReadFile(filepath.Join(dir, "..", file))
			err = errors.Join(err, readErr, set(dir, file, string(inherited)))
		}
		return errors.Join(err, set(dir, "cgroup.clone_children", "1"))
	}
	return nil
}

func (g *cgroup) createV2(own, name string) error {
	for parent := filepath.Clean(own); ; parent = filepath.Dir(parent) {
		passedOn, err := os.ReadFile(filepath.Join(parent, "cgroup.subtree_control"))
		if err != nil {
			return err
		}
		missing := missingControllers(strings.Fields(string(passedOn)))
		if len(missing) == 0 {
			dir := filepath.Join(parent, name)
			if err := os.Mkdir(dir, 0o755); err != nil {
				return err
			}
			g.dirs = []string{dir}
			return set(dir, "cpu.weight", strconv.Itoa(cpuWeight*100))
		}
		if parent == cgroupRoot {
			return fmt.Errorf("the controllers %v are not enabled; run: echo +%s >%s/cgroup.subtree_control",
				missing, strings.Join(missing, " +"), cgroupRoot)
		}
	}
}

func missingControllers(present []string) []string {
	return slices.DeleteFunc(slices.Clone(requiredControllers), func(c string) bool { return slices.Contains(present, c) })
}

func set(dir, file, value string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(value), 0)
}

// delegate lets a user, and the group of the same id, manage the control group.
func (g *cgroup) delegate(id int) (err error) {
	for _, dir := range g.dirs {
		err = errors.Join(err, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Chown(path, id, id))
		}))
	}
	return err
}

// admit moves a process into the control group.
func (g *cgroup) admit(pid int) (err error) {
	for _, dir := range g.dirs {
		err = errors.Join(err, set(dir, "cgroup.procs", strconv.Itoa(pid)))
	}
	return err
}

// remove removes the control group and all below it. It waits up to a minute for processes that are
// ending.
func (g *cgroup) remove() (err error) {
	deadline := time.Now().Add(time.Minute)
	for _, dir := range g.dirs {
		removed := removeTree(dir)
		for errors.Is(removed, unix.EBUSY) && time.Now().Before(deadline) {
			time.Sleep(100 * time.Millisecond)
			removed = removeTree(dir)
		}
		err = errors.Join(err, removed)
	}
	return err
}

// removeTree removes directories only: the files of a control group go with it.
func removeTree(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.IsDir() {
			err = errors.Join(err, removeTree(filepath.Join(dir, entry.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}

// mountCgroups mounts the control groups of a new cgroup namespace, for its only process.
func mountCgroups(hierarchies []string) error {
	if hierarchies == nil {
		return mountV2()
	}
	err := mount("tmpfs", cgroupRoot, "tmpfs", 0, "mode=755")
	for _, hierarchy := range hierarchies {
		dir := filepath.Join(cgroupRoot, hierarchy)
		err = errors.Join(err, os.Mkdir(dir, 0o755), mount("cgroup", dir, "cgroup", 0, hierarchy))
		for controller := range strings.SplitSeq(hierarchy, ",") {
			if controller != hierarchy {
				err = errors.Join(err, os.Symlink(hierarchy, filepath.Join(cgroupRoot, controller)))
			}
		}
	}
	return err
}

// mountV2 moves this process into a leaf, so that the root can pass its controllers on.
func mountV2() error {
	leaf := filepath.Join(cgroupRoot, "init")
	if err := errors.Join(mount("cgroup2", cgroupRoot, "cgroup2", 0, ""), os.Mkdir(leaf, 0o755), set(leaf, "cgroup.procs", "0")); err != nil {
		return err
	}
	available, err := os.ReadFile(cgroupRoot + "/cgroup.controllers")
	if err != nil {
		return err
	}
	return set(cgroupRoot, "cgroup.subtree_control", "+"+strings.Join(strings.Fields(string(available)), " +"))
}
