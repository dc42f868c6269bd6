//go:build slow

package sim

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestLeaderEpochsRot: all brokers are killed, and a digit rots in the leader epochs that one has
// of its log. The others are in sync with it again.
func TestLeaderEpochsRot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		w.leaderOf("r").stop()
		w.startAll()
		w.awaitInSync("r", 3)
		w.write("r", topic, "y")
		time.Sleep(70 * time.Second) // the segments are synced, and the checkpoints written
		leader := w.leaderOf("r")
		for _, n := range w.brokers() {
			if n != leader {
				n.kill()
			}
		}
		leader.kill()
		const file = "/data/r-0/leader-epoch-checkpoint"
		b, err := vfs.ReadFile(leader.fs, file)
		rotten := bytes.Replace(b, []byte("\n1 1\n"), []byte("\n9 1\n"), 1)
		if err != nil || bytes.Equal(b, rotten) {
			t.Fatalf("%s is %q, %v", file, b, err)
		}
		if err := vfs.WriteFileAtomic(leader.fs, file, rotten); err != nil {
			t.Fatal(err)
		}
		if err := leader.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x", "y"}})
	})
}
