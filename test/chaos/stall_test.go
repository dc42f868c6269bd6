//go:build chaos

package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// FIFREEZE and FITHAW of linux/fs.h.
const (
	ioctlFreeze = 0xc0045877
	ioctlThaw   = 0xc0045878
)

// thawerSocket is the descriptor that connects the lab and the thawer, in both processes.
const thawerSocket = 3

// stallDisk freezes the node's file system, so that all writes wait. Unlike delaySyncs it also
// affects a broker that does not sync. Only one disk may be stalled at a time.
func (n *node) stallDisk() func() {
	disk, err := unix.Open(n.dir, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		err = unix.Sendmsg(thawerSocket, []byte{0}, unix.UnixRights(disk), nil, 0)
	}
	if err == nil {
		err = unix.IoctlSetInt(disk, ioctlFreeze, 0)
	}
	if err != nil {
		n.t.Fatalf("freeze %s: %v", n.dir, err)
	}
	thaw := sync.OnceFunc(func() {
		if err := errors.Join(unix.IoctlSetInt(disk, ioctlThaw, 0), unix.Sendmsg(thawerSocket, []byte{0}, nil, nil, 0), unix.Close(disk)); err != nil {
			n.t.Errorf("thaw %s: %v", n.dir, err)
		}
	})
	n.t.Cleanup(thaw)
	return thaw
}

// startThawer starts the process of thawAfterLab, and returns the lab's end of the socket. The
// process has a session of its own, so that it survives an interrupt.
func startThawer(self string) (*os.File, error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	own := os.NewFile(uintptr(ends[0]), "lab")
	defer own.Close()
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr, cmd.ExtraFiles = append(os.Environ(), asThawer+"=1"), os.Stderr, []*os.File{own}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return os.NewFile(uintptr(ends[1]), "thawer"), cmd.Start()
}

// thawAfterLab thaws the file system that is frozen when the lab ends, and returns the exit status.
// The kernel does not do that, and a process that writes to a frozen file system cannot be killed.
// Each message of the lab has the descriptor of a disk to be frozen, or none once it is thawed.
func thawAfterLab() int {
	var frozen []int
	control := make([]byte, unix.CmsgSpace(4))
	for {
		n, controlBytes, _, _, err := unix.Recvmsg(thawerSocket, make([]byte, 1), control, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n == 0 {
			break
		}
		for _, disk := range frozen {
			_ = unix.Close(disk) // nothing was written
		}
		frozen = nil
		if messages, err := unix.ParseSocketControlMessage(control[:controlBytes]); err == nil && len(messages) > 0 {
			frozen, _ = unix.ParseUnixRights(&messages[0]) // the lab sends no other kind
		}
	}
	for _, disk := range frozen {
		if err := unix.IoctlSetInt(disk, ioctlThaw, 0); err != nil {
			fmt.Fprintln(os.Stderr, "chaos: thaw a stalled disk:", err)
			return 1
		}
	}
	return 0
}
