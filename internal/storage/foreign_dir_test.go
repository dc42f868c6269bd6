package storage

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
)

// TestNameMakesNoPartition: neither a start, nor a creation, nor an offline command changes a
// directory that only has the name of a partition's.
func TestNameMakesNoPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, o := newMem(t), DirOptions{Path: "/data/a"}
		o.FS = fsys
		files := []string{"app.log", "old.deleted", "summary.csv", "upload.tmp"}
		err := errors.Join(fsys.MkdirAll("/data/a/reports-0", 0o755), fsys.MkdirAll("/data/a/node-2", 0o755))
		for _, name := range files {
			err = errors.Join(err, vfs.WriteFileAtomic(fsys, "/data/a/reports-0/"+name, []byte("text")))
		}
		if err != nil {
			t.Fatal(err)
		}
		d := loaded(t, o)
		if n := len(d.Logs()) + len(d.Unfinished()); n > 0 {
			t.Errorf("%d directories are taken for partitions", n)
		}
		if _, err := d.Create("reports", 0, topicID, testConfig()); err == nil || d.Err() != nil {
			t.Errorf("a creation in its place returns %v, and leaves the log directory with %v", err, d.Err())
		}
		closeClean(t, d)
		if err := Repair(t.Context(), fsys, o.Path, slog.New(slog.DiscardHandler)); err != nil {
			t.Error(err)
		}
		freer, err := OpenFreer(fsys, o.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer freer.Close()
		if found, err := freer.Leftovers(); len(found) > 0 || err != nil {
			t.Errorf("ottla log free would remove %v: %v", found, err)
		}
		for dir, want := range map[string][]string{"/data/a/reports-0": files, "/data/a/node-2": nil} {
			entries, err := fsys.ReadDir(dir)
			var got []string
			for _, e := range entries {
				got = append(got, e.Name())
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s has %v, want %v: %v", dir, got, want, err)
			}
		}
	})
}
