//go:build slow

package sim

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestAllMetadataLogsAreLost: all controllers have lost the disk with the metadata log, and it was
// replaced. They found no new quorum: to its empty log all partitions would be strays. With the
// metadata of most of them the cluster goes on.
func TestAllMetadataLogsAreLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := combinedWorld(t, 1, 3)
		for _, n := range w.nodes {
			n.settings = map[string]string{"log.dirs": "/data/a", "metadata.log.dir": "/data/meta", "initial.broker.registration.timeout.ms": "10000"}
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		w.stopAll()
		for _, n := range w.nodes {
			if err := n.fs.Rename("/data/meta", "/data/backup"); err != nil {
				t.Fatal(err)
			}
			n.formatNew = []string{"/data/meta"}
		}
		for range 2 { // the second start finds the disks formatted
			var starting sync.WaitGroup
			for _, n := range w.nodes {
				starting.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					if err := n.start(ctx); err == nil {
						t.Errorf("node %d serves without the metadata", n.id)
					}
				})
			}
			starting.Wait()
			for _, n := range w.nodes {
				n.formatNew = nil
			}
		}
		for _, n := range w.nodes[:2] {
			if err := n.fs.RemoveAll("/data/meta"); err != nil {
				t.Fatal(err)
			}
			if err := n.fs.Rename("/data/backup", "/data/meta"); err != nil {
				t.Fatal(err)
			}
		}
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.nodes, topic, [][]string{{"x"}})
	})
}
