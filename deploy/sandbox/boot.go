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

	"golang.org/x/sys/unix"
)

// bootVariable is the environment variable that has the bootPlan, as JSON, in the first process of
// a machine.
const bootVariable = "SANDBOX_BOOT"

// A bootPlan says what the first process of a machine does.
type bootPlan struct {
	Hostname, Dir string
	Hierarchies   []string // see cgroup
	Command       []string
}

// During init the main goroutine stays on the main thread, as the unshare and exec of boot need.
func init() {
	text := os.Getenv(bootVariable)
	if text == "" {
		return
	}
	var plan bootPlan
	err := errors.Join(json.Unmarshal([]byte(text), &plan), os.Unsetenv(bootVariable))
	if err == nil {
		err = plan.boot()
	}
	fmt.Fprintln(os.Stderr, "sandbox:", err)
	os.Exit(1)
}

// boot furnishes the new namespaces, and replaces this program by the command. It returns only an
// error.
func (p bootPlan) boot() error {
	// The parent closes the input once this process is in the control groups that become its root.
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	err := errors.Join(
		unix.Unshare(unix.CLONE_NEWCGROUP),
		unix.Sethostname([]byte(p.Hostname)),
		mount("proc", "/proc", "proc", 0, ""),
		mount("sysfs", "/sys", "sysfs", 0, ""),
		mountCgroups(p.Hierarchies),
		mount("tmpfs", "/run", "tmpfs", 0, "mode=755"),
		os.Mkdir("/run/lock", 0o755),
		p.mountVar(),
		mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""), // for the volumes of containers
		os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0),
		exec.Command("ip", "link", "set", "lo", "up").Run())
	if err != nil {
		return err
	}
	return unix.Exec(p.Command[0], p.Command, os.Environ())
}

func (p bootPlan) mountVar() (err error) {
	for _, name := range []string{"lib", "log", "cache", "tmp"} {
		dir := filepath.Join(p.Dir, name)
		err = errors.Join(err, os.MkdirAll(dir, 0o755), mount(dir, "/var/"+name, "", unix.MS_BIND, ""))
	}
	return err
}
