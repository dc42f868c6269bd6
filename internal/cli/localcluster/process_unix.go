//go:build unix

package localcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// startHolding starts a process in a session of its own, and returns its id. The process inherits a
// lock on the file pidFile, which has its id. So nobody takes a later process with the same id for
// it.
func startHolding(cmd *exec.Cmd, pidFile string) (pid int, err error) {
	f, err := os.OpenFile(pidFile, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return 0, err
	}
	defer f.Close() // the process has its own
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return 0, fmt.Errorf("lock %s: %w", pidFile, err)
	}
	if err := f.Truncate(0); err != nil {
		return 0, err
	}
	cmd.ExtraFiles = []*os.File{f}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C here does not end it
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() { _ = cmd.Wait() }() // takes note of its end; the process may well outlive this one
	if _, err := f.WriteAt([]byte(strconv.Itoa(cmd.Process.Pid)+"\n"), 0); err != nil {
		return 0, errors.Join(err, cmd.Process.Kill())
	}
	return cmd.Process.Pid, nil
}

// holder returns the id of the process that startHolding started with pidFile; 0 if it has ended.
func holder(pidFile string) (pid int, err error) {
	f, err := os.Open(pidFile)
	if os.IsNotExist(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close() // which also gives the lock back
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != unix.EWOULDBLOCK {
		return 0, err
	}
	b, err := os.ReadFile(pidFile)
	if err != nil {
		return 0, err
	}
	if pid, err = strconv.Atoi(strings.TrimSpace(string(b))); err != nil {
		return 0, fmt.Errorf("the node is running, but %s has no process id; stop the process manually", pidFile)
	}
	return pid, nil
}

// terminate asks a process to stop, unless it has ended.
func terminate(pid int) error {
	if err := unix.Kill(pid, unix.SIGTERM); err != unix.ESRCH {
		return err
	}
	return nil
}
