//go:build slow

package sim

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// TestCorruptMarkerIsRepaired: all brokers are killed, and on one of them, which may lead next, the
// first transaction's marker is corrupt beyond what its CRC can correct. Consumers read just the
// committed records, also from that broker.
func TestCorruptMarkerIsRepaired(t *testing.T) {
	t.Parallel()
	const path = "/data/r-0/00000000000000000000.log"
	for victim, fates := range []string{"cac", "acc", "cac"} {
		t.Run(fmt.Sprint(victim, fates), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startRemoteWorld(t, 3, nil, "remote.log.storage.system.enable=false")
				w.createReplicated("r", 3, 2)
				cl := w.teller("t")
				var want []string
				for i, fate := range fates {
					w.writeWithin(cl, fmt.Sprintf("%c%d", fate, i), nil, fate == 'c')
					if fate == 'c' {
						want = append(want, fmt.Sprint("c", i))
					}
				}
				cl.Close()
				time.Sleep(2 * time.Second)
				n := w.nodes[w.partitionOf("r").Replicas[victim]-1]
				for _, n := range w.brokers() {
					n.kill()
				}
				b, err := vfs.ReadFile(n.fs, path)
				if err != nil {
					t.Fatal(err)
				}
				first, _ := record.ParseHeader(b)
				for _, at := range []int{45, 60, 69} {
					n.rot(path, int64(first.Size()+at))
				}
				w.startAll()
				time.Sleep(time.Minute)
				for _, when := range []string{"with all brokers", "as the last broker"} {
					if got := w.committedUpTo("c2"); !slices.Equal(got, want) {
						t.Fatalf("%s: read %q, want %q", when, got, want)
					}
					for _, other := range w.brokers() {
						if other != n {
							other.stop()
						}
					}
				}
			})
		})
	}
}
