//go:build kubernetes

package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla"
	"ottla/test/testenv"
)

// patience is how long anything may take. A rolling update of all brokers takes the longest.
const patience = 5 * time.Minute

// A cluster is a Kubernetes control plane with three nodes, each a zone. Its pods are processes of
// this machine.
type cluster struct {
	t       *testing.T
	program string // controlplane, which is kubectl as well
	dir     string // of all state and logs; it stays until the next run
}

// newCluster builds Kubernetes, starts it, and gives its nodes the image of this release.
func newCluster(t *testing.T) *cluster {
	if os.Geteuid() != 0 {
		t.Fatal("run this as root: the pods get file systems of their own")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	programs := filepath.Join(cache, "ottla", "controlplane")
	c := &cluster{t: t, program: filepath.Join(programs, "controlplane"), dir: filepath.Join(os.TempDir(), "ottla-kubernetes")}
	if err := errors.Join(os.RemoveAll(c.dir), os.Mkdir(c.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	t.Logf("logs are in %s, those of the pods in kubelet/logs", c.dir)
	c.build(programs)
	c.buildImage()

	c.start("controlplane", c.program, "up", c.dir)
	c.await("the control plane is ready", func() error {
		printed, err := os.ReadFile(c.file("controlplane.out"))
		if err == nil && !bytes.HasPrefix(printed, []byte("ready")) {
			err = fmt.Errorf("it printed %q", printed)
		}
		return err
	})
	// What it mounts goes when it ends.
	c.start("kubelet", "unshare", "--mount", "--propagation", "private", filepath.Join(programs, "kubelet"), "-kubeconfig", c.kubeconfig(), "-dir", c.file("kubelet"), "-images", c.dir)
	return c
}

func (c *cluster) file(name string) string { return filepath.Join(c.dir, name) }
func (c *cluster) kubeconfig() string      { return c.file("kubeconfig") }

// build makes the control plane and the kubelet. If nothing has changed, that takes seconds.
func (c *cluster) build(dir string) {
	c.t.Helper()
	mod, err := os.ReadFile("controlplane/go.mod")
	if err != nil {
		c.t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(mod), "k8s.io/kubernetes v1.")
	version, _, _ := strings.Cut(after, "\n")
	minor, _, _ := strings.Cut(version, ".")
	const info = "k8s.io/component-base/version"
	flags := fmt.Sprintf("-s -w -X %s.gitVersion=v1.%s -X %[1]s.gitMajor=1 -X %[1]s.gitMinor=%[3]s", info, version, minor)
	cmd := exec.CommandContext(c.t.Context(), "go", "-C", "controlplane", "build", "-trimpath", "-ldflags", flags, "-o", dir+"/", ".", "./kubelet")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	c.run(cmd)
}

func (c *cluster) buildImage() {
	c.t.Helper()
	program := c.file("ottla")
	build := exec.CommandContext(c.t.Context(), "go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "ottla/cmd/ottla")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	c.run(build)
	c.run(exec.CommandContext(c.t.Context(), "go", "-C", "tools", "run", "./image", program, "ottla:"+ottla.Version, c.file("ottla_"+ottla.Version+".tar")))
}

func (c *cluster) run(cmd *exec.Cmd) {
	c.t.Helper()
	if err := testenv.Run(cmd); err != nil {
		c.t.Fatal(err)
	}
}

// start runs a program until the test ends.
func (c *cluster) start(name, program string, args ...string) {
	c.t.Helper()
	output, err := os.Create(c.file(name + ".out"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} // a test that is killed leaves nothing behind
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		_ = cmd.Wait()
	})
}

// await calls check until it returns no error.
func (c *cluster) await(what string, check func() error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("%s: not within %v: %v", what, patience, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// kubectl runs a command to its end, and returns what it prints.
func (c *cluster) kubectl(args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), c.program, append([]string{"kubectl", "--kubeconfig", c.kubeconfig()}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// upgrade installs the chart, or changes its values, each name=value. It returns when all pods are
// as they should be.
func (c *cluster) upgrade(values ...string) {
	c.t.Helper()
	cmd := helm(c.t.Context(), "upgrade", "ottla", chart, "--install", "--reuse-values", "--kubeconfig", c.kubeconfig(), "--set", "listen=$(POD_IP)")
	for _, v := range values {
		cmd.Args = append(cmd.Args, "--set", v)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("helm upgrade: %v\n%s", err, out)
	}
	c.awaitReady()
}

// awaitReady waits until all pods are there, of the newest form, and ready.
func (c *cluster) awaitReady() {
	c.t.Helper()
	for _, set := range []string{"ottla-controller", "ottla-broker"} {
		pods := []string{"pod/" + set + "-0", "pod/" + set + "-1", "pod/" + set + "-2"}
		for _, state := range []string{"create", "condition=Ready"} {
			c.kubectl(append([]string{"wait", "--for", state, "--timeout", patience.String()}, pods...)...)
		}
		c.kubectl("rollout", "status", "statefulset/"+set, "--timeout", patience.String())
	}
}

// A pod is what the control plane says of one.
type pod struct {
	Spec   struct{ NodeName string }
	Status struct {
		PodIP             string
		ContainerStatuses []struct {
			Ready        bool
			RestartCount int
			ContainerID  string
		}
	}
}

func (c *cluster) pod(name string) (p pod) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.kubectl("get", "pod", name, "-o", "json")), &p); err != nil {
		c.t.Fatal(err)
	}
	return p
}

// process returns the process number of a pod's container.
func (c *cluster) process(name string) int {
	c.t.Helper()
	process, err := strconv.Atoi(strings.TrimPrefix(c.pod(name).Status.ContainerStatuses[0].ContainerID, "process://"))
	if err != nil {
		c.t.Fatal(err)
	}
	return process
}

// ottla runs a command in the first broker's container, and returns what it prints. The kubelet
// here has no kubectl exec.
func (c *cluster) ottla(args ...string) []byte {
	c.t.Helper()
	const broker = "ottla-broker-0"
	enter := []string{"--target", strconv.Itoa(c.process(broker)), "--mount", "--root", "--wd", "/ottla", "-b", broker + ".ottla-nodes.default.svc:9092"}
	out, err := exec.CommandContext(c.t.Context(), "nsenter", append(enter, args...)...).Output()
	if err != nil {
		c.t.Fatalf("ottla %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// hang stops a pod's process, as if it hung, and returns when it was replaced.
func (c *cluster) hang(name string) {
	c.t.Helper()
	before := c.pod(name).Status.ContainerStatuses[0]
	if err := syscall.Kill(c.process(name), syscall.SIGSTOP); err != nil {
		c.t.Fatal(err)
	}
	c.await(name+" is restarted", func() error {
		if now := c.pod(name).Status.ContainerStatuses[0]; now.RestartCount == before.RestartCount || !now.Ready {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
}

// TestCluster installs the chart, and disturbs it while producers write with acks=all. At the end
// each acknowledged record is there once, in its order.
func TestCluster(t *testing.T) {
	c := newCluster(t)
	c.upgrade()
	w := startWriters(c)
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"all pods are restarted by an upgrade", func() { c.upgrade(`config.log\.retention\.hours=24`) }},
		{"a node is drained", func() {
			node := c.pod("ottla-broker-0").Spec.NodeName
			c.kubectl("drain", node, "--timeout", patience.String())
			c.awaitReady()
			c.kubectl("uncordon", node)
		}},
		{"a broker hangs", func() { c.hang("ottla-broker-1") }},
		{"a volume is lost", func() {
			c.kubectl("delete", "--wait=false", "pvc/data-ottla-broker-2") // it goes with its pod
			c.kubectl("delete", "pod/ottla-broker-2")
			c.awaitReady()
		}},
		{"an autoscaler comes, and finds enough brokers", w.autoscale},
		{"the load grows, and a broker is added and has its share", w.grow},
		{"the load falls, and the broker is drained and taken away", w.fall},
	} {
		began := time.Now()
		step.do()
		t.Logf("%s: took %v; a partition acknowledged nothing for up to %v", step.name, time.Since(began).Round(time.Second), w.longestWait().Round(time.Millisecond))
	}
	w.check()
}
