//go:build slow

package sim

import (
	"regexp"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
)

// TestLeaderEpochRots: a digit of the epoch rots that a broker last saw. It follows the controllers
// all the same.
func TestLeaderEpochRots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 1)
		n := w.brokers()[0]
		w.createTopic(n, "t")
		n.stop()
		const file = "/data/__cluster_metadata-0/quorum-state"
		b, err := vfs.ReadFile(n.fs, file)
		if err != nil {
			t.Fatal(err)
		}
		rotten := regexp.MustCompile(`"leaderEpoch":\d+`).ReplaceAll(b, []byte(`"leaderEpoch":9`))
		if err := vfs.WriteFileAtomic(n.fs, file, rotten); err != nil {
			t.Fatal(err)
		}
		w.startAll()
		w.createTopic(n, "u")
	})
}
