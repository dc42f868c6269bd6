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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/deploy/sandbox"
)

// patience is how long anything may take. A rolling update of all brokers takes the longest.
const patience = 6 * time.Minute

// A cluster is the Kubernetes of onKubernetes. Its methods do what an operator does, and end the
// test at an error.
type cluster struct {
	t     *testing.T
	box   *sandbox.Box
	nodes []string
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) file(name string) string { return filepath.Join(c.box.Dir, name) }

// write creates a file, and returns its path.
func (c *cluster) write(name, text string) string {
	c.t.Helper()
	c.must(os.WriteFile(c.file(name), []byte(text), 0o600))
	return c.file(name)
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
		case <-time.After(2 * time.Second):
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
	cmd := exec.CommandContext(c.t.Context(), "kubectl", args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w\n%s%s", err, out, &stderr)
	}
	return string(out), nil
}

// apply creates or replaces objects.
func (c *cluster) apply(manifest string) {
	c.t.Helper()
	_, err := c.tryKubectl([]byte(manifest), "apply", "--server-side", "--validate=false", "-f", "-")
	c.must(err)
}

// putSecret creates or replaces a Secret.
func (c *cluster) putSecret(name string, values map[string]string) {
	c.t.Helper()
	manifest, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name}, "stringData": values})
	c.must(err)
	c.apply(string(manifest))
}

func (c *cluster) helm(args ...string) {
	c.t.Helper()
	if out, err := helm(c.t, args...).CombinedOutput(); err != nil {
		c.t.Fatalf("helm %s: %v\n%s", strings.Join(args, " "), err, out)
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
	c.helm(append([]string{"upgrade", "ottla", chart, "--install", "--reuse-values"}, set(values...)...)...)
}

// awaitReady waits until the StatefulSets have exactly their pods, of the newest form, and ready.
func (c *cluster) awaitReady() {
	c.t.Helper()
	await(c.t, "all pods are updated and ready", func() error {
		var sets struct {
			Items []struct {
				Metadata struct{ Generation int }
				Spec     struct{ Replicas int }
				Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
			}
		}
		c.must(json.Unmarshal([]byte(c.kubectl("get", "statefulsets", "-o", "json")), &sets))
		for _, set := range sets.Items {
			s, want := set.Status, set.Spec.Replicas
			if s.ObservedGeneration != set.Metadata.Generation || s.Replicas != want || s.UpdatedReplicas != want || s.ReadyReplicas != want {
				return fmt.Errorf("%+v", set)
			}
		}
		// The status of a StatefulSet follows its pods a moment later.
		_, err := c.tryKubectl(nil, "wait", "--for", "condition=Ready", "--timeout", "0", "pods", "--all")
		return err
	})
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

// replaceVolume gives a pod a new, empty volume, as the manual says.
func (c *cluster) replaceVolume(name string) {
	c.t.Helper()
	c.kubectl("delete", "--wait=false", "pvc/data-"+name) // it goes with its pod
	c.deletePods("pod/" + name)
}

// drain drains nodes in turn, as an upgrade of Kubernetes does. Their volumes are local, so the
// pods return when their node is uncordoned. Only the disruption budgets hold up the next drain.
func (c *cluster) drain(nodes ...string) {
	c.t.Helper()
	for _, node := range nodes {
		c.kubectl("drain", node, "--timeout", patience.String())
		c.kubectl("uncordon", node)
	}
	c.awaitReady()
}

// process returns the id of a pod's process. The sandbox shows only its own processes.
func (c *cluster) process(name string) int {
	c.t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	c.must(err)
	for _, file := range files {
		command, _ := os.ReadFile(file) // the process may have ended
		if bytes.HasPrefix(command, []byte("/ottla\x00serve\x00")) && bytes.Contains(command, []byte("://"+name+".")) {
			id, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			c.must(err)
			return id
		}
	}
	c.t.Fatalf("%s has no process", name)
	return 0
}

// ottla runs a command in the first broker's container, and returns what it prints.
func (c *cluster) ottla(args ...string) []byte {
	c.t.Helper()
	return []byte(c.kubectl(append([]string{"exec", "ottla-broker-0", "--", "ottla", "--timeout", "1m"}, args...)...))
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
	before := c.pod("ottla-broker-2").Metadata
	c.kubectl(append([]string{"cordon"}, c.nodes...)...) // so its next pod stays pending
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
	c.kubectl(append([]string{"uncordon"}, c.nodes...)...)
	c.awaitReady()
}

// hasFeature reports whether a feature gate of Kubernetes is on.
func (c *cluster) hasFeature(name string) bool {
	c.t.Helper()
	return regexp.MustCompile(`kubernetes_feature_enabled\{name="` + name + `".*\} 1`).MatchString(c.kubectl("get", "--raw", "/metrics"))
}
