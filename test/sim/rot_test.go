//go:build slow

package sim

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestRotIsMended: records rot on the disk of one broker, leader or follower. Soon it has them
// again, from another one, byte for byte.
func TestRotIsMended(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, 1, 3)
		for _, n := range w.nodes {
			n.settings = map[string]string{"log.segment.bytes": "1048576", "log.retention.ms": "-1"}
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 3, 2)
		const records = 25 // in three segments
		for i := range records {
			w.write("r", topic, fmt.Sprintf("%d %s", i, strings.Repeat("x", 100_000)))
		}
		time.Sleep(3 * time.Second) // until all is on the disks
		victim := w.brokers()[w.rng.IntN(3)]
		for range 1 + w.rng.IntN(3) {
			victim.rot("/data/r-0/00000000000000000000.log", int64(w.rng.IntN(900_000)))
		}
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		var first []byte
		for _, n := range w.brokers() {
			b, err := vfs.ReadFile(n.fs, "/data/r-0/00000000000000000000.log")
			if err != nil {
				t.Fatal(err)
			}
			if first == nil {
				first = b
			}
			if !bytes.Equal(b, first) {
				t.Errorf("seed %d: nodes %d and %d have different records; rot was on %d", seed, w.brokers()[0].id, n.id, victim.id)
			}
			for i := 0; i < records; { // a fetch gives what is in one segment
				got := n.readFrom(topic, int64(i))
				for _, value := range got {
					if !strings.HasPrefix(value, fmt.Sprint(i, " ")) {
						t.Fatalf("seed %d: node %d gives %.9s where record %d was to follow; rot was on %d", seed, n.id, value, i, victim.id)
					}
					i++
				}
				if len(got) == 0 {
					t.Fatalf("seed %d: node %d gives %d of %d records; rot was on %d", seed, n.id, i, records, victim.id)
				}
			}
		}
	})
}

// rot changes a byte of a file, as a disk may do by itself.
func (n *node) rot(path string, at int64) {
	n.w.t.Helper()
	f, err := n.fs.OpenReadWrite(path)
	if err != nil {
		n.w.t.Fatal(err)
	}
	defer f.Close()
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		n.w.t.Fatal(err)
	}
	b[0] ^= 0x55
	if _, err := f.WriteAt(b, at); err != nil {
		n.w.t.Fatal(err)
	}
}
