//go:build slow

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// clusterOf returns the cluster id on the node's disk; empty if there is none.
func (n *node) clusterOf() string {
	b, err := vfs.ReadFile(n.fs, "/data/meta.properties")
	if err != nil {
		return ""
	}
	for _, line := range strings.Split(string(b), "\n") {
		if id, ok := strings.CutPrefix(line, "cluster.id="); ok {
			return id
		}
	}
	return ""
}

// TestFormation starts new controllers at different times, and has one or two lose their power at
// any moment. Together they agree on one cluster.
func TestFormation(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, 3, 1)
		w.clusterID = ""
		var starting sync.WaitGroup
		callOff := make([]func(), len(w.nodes))
		for i, n := range w.nodes {
			late, cut := time.Duration(w.rng.IntN(2000))*time.Millisecond, int64(1+w.rng.IntN(60))
			starting.Go(func() {
				time.Sleep(late)
				if n.id <= 2 {
					callOff[i] = n.cutPowerAt(cut)
				}
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				defer cancel()
				_ = n.start(ctx) // which may fail, as the power does
			})
		}
		starting.Wait()
		for i, n := range w.nodes[:2] {
			if n.dark.Load() {
				n.crash()
			} else {
				callOff[i]()
				n.countOperations()
			}
		}
		w.startAll()
		defer w.stopAll()
		for _, n := range w.nodes {
			if id := n.clusterOf(); id == "" || id != w.nodes[0].clusterOf() {
				t.Errorf("seed %d: node %d belongs to cluster %q, node 1 to %q", seed, n.id, id, w.nodes[0].clusterOf())
			}
		}
		w.createTopic(w.brokers()[0], "t")
	})
}

// TestFormationWaitsForAll: no cluster forms without one of its controllers, nor beside one that
// exists already.
func TestFormationWaitsForAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 0)
		w.clusterID = ""
		within := func(d time.Duration, nodes ...*node) error {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			defer cancel()
			errs := make([]error, len(nodes))
			var starting sync.WaitGroup
			for i, n := range nodes {
				starting.Go(func() { errs[i] = n.start(ctx) })
			}
			starting.Wait()
			return errors.Join(errs...)
		}
		err := within(10*time.Second, w.nodes[0], w.nodes[1])
		if err == nil || !strings.Contains(err.Error(), "waiting for 3@node3:9093") {
			t.Errorf("two of three ended with %v", err)
		}
		if id := w.nodes[0].clusterOf() + w.nodes[1].clusterOf(); id != "" {
			t.Errorf("two of three made cluster %s", id)
		}
		if err := within(10*time.Second, w.nodes...); err != nil {
			t.Fatal(err)
		}
		defer w.stopAll()
		if log := w.log.String(); strings.Contains(log, "refused") {
			t.Errorf("the log speaks of a problem that there is not:\n%s", log)
		}

		w.nodes[2].stop()
		w.nodes[2].fs = emptyDisk(t)
		err = within(10*time.Second, w.nodes[2])
		if err == nil || !strings.Contains(err.Error(), "belongs to cluster "+w.nodes[0].clusterOf()) || !strings.Contains(err.Error(), "--format-new") {
			t.Errorf("a controller with an emptied disk ended with %v", err)
		}
	})
}

// TestFormationByBootstrapServers: the controllers that answer at
// controller.quorum.bootstrap.servers form a cluster, and know each other with the next start.
func TestFormationByBootstrapServers(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := bootstrapWorld(t, seed)
		w.clusterID = ""
		n := w.nodes[w.rng.IntN(3)]
		callOff := n.cutPowerAt(int64(1 + w.rng.IntN(60)))
		w.startAllBut(n)
		callOff()
		if n.dark.Load() {
			n.crash()
		} else {
			n.countOperations()
		}
		w.startAll()
		w.createTopic(w.brokers()[0], "a")
		w.stopAll()
		w.startAll()
		defer w.stopAll()
		w.createTopic(w.brokers()[0], "b")
	})
}

// TestFormationWithWrongNodeID: a node that runs under another's id is named.
func TestFormationWithWrongNodeID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 0)
		w.clusterID = ""
		w.nodes[2].settings = map[string]string{"node.id": "2"}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var starting sync.WaitGroup
		for _, n := range w.nodes {
			starting.Go(func() {
				if n.start(ctx) == nil {
					t.Errorf("node %d started", n.id)
				}
			})
		}
		starting.Wait()
		if want := "3@node3:9093 (node 2 responds there)"; !strings.Contains(w.log.String(), want) {
			t.Errorf("the log does not say %q:\n%s", want, &w.log)
		}
		w.stopAll()
	})
}

// TestFormationConfiguredDifferently: controllers that are to decide with others than their peers
// do not begin.
func TestFormationConfiguredDifferently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 0)
		w.clusterID = ""
		w.nodes[1].settings = map[string]string{"controller.quorum.voters": "1@node1:9093,2@node2:9093"}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var starting sync.WaitGroup
		errs := make([]error, 3)
		for i, n := range w.nodes {
			starting.Go(func() { errs[i] = n.start(ctx) })
		}
		starting.Wait()
		// The first node that notices stops. The others may then wait for it until the deadline.
		if text := fmt.Sprint(errs); slices.Contains(errs, nil) ||
			!strings.Contains(text, "controller 1 is configured with the controllers 1, 2, 3, this one with 1, 2") &&
				!strings.Contains(text, "controller 2 is configured with the controllers 1, 2, this one with 1, 2, 3") {
			t.Errorf("the starts ended with %s", text)
		}
		for _, n := range w.nodes {
			if id := n.clusterOf(); id != "" {
				t.Errorf("node %d belongs to cluster %s", n.id, id)
			}
		}
		w.stopAll()
	})
}
