//go:build kubernetes

package sandbox

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestSandbox(t *testing.T) {
	Run(t, func(s *Setup) {
		private := t.TempDir()
		s.check(errors.Join(os.Chmod(private, 0o700), os.WriteFile(private+"/shared", []byte("text"), 0o644), os.WriteFile(private+"/other", nil, 0o644)))
		s.Share("file", private+"/shared")
	}, func(box *Box) {
		checkFiles(t, box.Shared["file"])
		if ids, err := os.ReadFile("/proc/self/uid_map"); err != nil || strings.Fields(string(ids))[1] == "0" {
			t.Errorf("the sandbox's root is the machine's: %s, error %v", ids, err)
		}
		interfaces, err := net.Interfaces()
		for _, i := range interfaces {
			if i.Flags&net.FlagUp != 0 != (i.Name == "lo") {
				t.Errorf("%s has the flags %v", i.Name, i.Flags)
			}
		}
		if err != nil {
			t.Error(err)
		}
		checkMachine(t, box)
	})
}

func checkFiles(t *testing.T, shared string) {
	if text, err := os.ReadFile(shared); string(text) != "text" {
		t.Errorf("the shared file has %q, error %v", text, err)
	}
	var mounted unix.Statfs_t
	if err := unix.Statfs(shared, &mounted); err != nil || mounted.Flags&unix.ST_RDONLY == 0 {
		t.Errorf("the shared file is not read-only, error %v", err)
	}
	if files, err := os.ReadDir(filepath.Dir(shared)); len(files) != 1 {
		t.Errorf("its private directory shows %v, error %v", files, err)
	}
}

// checkMachine shows that a machine can limit the memory of a container, as a kubelet does.
func checkMachine(t *testing.T, box *Box) {
	const script = `cd /sys/fs/cgroup
		if [ -d memory ]; then cd memory; limit=memory.limit_in_bytes; else limit=memory.max; fi
		mkdir pod; echo 67108864 >pod/$limit; echo 0 >pod/cgroup.procs
		echo $(uname -n) $(cat pod/$limit) $(grep -c :/pod$ /proc/self/cgroup) >/var/log/result`
	box.StartMachine(t, "node", func(int) {}, "sh", "-ec", script)
	for deadline := time.After(time.Minute); ; {
		result, _ := os.ReadFile(filepath.Join(box.Dir, "node/log/result")) // it may not be there yet
		if string(result) == "node 67108864 1\n" {
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			console, err := os.ReadFile(filepath.Join(box.Dir, "node/console"))
			t.Fatalf("the machine reports %q and printed %q, error %v", result, console, err)
		}
	}
}
