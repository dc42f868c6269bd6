package colocate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// A job is a running command, with all processes that it starts. They are a process group, and
// also a control group if this process may make one.
type job struct {
	cmd   *exec.Cmd
	group string // directory of the control group, or empty
	guard io.WriteCloser
}

// guard is a shell script that runs as long as this process. If this process ends without a word,
// because it was killed, the guard ends the job, which nobody would hold back any more. A frozen
// process is thawed, so that it hears of that. The arguments are the control groups, which the
// guard removes when their last process has ended. The process group comes as the first line.
const guard = `trap "" HUP INT TERM
read -r job && ! read -r word && {
	kill -s TERM -- "-$job"
	kill -s CONT -- "-$job"
	[ -z "$1" ] || echo 0 >"$1/cgroup.freeze"
}
for group; do [ -z "$group" ] || until rmdir "$group"; do sleep 1; done; done`

// start starts the command of o at the lowest priority, in a control group that makeGroup made, or
// in none. The caller closes the job when it has ended.
func start(o Options, group string) (_ *job, err error) {
	j := &job{cmd: exec.Command(o.Command[0], o.Command[1:]...), group: group}
	defer func() {
		if err != nil {
			j.close()
		}
	}()
	oldGroup := makeOldGroup()
	keeper := exec.Command("/bin/sh", "-c", guard, "sh", group, oldGroup)
	keeper.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is not for the guard
	if j.guard, err = keeper.StdinPipe(); err == nil {
		err = keeper.Start()
	}
	if err != nil {
		_, _ = os.Remove(group), os.Remove(oldGroup) // if there are any
		return nil, fmt.Errorf("start the shell that stops the job if ottla is killed: %w", err)
	}
	go func() { _ = keeper.Wait() }() // takes note of its end, which close brings about

	j.cmd.Stdin, j.cmd.Stdout, j.cmd.Stderr = o.Stdin, o.Stdout, o.Stderr
	j.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if group != "" {
		dir, err := os.Open(group)
		if err != nil {
			return nil, err
		}
		defer dir.Close()
		j.cmd.SysProcAttr.UseCgroupFD, j.cmd.SysProcAttr.CgroupFD = true, int(dir.Fd())
	}
	if err := startLowest(j.cmd, oldGroup); err != nil {
		return nil, err
	}
	// If memory is short, the kernel is to take the job first.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", j.cmd.Process.Pid), []byte("1000"), 0) // it may have ended
	_, _ = fmt.Fprintln(j.guard, j.cmd.Process.Pid)                                               // fails only if somebody killed the guard
	return j, nil
}

// makeGroup makes a control group that gets processors and disks only when nobody else wants them.
// It is at the top, because a group shares only what its parent has. It returns "" if this process
// may not make one, or the kernel is older than 5.14.
func makeGroup() string {
	for _, top := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(filepath.Join(top, "cgroup.controllers")); err != nil {
			continue // no hierarchy of version 2
		}
		dir, err := os.MkdirTemp(top, "ottla-beside-")
		if err != nil {
			return ""
		}
		if _, err := os.Stat(filepath.Join(dir, "cgroup.kill")); err != nil { // came with 5.14
			_ = os.Remove(dir) // it is empty
			return ""
		}
		// A file is missing if its controller is not in use. Then the priority of the threads
		// counts.
		set(dir, "cpu.weight", "1")
		set(dir, "cpu.idle", "1")
		set(dir, "io.weight", "1")
		return dir
	}
	return ""
}

// makeOldGroup is makeGroup for machines whose processors are shared out by control groups of
// version 1. Without it, the job's session would get as much as the broker's, whatever the
// priorities within each.
func makeOldGroup() string {
	const top = "/sys/fs/cgroup/cpu"
	if _, err := os.Stat(filepath.Join(top, "cpu.shares")); err != nil {
		return ""
	}
	dir, err := os.MkdirTemp(top, "ottla-beside-")
	if err != nil {
		return ""
	}
	set(dir, "cpu.shares", "2")
	set(dir, "cpu.idle", "1")
	return dir
}

// set writes to a file of a control group, if it has that file and takes the value.
func set(group, file, value string) {
	if f, err := os.OpenFile(filepath.Join(group, file), os.O_WRONLY, 0); err == nil {
		_, _ = f.WriteString(value)
		f.Close()
	}
}

// startLowest starts cmd at the lowest priority for processors and disks, which its children
// inherit. oldGroup is what makeOldGroup has returned.
func startLowest(cmd *exec.Cmd, oldGroup string) error {
	started := make(chan error)
	go func() {
		runtime.LockOSThread()            // for good: the thread ends with the goroutine, and its priority with it
		if unix.Gettid() == os.Getpid() { // Go never ends the main thread, which would stay in the group
			defer runtime.UnlockOSThread()
			started <- startLowest(cmd, oldGroup) // on another thread, as this one is taken
			return
		}
		if oldGroup != "" {
			set(oldGroup, "tasks", strconv.Itoa(unix.Gettid()))
		}
		const thisThread, whoProcess, classIdle, classShift = 0, 1, 3, 13
		err := errors.Join(
			unix.SchedSetAttr(thisThread, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_IDLE}, 0),
			unix.Setpriority(unix.PRIO_PROCESS, thisThread, 19), // so the machine's idle time includes it
		)
		if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, whoProcess, thisThread, classIdle<<classShift); errno != 0 {
			err = errors.Join(err, errno)
		}
		if err != nil {
			started <- fmt.Errorf("set the lowest priority: %w", err)
			return
		}
		started <- cmd.Start()
	}()
	return <-started
}

// freeze stops the job, or lets it go on. A job that has ended does neither.
func (j *job) freeze(frozen bool) {
	if j.group != "" {
		set(j.group, "cgroup.freeze", map[bool]string{true: "1", false: "0"}[frozen])
		return
	}
	if frozen {
		j.signal(unix.SIGSTOP)
	} else {
		j.signal(unix.SIGCONT)
	}
}

// signal sends a signal to all processes of the job, if any is left.
func (j *job) signal(s os.Signal) { _ = unix.Kill(-j.cmd.Process.Pid, s.(syscall.Signal)) }

// wait waits until the command has ended, and returns its exit code.
func (j *job) wait() int {
	_ = j.cmd.Wait() // the state says all
	status := j.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// close lets the guard go. The job has ended, and is not frozen.
func (j *job) close() {
	if j.guard == nil {
		return
	}
	if j.cmd.Process != nil {
		_, _ = io.WriteString(j.guard, "done\n") // fails only if somebody killed the guard
	}
	j.guard.Close()
}
