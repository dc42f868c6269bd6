package errno

import (
	"io/fs"
	"net"
	"syscall"
	"testing"
)

func TestIs(t *testing.T) {
	const diskFullOnWindows = syscall.Errno(112) // EHOSTDOWN on Linux
	for _, c := range []struct {
		system string
		cause  syscall.Errno
		want   bool
	}{
		{"linux", syscall.ENOSPC, true},
		{"linux", syscall.EDQUOT, true},
		{"linux", diskFullOnWindows, false},
		{"windows", diskFullOnWindows, true},
		{"windows", syscall.ENOSPC, true}, // from our own code
		{"windows", 10048, false},
	} {
		err := &fs.PathError{Op: "write", Err: c.cause}
		if got := isOn(c.system, err, []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT}); got != c.want {
			t.Errorf("error %d on %s: got %t, want %t", c.cause, c.system, got, c.want)
		}
	}
}

func TestPortInUse(t *testing.T) {
	first, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if _, err := net.Listen("tcp", first.Addr().String()); !Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v, want EADDRINUSE", err)
	}
}
