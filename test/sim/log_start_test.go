//go:build slow

package sim

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestOneDisksLogStartDoesNotSpread: the leader is killed, and its disk then says that the log
// starts at 9 and not at 1. Whether or not its checkpoint has a guard, each replica serves all
// records.
func TestOneDisksLogStartDoesNotSpread(t *testing.T) {
	t.Parallel()
	const file = "/data/log-start-offset-checkpoint"
	for _, guarded := range []bool{true, false} {
		t.Run(fmt.Sprint("guarded=", guarded), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 1, 3)
				topic := w.createReplicated("r", 3, 2)
				w.writeTen("r", topic)
				victim := w.leaderOf("r")
				w.deleteRecords(victim, "r", 1)
				time.Sleep(time.Minute)
				victim.kill()
				b, err := vfs.ReadFile(victim.fs, file)
				if err != nil || !bytes.HasSuffix(b, []byte("r 0 1\n")) {
					t.Fatalf("%s says %q, %v", file, b, err)
				}
				f, err := victim.fs.OpenReadWrite(file)
				if err == nil {
					_, err = f.WriteAt([]byte{'1' ^ 8}, int64(len(b)-2))
					_ = f.Close()
				}
				if err == nil && !guarded {
					err = victim.fs.Remove(file + ".tmp")
				}
				if err != nil {
					t.Fatal(err)
				}
				w.startAll()
				w.awaitInSync("r", 3)
				time.Sleep(2 * time.Second)
				if w.leaderOf("r") != victim {
					until(t, "elect the preferred leader", func() error { return w.tryElect(victim, "r", 0) })
				}
				w.write("r", topic, "last")
				time.Sleep(time.Minute)
				for _, n := range w.brokers() {
					if start := n.offset("r", -2); start != 1 || len(n.readFrom(topic, 1)) != 10 {
						t.Errorf("node %d starts at offset %d, or lacks records", n.id, start)
					}
				}
			})
		})
	}
}
