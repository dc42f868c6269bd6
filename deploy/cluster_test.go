//go:build kubernetes

package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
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

var (
	kubernetes = flag.String("kubernetes", "1.34.3", "a version of Kubernetes that conda-forge has, or a directory with kubectl and the servers of any other")
)

// etcd is the conda-forge package that the API server stores its objects in.
const etcd = "etcd=3.4.16"

// A cluster is a Kubernetes control plane with three nodes, each a zone. Its pods are processes of
// this machine.
type cluster struct {
	t   *testing.T
	dir string // of all state and logs; it stays until the next run
}

// newCluster starts Kubernetes, and gives its nodes the image of this release.
func newCluster(t *testing.T) *cluster {
	if os.Geteuid() != 0 {
		t.Fatal("run this as root: the pods get file systems of their own")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, dir: filepath.Join(os.TempDir(), "ottla-kubernetes", t.Name())}
	programs := *kubernetes
	if !filepath.IsAbs(programs) {
		programs = conda(t, "kubernetes-server="+programs) + ":" + conda(t, "kubernetes-client="+programs)
	}
	t.Setenv("PATH", strings.Join([]string{programs, conda(t, etcd), os.Getenv("PATH")}, ":"))
	if err := errors.Join(os.RemoveAll(c.dir), os.MkdirAll(c.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	t.Logf("logs are in %s, those of the pods in kubelet/logs", c.dir)
	// Kubernetes' client is large, and compiles faster without optimization.
	built := filepath.Join(cache, "ottla", "controlplane")
	c.run(exec.CommandContext(t.Context(), "go", "-C", "controlplane", "build", "-gcflags=k8s.io/...=-N -l", "-ldflags=-s -w", "-o", built+"/", ".", "./kubelet"))
	c.loadImage()

	c.start("controlplane", filepath.Join(built, "controlplane"), c.dir)
	await(c.t, "the control plane is ready", func() error {
		printed, err := os.ReadFile(c.file("controlplane.out"))
		if err == nil && !bytes.HasPrefix(printed, []byte("ready")) {
			err = fmt.Errorf("it printed %q", printed)
		}
		return err
	})
	// What it mounts goes when it ends.
	c.start("kubelet", "unshare", "--mount", "--propagation", "private", filepath.Join(built, "kubelet"), "-kubeconfig", c.kubeconfig(), "-dir", c.file("kubelet"), "-images", c.dir)
	return c
}

func (c *cluster) file(name string) string { return filepath.Join(c.dir, name) }
func (c *cluster) kubeconfig() string      { return c.file("kubeconfig") }

// loadImage puts the image where the kubelet looks for it.
func (c *cluster) loadImage() {
	c.t.Helper()
	program, image := c.file("ottla"), c.file("ottla_"+ottla.Version+".tar")
	if *imageFile != "" {
		c.run(exec.CommandContext(c.t.Context(), "cp", *imageFile, image))
		return
	}
	build := exec.CommandContext(c.t.Context(), "go", "build", "-trimpath", "-ldflags=-s -w", "-o", program, "ottla/cmd/ottla")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	c.run(build)
	c.run(exec.CommandContext(c.t.Context(), "go", "-C", "tools", "run", "./image", program, "ottla:"+ottla.Version, image))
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
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%s: not within %v: %v", what, patience, err)
		case <-time.After(time.Second):
		}
	}
}

// kubectl runs a command to its end, and returns what it prints.
func (c *cluster) kubectl(args ...string) string {
	c.t.Helper()
	out, err := c.tryKubectl(nil, args...)
	if err != nil {
		c.t.Fatalf("kubectl %s: %v", strings.Join(args, " "), err)
	}
	return out
}

// tryKubectl is like kubectl, with an input. The error has what the command printed.
func (c *cluster) tryKubectl(input []byte, args ...string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), "kubectl", append([]string{"--kubeconfig", c.kubeconfig(), "--cache-dir", c.file("cache")}, args...)...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // see start
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return string(out), nil
}

// putSecret creates or replaces a Secret.
func (c *cluster) putSecret(name string, values map[string]string) {
	c.t.Helper()
	manifest, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name}, "stringData": values})
	if err == nil {
		_, err = c.tryKubectl(manifest, "apply", "--validate=false", "-f", "-")
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// upgrade installs the chart, or changes its values, each name=value. It returns when all pods are
// as they should be.
func (c *cluster) upgrade(values ...string) {
	c.t.Helper()
	c.beginUpgrade(values...)
	c.awaitReady()
}

// beginUpgrade is like upgrade, but does not wait for the pods.
func (c *cluster) beginUpgrade(values ...string) {
	c.t.Helper()
	args := []string{"upgrade", "ottla", chart, "--install", "--reuse-values", "--kubeconfig", c.kubeconfig(), "--set", "listen=$(POD_IP)"}
	if out, err := helm(c.t, append(args, set(values...)...)...).CombinedOutput(); err != nil {
		c.t.Fatalf("helm upgrade: %v\n%s", err, out)
	}
}

// awaitReady waits until all pods are there, of the newest form, and ready.
func (c *cluster) awaitReady() {
	c.t.Helper()
	for _, name := range []string{"ottla-controller", "ottla-broker"} {
		c.kubectl("rollout", "status", "statefulset/"+name, "--timeout", patience.String())
		await(c.t, "the pods of "+name+" are ready", func() error {
			_, err := c.tryKubectl(nil, "wait", "--for", "condition=Ready", "pod/"+name+"-0", "pod/"+name+"-1", "pod/"+name+"-2")
			return err
		})
	}
}

// A pod is what the control plane says of one.
type pod struct {
	Metadata struct{ UID, DeletionTimestamp string }
	Spec     struct{ NodeName string }
	Status   struct {
		PodIP, HostIP     string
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

// deletePods deletes the pods that kubectl's arguments select, and returns when they are gone.
// kubectl's own wait can miss that, and never end, if a successor of the same name comes at once.
func (c *cluster) deletePods(which ...string) {
	c.t.Helper()
	const uids = "--output=jsonpath={..metadata.uid}"
	deleted := strings.Fields(c.kubectl(append([]string{"get", uids}, which...)...))
	c.kubectl(append([]string{"delete", "--wait=false"}, which...)...)
	await(c.t, "the deleted pods are gone", func() error {
		for _, uid := range strings.Fields(c.kubectl("get", "pods", uids)) {
			if slices.Contains(deleted, uid) {
				return fmt.Errorf("the pod with the UID %s is there", uid)
			}
		}
		return nil
	})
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

// ottla runs a command in the first broker's container, with that container's environment, and
// returns what it prints. The kubelet here has no kubectl exec.
func (c *cluster) ottla(args ...string) []byte {
	c.t.Helper()
	process := strconv.Itoa(c.process("ottla-broker-0"))
	env, err := os.ReadFile("/proc/" + process + "/environ")
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.CommandContext(c.t.Context(), "nsenter", append([]string{"--target", process, "--mount", "--root", "--wd", "/ottla", "--timeout", "1m"}, args...)...)
	// 127.0.0.1, the default, is not the pod's address here. The chart's variable overrides this.
	cmd.Env = append([]string{"OTTLA_BOOTSTRAP_SERVER=ottla.default.svc:9092"}, strings.Split(strings.TrimSuffix(string(env), "\x00"), "\x00")...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("ottla %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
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
	await(c.t, name+" is restarted", func() error {
		if now := c.pod(name).Status.ContainerStatuses[0]; now.RestartCount == before.RestartCount || !now.Ready {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
}

// upgradeWhileDown changes values while the first broker is down. No other broker may be stopped
// before that one is back.
func (c *cluster) upgradeWhileDown(values ...string) {
	c.t.Helper()
	nodes := []string{"node-a", "node-b", "node-c"}
	before := c.pod("ottla-broker-2").Metadata
	c.kubectl(append([]string{"cordon"}, nodes...)...) // so its next pod stays pending
	c.deletePods("pod/ottla-broker-0")
	c.kubectl("wait", "--for", "jsonpath={.status.currentHealthy}=2", "--timeout", patience.String(), "pdb/ottla-broker")
	c.beginUpgrade(values...)
	await(c.t, "the update is held up", func() error {
		if now := c.pod("ottla-broker-2").Metadata; now != before {
			c.t.Fatalf("a second broker was stopped: %+v is now %+v", before, now)
		}
		// With the feature gate MaxUnavailableStatefulSet the controller waits by itself.
		if c.hasFeature("MaxUnavailableStatefulSet") || strings.Contains(c.kubectl("get", "events"), "another pod of this StatefulSet is down") {
			return nil
		}
		return errors.New("the controller has not tried to stop a broker yet")
	})
	c.kubectl(append([]string{"uncordon"}, nodes...)...)
	c.awaitReady()
}

// hasFeature reports whether a feature gate of Kubernetes is on.
func (c *cluster) hasFeature(name string) bool {
	c.t.Helper()
	return regexp.MustCompile(`kubernetes_feature_enabled\{name="` + name + `".*\} 1`).MatchString(c.kubectl("get", "--raw", "/metrics"))
}
