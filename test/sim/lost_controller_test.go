//go:build slow

package sim

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
)

const metadataDir = "/data/__cluster_metadata-0"

// TestControllerLosesItsLog: one of three controllers loses its metadata log. It refuses to start,
// the cluster goes on, and what the error advises works: the node comes back as a broker, and as a
// controller with a new directory id.
func TestControllerLosesItsLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		w.createTopic(w.brokers()[0], "before")
		n := w.controllers()[2]
		n.stop()
		n.loseDirectory(metadataDir)
		if err := n.start(t.Context()); err == nil || !strings.Contains(err.Error(), "process.roles=broker") {
			t.Fatalf("the start ended with %v, want an error that says how to go on", err)
		}
		w.createTopic(w.brokers()[0], "without-it")

		n.controller = false
		if err := n.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.createTopic(n, "through-it")
		w.heal()
		lost := w.directoryOf(n, n)
		w.compareLogs() // and stop all
		n.controller = true
		meta, err := vfs.ReadFile(n.fs, "/data/meta.properties")
		if err != nil {
			t.Fatal(err)
		}
		meta = regexp.MustCompile("directory.id=.*\n").ReplaceAll(meta, nil)
		if err := errors.Join(vfs.WriteFileAtomic(n.fs, "/data/meta.properties", meta), n.fs.RemoveAll(metadataDir)); err != nil {
			t.Fatal(err)
		}
		w.startAll()
		w.removeVoter(w.brokers()[0], n, lost)
		w.addVoter(w.brokers()[0], n)
		w.heal()
		w.compareLogs()
	})
}

// TestOnlyControllerLosesItsLog: the only controller loses its metadata log and refuses to start.
// What the error advises works: with the copy of a broker it goes on where that ends.
func TestOnlyControllerLosesItsLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		for _, name := range []string{"a", "b", "c"} {
			w.createTopic(w.brokers()[0], name)
		}
		w.heal()
		w.stopAll()
		n := w.nodes[0]
		n.loseDirectory(metadataDir)
		if err := n.start(t.Context()); err == nil || !strings.Contains(err.Error(), "from a broker") {
			t.Fatalf("the start ended with %v, want an error that says how to go on", err)
		}
		if err := n.fs.MkdirAll(metadataDir, 0o755); err != nil {
			t.Fatal(err)
		}
		entries, err := w.brokers()[0].fs.ReadDir(metadataDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			path := filepath.Join(metadataDir, e.Name())
			b, err := vfs.ReadFile(w.brokers()[0].fs, path)
			if err != nil {
				t.Fatal(err)
			}
			if err := vfs.WriteFileAtomic(n.fs, path, b); err != nil {
				t.Fatal(err)
			}
		}
		w.heal()
		w.createTopic(w.brokers()[1], "d")
		w.heal()
		w.compareLogs()
	})
}
