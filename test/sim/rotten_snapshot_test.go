//go:build slow

package sim

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestSnapshotRots: a broker's snapshot of the metadata rots. The controllers have another, so the
// broker starts all the same.
func TestSnapshotRots(t *testing.T) {
	t.Parallel()
	for _, at := range []int64{30, 300} { // in its head, and behind that
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 1, 1)
			defer w.stopAll()
			n := w.brokers()[0]
			n.settings = map[string]string{"metadata.log.max.snapshot.interval.ms": "60000"}
			w.startAll()
			w.createTopic(n, "t")
			time.Sleep(2 * time.Minute)
			w.createTopic(n, "u")
			n.stop()
			const dir = "/data/__cluster_metadata-0"
			entries, err := n.fs.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			rotten := 0
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".checkpoint") {
					n.rot(filepath.Join(dir, e.Name()), at)
					rotten++
				}
			}
			if rotten == 0 {
				t.Fatal("there is no snapshot")
			}
			w.startAll()
			w.createTopic(n, "v")
		})
	}
}
