package storage

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
)

// failCreation has the creation of t-0 fail at its first operation of a kind.
func failCreation(t *testing.T, fsys *vfs.Mem, d *Dir, at vfs.OpKind) {
	t.Helper()
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == at && strings.Contains(op.Path, "/t-0") {
			return syscall.ENOSPC
		}
		return nil
	})
	defer fsys.Inject(nil)
	if _, err := d.Create("t", 0, topicID, testConfig()); err == nil {
		t.Fatal("created on a full disk")
	}
}

// TestDeleteUnfinishedKeepsRecords: a failed creation is no reason to delete the records that come
// to its path later, or that were there before.
func TestDeleteUnfinishedKeepsRecords(t *testing.T) {
	tp := topicpartition.ByName{Topic: "t"}
	for name, fill := range map[string]func(*testing.T, *vfs.Mem, vfs.OpKind) *Dir{
		"created at the next attempt": func(t *testing.T, fsys *vfs.Mem, at vfs.OpKind) *Dir {
			d := loaded(t, DirOptions{FS: fsys, Path: "/data/b"})
			failCreation(t, fsys, d, at)
			mustAppend(t, created(t, d, "t", topicID, testConfig()), 1, 10, 1)
			return d
		},
		"moved here": func(t *testing.T, fsys *vfs.Mem, at vfs.OpKind) *Dir {
			from, to, l := moving(t, fsys)
			mustAppend(t, l, 1, 10, 1)
			failCreation(t, fsys, to, at)
			if _, err := beginMove(t, from, l, to).Finish(t.Context()); err != nil {
				t.Fatal(err)
			}
			closeClean(t, from)
			return to
		},
		"there before": func(t *testing.T, fsys *vfs.Mem, _ vfs.OpKind) *Dir {
			from, to, l := moving(t, fsys)
			mustAppend(t, l, 1, 10, 1)
			closeClean(t, from)
			if err := fsys.Rename("/data/a/t-0", "/data/b/t-0"); err != nil {
				t.Fatal(err)
			}
			failCreation(t, fsys, to, vfs.OpOpen)
			return to
		},
	} {
		for _, at := range []vfs.OpKind{vfs.OpMkdir, vfs.OpOpen} {
			t.Run(name+"/"+string(at), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fsys := newMem(t)
					d := fill(t, fsys, at)
					if err := d.DeleteUnfinished(tp); err != nil {
						t.Fatal(err)
					}
					closeClean(t, d)
					d = loaded(t, DirOptions{FS: fsys, Path: "/data/b"})
					defer closeClean(t, d)
					if l := d.Log(tp); l == nil || l.End().Offset != 1 {
						t.Error("the record is gone")
					}
				})
			})
		}
	}
}

// TestLeftOutWithRecords: a start has no room for the first segments of three partitions. Just
// before a crash, the records of t-1 were quarantined, and those of t-2 were being swapped in.
func TestLeftOutWithRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		err := errors.Join(fsys.MkdirAll("/data/b/t-0", 0o755), fsys.MkdirAll("/data/b/t-1", 0o755), fsys.MkdirAll("/data/b/t-2", 0o755),
			vfs.WriteFileAtomic(fsys, "/data/b/t-0/"+epochFile, nil),
			vfs.WriteFileAtomic(fsys, "/data/b/t-2/00000000000000000000.log.swap", []byte("x")),
			vfs.WriteFileAtomic(fsys, "/data/b/t-1/00000000000000000000.log.0.946684800000.quarantine", []byte("x")))
		if err != nil {
			t.Fatal(err)
		}
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.HasSuffix(op.Path, ".log") || op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, ".swap") {
				return syscall.ENOSPC
			}
			return nil
		})
		d := loaded(t, DirOptions{FS: fsys, Path: "/data/b"})
		defer closeClean(t, d)
		if got := d.Unfinished(); len(d.Logs()) > 0 || !slices.Equal(got, []topicpartition.ByName{{Topic: "t"}}) {
			t.Errorf("%d logs are open, and %v unfinished; want none, and t-0", len(d.Logs()), got)
		}
	})
}
