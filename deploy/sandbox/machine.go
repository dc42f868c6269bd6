//go:build kubernetes

package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// firstID is the machine's user and group id of a sandbox's root.
	firstID = 1_000_000
	// idCount is how many ids a sandbox has. OpenShift runs containers with ids above a billion.
	idCount = 1_100_000_000
)

// A machine is a tree of processes in new namespaces and control groups: a sandbox, or a node in
// one. When its first process ends, the kernel ends all others.
type machine struct {
	name         string // of the host and of its control groups
	dir          string // has its /var/lib, /var/log, /var/cache and /var/tmp
	unprivileged bool   // it gets a user namespace
	visible      []string
	command, env []string
	output       io.Writer

	group *cgroup
	ended chan error
}

// start starts the first process, which is this program: see boot. It calls connect once that
// process is in its namespaces and control groups, and before it mounts anything.
func (m *machine) start(connect func(pid int)) error {
	var err error
	if m.group, err = newCgroup(m.name); err != nil {
		return err
	}
	cmd, err := m.bootCommand()
	if err != nil {
		return errors.Join(err, m.group.remove())
	}
	release, err := cmd.StdinPipe()
	if err != nil {
		return errors.Join(err, m.group.remove())
	}
	defer release.Close()
	if err := m.fork(cmd); err != nil {
		return errors.Join(fmt.Errorf("create namespaces: %w; this needs user namespaces, and a container that is privileged", err), m.group.remove())
	}
	if m.unprivileged {
		err = m.group.delegate(firstID)
	}
	if err = errors.Join(err, m.group.admit(cmd.Process.Pid)); err != nil {
		return errors.Join(err, cmd.Process.Kill(), m.wait())
	}
	connect(cmd.Process.Pid)
	return nil
}

// wait waits until all processes have ended, and removes the control groups.
func (m *machine) wait() error {
	err := <-m.ended
	return errors.Join(err, m.group.remove())
}

func (m *machine) bootCommand() (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	plan, err := json.Marshal(bootPlan{Hostname: m.name, Dir: m.dir, Hierarchies: m.group.hierarchies, Command: m.command})
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(m.env, bootVariable+"="+string(plan)), m.output, m.output
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		Pdeathsig:  unix.SIGKILL, // a test that is killed leaves no process
	}
	if attr := cmd.SysProcAttr; m.unprivileged {
		ids := []syscall.SysProcIDMap{{ContainerID: 0, HostID: firstID, Size: idCount}}
		attr.Cloneflags |= unix.CLONE_NEWUSER
		attr.UidMappings, attr.GidMappings, attr.GidMappingsEnableSetgroups = ids, ids, true
		attr.Credential = &syscall.Credential{}
	}
	return cmd, nil
}

// fork starts cmd from a thread that has a mount namespace of its own, and prepares that first. A
// process in a new user namespace can no longer remove the mounts that it inherits, nor make them
// writable. The thread lasts as long as the process, which gets its Pdeathsig when the thread ends.
func (m *machine) fork(cmd *exec.Cmd) error {
	started := make(chan error)
	m.ended = make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so no other goroutine gets this thread
		err := m.prepareMounts()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err == nil {
			m.ended <- cmd.Wait()
		}
	}()
	return <-started
}

func (m *machine) prepareMounts() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	// Later mounts reach the new namespace, and none leaves it.
	if err := mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	// The kubelet and runc would take the inherited hierarchies for theirs.
	if err := unix.Unmount(cgroupRoot, unix.MNT_DETACH); err != nil {
		return err
	}
	return expose(m.visible)
}

// expose mounts paths on themselves, read-only. A directory above one that is closed to other users
// is first covered by an empty one.
func expose(paths []string) error {
	paths = slices.Compact(slices.Sorted(slices.Values(paths))) // a directory before its content
	var sources []*os.File
	for _, path := range paths {
		source, err := os.Open(path)
		if err != nil {
			return err
		}
		defer source.Close()
		sources = append(sources, source)
	}
	for i, path := range paths {
		err := errors.Join(
			coverPrivate(filepath.Dir(path)),
			createMountPoint(path, sources[i]),
			mount("/proc/self/fd/"+strconv.Itoa(int(sources[i].Fd())), path, "", unix.MS_BIND, ""),
			mount("", path, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
		if err != nil {
			return fmt.Errorf("share %s: %w", path, err)
		}
	}
	return nil
}

// coverPrivate makes dir a directory that all users can reach.
func coverPrivate(dir string) error {
	if dir == "/" {
		return nil
	}
	if err := coverPrivate(filepath.Dir(dir)); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, os.ErrNotExist): // below a cover
		return errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755))
	case err == nil && info.Mode()&0o001 == 0:
		return mount("tmpfs", dir, "tmpfs", 0, "mode=755")
	}
	return err
}

// createMountPoint creates a file or a directory, as source is, unless path exists.
func createMountPoint(path string, source *os.File) error {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if info, err := source.Stat(); err != nil || info.IsDir() {
		return errors.Join(err, os.Mkdir(path, 0o755))
	}
	return os.WriteFile(path, nil, 0o644)
}

func mount(source, target, kind string, flags uintptr, options string) error {
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}
