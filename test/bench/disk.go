//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"ottla/test/bench/report"
	"ottla/test/testenv"
)

// A diskKind says what a workload's broker stores its data on. The zero value is the disk of the
// scratch folder, as it is. The others take root.
type diskKind struct {
	// filesystem is made on a loop device: xfs, or ext4 with its journal. "": the scratch folder's.
	filesystem string
	// cloud holds the broker's writes to those of a cloud's standard volume, see
	// report.CloudWrites.
	cloud bool
}

// imageBytes is the size of a loop device. A journal of the default size is a sixteenth of it.
const imageBytes = 8 << 30

// A disk is a diskKind that is set up for one broker.
type disk struct {
	folder string // for the broker's data
	device string // major:minor of the whole block device; "" if it is the scratch folder's, unlimited
	loop   string // the path of the loop device; "" for none

	group *testenv.WriteLimit // nil for none
}

// open sets a disk up at a folder that does not exist yet. The file of a loop device is kept beside
// the folder, for the next broker.
func (k diskKind) open(ctx context.Context, folder string) (d *disk, err error) {
	d = &disk{folder: folder}
	if k == (diskKind{}) {
		return d, nil
	}
	if err = os.MkdirAll(folder, 0o755); err == nil && k.filesystem != "" {
		err = d.makeFilesystem(ctx, k.filesystem)
	}
	if err == nil {
		if d.device, err = testenv.DeviceOf(folder); err != nil {
			err = fmt.Errorf("%w (choose another folder with BENCH_DIR)", err)
		}
	}
	if err == nil && k.cloud {
		err = d.limit()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up the disk, which takes root: %w", err), d.close())
	}
	return d, nil
}

// makeFilesystem mounts an empty file system. Its image is written once and bypasses the page
// cache, so that the file system below adds no work of its own.
func (d *disk) makeFilesystem(ctx context.Context, filesystem string) error {
	image := filepath.Join(filepath.Dir(d.folder), "loop.img")
	if _, err := os.Stat(image); err != nil {
		err := execute(ctx, "dd", "if=/dev/zero", "of="+image, "bs=4M", fmt.Sprint("count=", imageBytes>>22), "oflag=direct", "status=none")
		if err != nil {
			return err
		}
	}
	tools, mkfs := "e2fsprogs", []string{"mkfs.ext4", "-q", "-F", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"}
	if filesystem == "xfs" {
		tools, mkfs = "xfsprogs", []string{"mkfs.xfs", "-q", "-f", "-K"}
	}
	if err := testenv.Debian(ctx, tools); err != nil {
		return err
	}
	if err := execute(ctx, mkfs[0], append(mkfs[1:], image)...); err != nil {
		return err
	}
	loop, err := exec.CommandContext(ctx, "losetup", "--find", "--show", "--direct-io=on", image).Output()
	if err != nil {
		return fmt.Errorf("losetup %s: %w", image, err)
	}
	d.loop = strings.TrimSpace(string(loop))
	return d.mount()
}

func (d *disk) mount() error { return execute(context.Background(), "mount", d.loop, d.folder) }

// limit makes the control group. The kernel's write-back may escape it, so the device's totals have
// to be checked: see [disk.writes].
func (d *disk) limit() (err error) {
	if d.group, err = testenv.NewWriteLimit(); err != nil {
		return err
	}
	return d.group.Set(d.device, report.CloudWrites, report.CloudBytes)
}

// admit puts a process under the disk's limit, if it has one.
func (d *disk) admit(pid int) error {
	if d.group == nil {
		return nil
	}
	return d.group.Admit(pid)
}

// writes syncs the file system, and returns how many write requests and bytes the device has had,
// of all processes. Source: the kernel's Documentation/block/stat.rst.
func (d *disk) writes() (requests, written float64, err error) {
	if err := execute(context.Background(), "sync", "-f", d.folder); err != nil {
		return 0, 0, err
	}
	stat, err := os.ReadFile("/sys/dev/block/" + d.device + "/stat")
	if err != nil {
		return 0, 0, err
	}
	var other, sectors float64
	_, err = fmt.Sscan(string(stat), &other, &other, &other, &other, &requests, &other, &sectors)
	return requests, sectors * 512, err
}

// powerCycle loses what is not synced on a loop device. stop is called while the power is off, and
// ends the processes that use the disk.
func (d *disk) powerCycle(stop func()) error {
	err := testenv.CutPower(d.folder)
	stop()
	if err := errors.Join(err, execute(context.Background(), "umount", d.folder)); err != nil {
		return err
	}
	return d.mount()
}

// close undoes open, after the broker has ended. The folder stays.
func (d *disk) close() (err error) {
	if d.group != nil {
		err = d.group.Close()
	}
	if d.loop != "" {
		err = errors.Join(err, execute(context.Background(), "umount", d.folder), execute(context.Background(), "losetup", "--detach", d.loop))
	}
	return err
}

// execute runs a program, whose output is a part of the error.
func execute(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}
