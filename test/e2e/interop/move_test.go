//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Apache's tool moves a partition from one log directory to the other and back. What comes out is a
// log that Apache's broker takes over.
func TestMoveBetweenLogDirs(t *testing.T) {
	first, second, files := t.TempDir(), t.TempDir(), t.TempDir()
	dirs := "log.dirs=" + first + "," + second
	b := startBroker(t, first, dirs)
	b.create(t, "moved", 1, "segment.bytes=1048576")
	for i := range 30 {
		r := &kgo.Record{Topic: "moved", Value: fmt.Appendf(nil, "%d %100000d", i, i)}
		if err := b.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	want := b.read(t, "moved")
	for _, to := range []string{second, first, second} {
		file := filepath.Join(files, "move.json")
		text := fmt.Sprintf(`{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[1],"log_dirs":[%q]}]}`, to)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		tool := toolPackage + "reassign.ReassignPartitionsCommand --bootstrap-server " + b.address + " --reassignment-json-file " + file
		if out, status := runHosted(t, tool+" --execute"); status != 0 || !strings.Contains(out, "Successfully started log directory move") && !strings.Contains(out, "Successfully started partition reassignment") {
			t.Fatalf("exit status %d:\n%s", status, tail(out))
		}
		eventually(t, "the partition is in "+to, func() bool {
			out, _ := runHosted(t, tool+" --verify")
			return strings.Contains(out, "Reassignment of replica moved-0-1 completed successfully")
		})
		if _, err := os.Stat(filepath.Join(to, "moved-0", "partition.metadata")); err != nil {
			t.Error(err)
		}
		if got := b.read(t, "moved"); got != want {
			t.Errorf("in %s other records are read: %s", to, firstDifference(got, want))
		}
	}
	b.stop(t)
	apache := startApache(t, first, dirs)
	if got := apache.read(t, "moved"); got != want {
		t.Errorf("Apache reads other records: %s", firstDifference(got, want))
	}
}
