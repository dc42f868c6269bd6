//go:build chaos

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"ottla/internal/cli"
	_ "ottla/test/assertions" // the nodes check their invariants
	"ottla/test/testenv"
)

// The test binary runs as four things. As go test starts it, it installs what is missing and
// starts itself again as the lab. The lab has processes, mounts and a network of its own, so the
// kernel removes all of it when the lab ends, however it ends. There the tests run, and they start
// the binary once more as each node. The fourth runs beside the lab: see [thawAfterLab].
const (
	asLab    = "TEST_AS_LAB"
	asOttla  = "TEST_AS_OTTLA"
	asThawer = "TEST_AS_THAWER"
)

func TestMain(m *testing.M) {
	switch {
	case os.Getenv(asOttla) != "":
		os.Exit(cli.Main())
	case os.Getenv(asThawer) != "":
		os.Exit(thawAfterLab())
	case os.Getenv(asLab) == "":
		os.Exit(startLab())
	}
	unix.CloseOnExec(thawerSocket)
	if err := errors.Join(mountLab(), connectNodes()); err != nil {
		os.Exit(notPossible(err))
	}
	os.Exit(m.Run())
}

// notPossible says that this machine does not let the lab be made, and returns the exit status.
// With LAB=optional that passes: .ci/run does not choose its machine.
func notPossible(err error) int {
	fmt.Fprintln(os.Stderr, "chaos: NOT RUN. The nodes need networks and mounts of their own, which root can make on most machines:", err)
	if os.Getenv("LAB") == "optional" {
		return 0
	}
	return 1
}

// startLab runs the tests in new namespaces and returns their exit status.
func startLab() int {
	err := testenv.Debian(context.Background(), "e2fsprogs", "iproute2", "strace")
	if err == nil {
		_, err = testenv.KafkaJars(context.Background())
	}
	if err == nil {
		_, err = testenv.RemoteStorage(context.Background(), "")
	}
	if flag.Parse(); err == nil && *verdictFlag != "" {
		err = installJudges(context.Background())
	}
	if err == nil && (*verdictFlag != "" || *soakFlag > 0) {
		_, err = testenv.Versitygw(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	self, err := os.Executable()
	if err != nil {
		panic(err) // there is one on Linux
	}
	thawer, err := startThawer(self)
	if err != nil {
		return notPossible(err)
	}
	runtime.LockOSThread() // Pdeathsig waits for the end of this thread
	lab := exec.Command(self, os.Args[1:]...)
	lab.Env = append(os.Environ(), asLab+"=1")
	lab.Stdout, lab.Stderr = os.Stdout, os.Stderr
	lab.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET, Pdeathsig: unix.SIGKILL}
	lab.ExtraFiles = []*os.File{thawer}
	if err := errors.Join(lab.Start(), thawer.Close()); err != nil {
		return notPossible(err)
	}
	_ = lab.Wait() // ProcessState says how it ended
	if !lab.ProcessState.Exited() {
		return 1
	}
	return lab.ProcessState.ExitCode()
}

// labDir is a file system in memory for everything that the nodes write. `ip netns` keeps its names
// there as well.
const labDir = "/run"

func mountLab() error {
	_, err := os.Stat("/dev/loop-control") // each node has a disk in a file
	return errors.Join(err, unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", labDir, "tmpfs", 0, "size=80%"))
}

// run runs a command of the system, given as its words.
func run(format string, args ...any) error {
	words := strings.Fields(fmt.Sprintf(format, args...))
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

// A host has an address in the lab's network. The nodes have the hosts of their ids.
type host int

// outside is the host of the test itself, and so of all clients.
const outside host = 0

func hosts() []host {
	all := []host{outside}
	for id := range nodes + 1 { // one more may join
		all = append(all, host(id+1))
	}
	return all
}

func (h host) ip() string { return fmt.Sprintf("10.0.0.%d", h+1) }

// mac returns the hardware address. Nobody has that of host nowhere.
func (h host) mac() string { return fmt.Sprintf("02:00:00:00:00:%02x", int(h)) }

const nowhere host = 255

// netns returns the option of ip for the host's network namespace.
func (h host) netns() string {
	if h == outside {
		return ""
	}
	return fmt.Sprintf("-n n%d", h)
}

func (h host) netnsPath() string { return fmt.Sprintf("%s/netns/n%d", labDir, h) }

func (h host) device() string {
	if h == outside {
		return "br0"
	}
	return "eth0"
}

// in changes a command so that it runs in the host's network.
func (h host) in(cmd *exec.Cmd) (*exec.Cmd, error) {
	nsenter, err := exec.LookPath("nsenter") // goes on as the command, under the same process id
	if err != nil {
		return nil, err
	}
	cmd.Path, cmd.Args = nsenter, append([]string{"nsenter", "--net=" + h.netnsPath()}, cmd.Args...)
	return cmd, nil
}

// openAt returns the socket that open makes in the network of a node's host.
func openAt[T any](h host, open func() (T, error)) (socket T, err error) {
	network, err := os.Open(h.netnsPath())
	if err != nil {
		return socket, err
	}
	defer network.Close()
	var thread sync.WaitGroup
	thread.Go(func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		if err = unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err == nil {
			socket, err = open()
		}
	})
	thread.Wait()
	return socket, err
}

// connectNodes makes a network for each node, and a bridge between them.
func connectNodes() error {
	err := run("ip link add br0 address %s type bridge", outside.mac())
	for _, h := range hosts() {
		if err == nil && h != outside {
			err = errors.Join(run("ip netns add n%d", h),
				run("ip link add v%d type veth peer name eth0 address %s netns n%d", h, h.mac(), h),
				run("ip link set v%d master br0 up", h))
		}
		if err == nil {
			err = errors.Join(run("ip %s link set lo up", h.netns()), run("ip %s link set %s up", h.netns(), h.device()),
				run("ip %s addr add %s/24 dev %s", h.netns(), h.ip(), h.device()))
		}
	}
	for _, from := range hosts() {
		for _, to := range hosts() {
			if err == nil && from != to {
				err = links.point(from, to, to)
			}
		}
	}
	return err
}

// links knows which hosts do not hear each other, or badly. Several faults may cut the same link.
var links network

type network struct {
	mu       sync.Mutex
	cuts     map[[2]host]int
	impaired sync.Map // of [2]host to impairment; the relay reads it without mu
}

// point has a host send its packets for another to a hardware address.
func (n *network) point(from, to, address host) error {
	return run("ip %s neigh replace %s lladdr %s dev %s nud permanent", from.netns(), to.ip(), address.mac(), from.device())
}

// cut loses all packets from one host to another, until restore is called as often. Neither side
// notices; connections just wait.
func (n *network) cut(from, to host) error { return n.change(from, to, 1) }

func (n *network) restore(from, to host) error { return n.change(from, to, -1) }

func (n *network) change(from, to host, by int) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cuts == nil {
		n.cuts = map[[2]host]int{}
	}
	link := [2]host{from, to}
	n.cuts[link] += by
	if n.cuts[link] > 0 {
		return n.point(from, to, nowhere)
	}
	if _, ok := n.impaired.Load(link); ok {
		return n.point(from, to, relay)
	}
	return n.point(from, to, to)
}
