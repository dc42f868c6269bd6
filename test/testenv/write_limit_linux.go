package testenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// DeviceOf returns major:minor of the whole disk that has a folder.
func DeviceOf(folder string) (string, error) {
	var info unix.Stat_t
	if err := unix.Stat(folder, &info); err != nil {
		return "", err
	}
	path, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(info.Dev), unix.Minor(info.Dev)))
	if err != nil {
		return "", fmt.Errorf("%s is on no block device: %w", folder, err)
	}
	if _, err := os.Stat(filepath.Join(path, "partition")); err == nil {
		path = filepath.Dir(path)
	}
	number, err := os.ReadFile(filepath.Join(path, "dev"))
	return strings.TrimSpace(string(number)), err
}

// A WriteLimit is a control group that limits how fast its processes write to disks. One of version
// 1 does not limit the kernel's own write-back.
type WriteLimit struct {
	folder   string
	version1 bool
}

// NewWriteLimit makes a control group without limits or processes. It takes root.
func NewWriteLimit() (*WriteLimit, error) {
	l, root := &WriteLimit{}, "/sys/fs/cgroup"
	if _, err := os.Stat(root + "/blkio"); err == nil {
		l.version1, root = true, root+"/blkio"
	}
	var err error
	if l.folder, err = os.MkdirTemp(root, "ottla-"); err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(l.folder, "io.max")); err != nil && !l.version1 {
		return nil, errors.Join(fmt.Errorf("%s does not enable the controller io: %w", root, err), l.Close())
	}
	return l, nil
}

// Set limits the write requests and the bytes a second on a device, which [DeviceOf] names.
func (l *WriteLimit) Set(device string, requests, bytes int) error {
	if !l.version1 {
		return l.write("io.max", fmt.Sprintf("%s wiops=%d wbps=%d", device, requests, bytes))
	}
	return errors.Join(l.write("blkio.throttle.write_iops_device", fmt.Sprint(device, " ", requests)),
		l.write("blkio.throttle.write_bps_device", fmt.Sprint(device, " ", bytes)))
}

// Admit puts a process under the limit.
func (l *WriteLimit) Admit(pid int) error { return l.write("cgroup.procs", strconv.Itoa(pid)) }

// Close removes the control group. Its processes must have ended.
func (l *WriteLimit) Close() error { return os.Remove(l.folder) }

func (l *WriteLimit) write(file, text string) error {
	return os.WriteFile(filepath.Join(l.folder, file), []byte(text), 0)
}
