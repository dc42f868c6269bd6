//go:build kubernetes

// Package sandbox runs a test that needs root, such as one of kubelets or Podman, where it cannot
// change the machine.
//
// A sandbox has user, network, mount, PID, cgroup, UTS and IPC namespaces, and control groups of
// its own. Its root is an unprivileged user of the machine, so the kernel refuses it the machine's
// sysctls, firewall and control groups. It has no link to the machine's network, and its processes
// end with the test. Creating one takes Linux and root.
//
//	func TestEngine(t *testing.T) {
//		sandbox.Run(t, func(s *sandbox.Setup) {
//			s.Conda("docker-compose=2.40.3") // outside: install, build and share
//		}, func(box *sandbox.Box) {
//			… // inside, in another process
//		})
//	}
package sandbox

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// boxVariable is the environment variable that has the Box, as JSON, in a sandbox.
const boxVariable = "SANDBOX_BOX"

// A Box is a sandbox, as the test in it sees it.
type Box struct {
	// Dir is for state and logs. It is kept if the test fails.
	Dir string
	// Shared has the paths of [Setup.Share], by name.
	Shared map[string]string
	// Init is the program catatonit. It is static, so it can also be the program of an image.
	Init string
}

// Inside reports whether this process runs in a sandbox.
func Inside() bool { return os.Getenv(boxVariable) != "" }

// Run calls prepare, and then starts the test binary again in a new sandbox, where the same call of
// Run calls test. t is a top-level test, and fails if that one does. Both processes have the same
// flags and working directory.
func Run(t *testing.T, prepare func(*Setup), test func(*Box)) {
	t.Helper()
	if Inside() {
		var box Box
		if err := json.Unmarshal([]byte(os.Getenv(boxVariable)), &box); err != nil {
			t.Fatal(err)
		}
		test(&box)
		return
	}
	if os.Geteuid() != 0 {
		t.Fatal("run this test as root: only root can map the user ids of a sandbox, and give it control groups")
	}
	s := newSetup(t)
	prepare(s)
	if err := s.runTest(); err != nil {
		t.Fatalf("the test in the sandbox: %v; its state and logs are in %s", err, s.box.Dir)
	}
	s.check(os.RemoveAll(s.box.Dir))
}

// A Setup collects what a sandbox gets from the machine. Its methods end the test at an error.
type Setup struct {
	t        *testing.T
	box      Box
	visible  []string // paths of the machine
	programs []string // directories for the PATH
}

func newSetup(t *testing.T) *Setup {
	t.Helper()
	s := &Setup{t: t, box: Box{Shared: map[string]string{}}}
	dir, err := os.MkdirTemp("", "ottla-"+t.Name()+"-")
	s.check(err)
	s.check(errors.Join(os.Chmod(dir, 0o755), os.Chown(dir, firstID, firstID)))
	s.box.Dir = dir
	s.Debian("iproute2")
	s.box.Init = filepath.Join(s.Unpack("catatonit"), "usr/bin/catatonit")
	return s
}

func (s *Setup) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Share makes a file or directory readable in the sandbox, at the same absolute path, also below a
// private directory such as /root. Its own permissions must admit all users. The test finds the
// path in [Box.Shared].
func (s *Setup) Share(name, path string) {
	s.t.Helper()
	path, err := filepath.Abs(path)
	s.check(err)
	s.box.Shared[name] = path
	s.visible = append(s.visible, path)
}

// Programs shares a directory, and puts it on the sandbox's PATH.
func (s *Setup) Programs(dir string) {
	s.visible, s.programs = append(s.visible, dir), append(s.programs, dir)
}

// Installed shares the installation that a program of the machine's PATH belongs to, and puts its
// programs on the sandbox's PATH, which otherwise has only the system's own.
func (s *Setup) Installed(program string) {
	s.t.Helper()
	path, err := exec.LookPath(program)
	s.check(err)
	path, err = filepath.EvalSymlinks(path)
	s.check(err)
	s.shareInstallation(filepath.Dir(path))
}

// Conda installs a conda-forge package, given as name=version, and puts its programs on the PATH.
func (s *Setup) Conda(spec string) {
	s.t.Helper()
	bin, err := testenv.Conda(s.t.Context(), spec)
	s.check(err)
	s.shareInstallation(bin)
}

func (s *Setup) shareInstallation(bin string) {
	s.visible = append(s.visible, filepath.Dir(bin)) // its libraries too
	s.Programs(bin)
}

// Debian installs packages on the machine. For one that has a service, use [Setup.Unpack].
func (s *Setup) Debian(packages ...string) {
	s.t.Helper()
	s.check(testenv.Debian(s.t.Context(), packages...))
}

// Unpack extracts Debian's packages, without their dependencies, into a shared directory, which it
// returns. Their programs are on the PATH. No service is started, and none of the machine's, such
// as Docker's containerd, is replaced.
func (s *Setup) Unpack(packages ...string) (root string) {
	s.t.Helper()
	root, err := testenv.Dir(packages[0], []byte(strings.Join(packages, " ")), func(dir string) error {
		if err := testenv.Apt(s.t.Context(), dir, append([]string{"download"}, packages...)...); err != nil {
			return err
		}
		cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", `for deb in *.deb; do dpkg -x "$deb" .; rm "$deb"; done`)
		cmd.Dir = dir
		return testenv.Run(cmd)
	})
	s.check(err)
	s.visible = append(s.visible, root)
	s.programs = append(s.programs, filepath.Join(root, "usr/bin"), filepath.Join(root, "usr/sbin"))
	return root
}

// runTest runs the test in a new sandbox, to its end.
func (s *Setup) runTest() error {
	self, err := os.Executable()
	s.check(err)
	cwd, err := os.Getwd()
	s.check(err)
	box, err := json.Marshal(s.box)
	s.check(err)
	// go test's log of opened files is not the second process's to write.
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool { return strings.HasPrefix(arg, "-test.testlogfile") })
	m := &machine{
		name: filepath.Base(s.box.Dir), dir: filepath.Join(s.box.Dir, "sandbox"), unprivileged: true,
		visible: append(s.visible, self, cwd),
		command: slices.Concat([]string{s.box.Init, "--", self}, args, []string{"-test.count=1", "-test.run=^" + regexp.QuoteMeta(s.t.Name()) + "$"}),
		env: []string{
			boxVariable + "=" + string(box), "HOME=" + s.box.Dir, "TMPDIR=/var/tmp", "AWS_EC2_METADATA_DISABLED=true",
			"PATH=" + strings.Join(append(s.programs, "/usr/sbin", "/usr/bin", "/sbin", "/bin"), ":"),
		},
		output: s.t.Output(),
	}
	if err := m.start(func(int) {}); err != nil {
		return err
	}
	return m.wait()
}

// StartMachine runs a command in further namespaces and control groups within the sandbox, as if on
// a machine of its own that is called name. Its /var/lib and /var/log, and its output in the file
// console, are in the directory name of [Box.Dir]. connect is called before the command begins,
// with the id of a process in the new namespaces: it can move a network interface there. The
// machine ends with the test.
func (b *Box) StartMachine(t *testing.T, name string, connect func(pid int), command ...string) {
	t.Helper()
	dir := filepath.Join(b.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	console, err := os.Create(filepath.Join(dir, "console"))
	if err != nil {
		t.Fatal(err)
	}
	defer console.Close()
	m := &machine{name: name, dir: dir, command: append([]string{b.Init, "--"}, command...), env: os.Environ(), output: console}
	if err := m.start(connect); err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
}
