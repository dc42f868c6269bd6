//go:build kubernetes

package deploy

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla"
	"ottla/deploy/sandbox"
	"ottla/test/testenv"
)

// These tests disrupt a cluster of the chart's default values, as its operators do, while clients
// with default settings write.

// noticeable is the wait of a write that no planned disruption may cause.
const noticeable = 2 * time.Second

// lastRelease is the version that TestClusterUpgrade begins with.
const lastRelease = "0.13.0"

var runs = flag.Int("runs", 1, "how often each planned disruption is repeated")

func TestClusterUpdate(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		w := c.installAndWrite()
		for run := range *runs {
			w.within(noticeable, "all pods are updated", func() { c.upgrade(fmt.Sprintf("podLabels.run=run-%d", run)) })
			c.checkNeverLogged("voting without the controllers that do not respond")
		}
		w.check()
	}, withJava)
}

// TestClusterUpgrade begins with the chart and the image of the last release, and rolls back to
// them between the runs.
func TestClusterUpgrade(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.helm("install", "ottla", c.box.Shared["released chart"])
		c.awaitReady()
		c.createTopic()
		w := newWriters(c)
		for run := range *runs {
			if run > 0 {
				c.helm("rollback", "ottla", "1")
				c.awaitReady()
			}
			w.startInside()
			w.within(noticeable, "all pods get this release", func() { c.upgrade("image=ottla:" + ottla.Version) })
			w.stop()
		}
		w.check()
	}, withJava, withLastRelease)
}

func TestClusterDrain(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		w := c.installAndWrite()
		for run := range *runs {
			w.within(noticeable, "a controller's volume is replaced, and each node is drained", func() {
				replaced := fmt.Sprintf("ottla-controller-%d", run%3)
				node := c.pod(replaced).Spec.NodeName
				c.replaceVolume(replaced)
				others := slices.DeleteFunc(slices.Clone(c.nodes), func(other string) bool { return other == node })
				c.checkDrainWaits(others[0])
				c.drain(append(others, node)...)
			})
			c.ottla("cluster", "health")
		}
		w.check()
	}, withJava)
}

// TestClusterScaling has at least two runs, so that a broker returns after its removal. Each has a
// new topic, since the balancer leaves a partition alone for an hour after it has moved.
func TestClusterScaling(t *testing.T) {
	onKubernetes(t, func(c *cluster) {
		c.upgrade()
		c.addNodes(1)
		for range max(*runs, 2) {
			c.createTopic()
			w := newWriters(c)
			w.startInside()
			w.within(noticeable, "a fourth broker is added, leads partitions, and is removed", func() {
				c.upgrade("brokers.count=4")
				await(c.t, "the fourth broker leads a partition", func() error {
					if list := c.ottla("partition", "list", topic, "-o", "jsonl"); !strings.Contains(string(list), `"leader":3`) {
						return errors.New(string(list))
					}
					return nil
				})
				c.ottla("broker", "drain", "3", "--yes")
				c.upgrade("brokers.count=3")
				c.ottla("broker", "remove", "3", "--yes")
			})
			w.check()
			c.ottla("topic", "delete", topic, "--yes")
		}
	}, withJava)
}

// installAndWrite installs the chart with its default values, and starts writers in the cluster's
// network.
func (c *cluster) installAndWrite() *writers {
	c.t.Helper()
	c.upgrade()
	c.createTopic()
	w := newWriters(c)
	w.startInside()
	return w
}

// withLastRelease gives the sandbox the image and the chart of lastRelease, from the git history.
func withLastRelease(t *testing.T, s *sandbox.Setup) {
	var release struct{ Commit string }
	recorded, err := os.ReadFile("../test/acceptance/testdata/releases/" + lastRelease + "/release.json")
	if err = errors.Join(err, json.Unmarshal(recorded, &release)); err != nil {
		t.Fatal(err)
	}
	source, err := testenv.Dir("release-image", []byte(release.Commit), func(dir string) error {
		const script = `git -C .. archive "$1" | tar -x -C "$2" && make -C "$2" image`
		return testenv.Run(exec.CommandContext(t.Context(), "sh", "-c", script, "sh", release.Commit, dir))
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Share("released.tar", filepath.Join(source, "ottla.tar"))
	s.Share("released chart", filepath.Join(source, "deploy/helm/ottla"))
}

// checkDrainWaits shows that the disruption budget keeps the controller of a node, for now.
func (c *cluster) checkDrainWaits(node string) {
	c.t.Helper()
	_, err := c.tryKubectl(nil, "drain", node, "--pod-selector", "app.kubernetes.io/component=controller", "--timeout", "3s")
	if err == nil || !strings.Contains(err.Error(), "disruption budget") {
		c.t.Errorf("the drain of %s does not wait for the disruption budget: %v", node, err)
	}
}

// checkNeverLogged reports each present pod that has logged a message.
func (c *cluster) checkNeverLogged(message string) {
	c.t.Helper()
	for line := range strings.Lines(c.kubectl("logs", "--selector", "app.kubernetes.io/instance=ottla", "--prefix", "--tail=-1")) {
		if strings.Contains(line, message) {
			c.t.Error(line)
		}
	}
}
