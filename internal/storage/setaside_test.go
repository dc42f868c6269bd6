package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// aside makes a partition of ten records that is set aside, and stops as a clean stop does. It
// returns what was set aside.
func aside(t *testing.T, fsys vfs.FS) SetAside {
	t.Helper()
	d := loaded(t, DirOptions{FS: fsys})
	l := created(t, d, "a", topicID, testConfig())
	mustAppend(t, l, 10, 10, 1)
	if err := d.MarkStray(l); err != nil {
		t.Fatal(err)
	}
	named := d.SetAside()
	closeClean(t, d)
	found, err := ListSetAside(fsys, root)
	if len(named) != 1 || len(found) != 1 || filepath.Base(found[0].Path) != named[0] {
		t.Fatalf("the directory calls %v set aside, and the disk holds %+v", named, found)
	}
	if err != nil || len(found) != 1 || found[0].Partition != (topicpartition.ByName{Topic: "a", Partition: 0}) || found[0].TopicID != topicID || found[0].Bytes == 0 {
		t.Fatalf("set aside are %+v (%v)", found, err)
	}
	return found[0]
}

// holds checks that the partition of aside is served again with all its records.
func holds(t *testing.T, fsys vfs.FS) {
	t.Helper()
	d := loaded(t, DirOptions{FS: fsys})
	defer closeClean(t, d)
	l := d.Log(topicpartition.ByName{Topic: "a", Partition: 0})
	if l == nil {
		t.Fatal("the partition that was adopted is not there")
	}
	if end, batches := l.End().Offset, offsets(t, l); end != 10 || len(batches) != 1 {
		t.Errorf("the partition that was adopted ends at %d and has batches at %v", end, batches)
	}
}

func TestAdopt(t *testing.T) {
	create := func(t *testing.T, fsys vfs.FS, id uuid.UUID, records int) {
		d := loaded(t, DirOptions{FS: fsys})
		defer closeClean(t, d)
		l := created(t, d, "a", id, testConfig())
		if records > 0 {
			mustAppend(t, l, records, 10, 1)
		}
	}
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T, fsys vfs.FS)
		refused string
	}{
		{"nothing took its name", func(*testing.T, vfs.FS) {}, ""},
		{"an empty one took its name", func(t *testing.T, fsys vfs.FS) { create(t, fsys, topicID, 0) }, ""},
		{"one with records took its name", func(t *testing.T, fsys vfs.FS) { create(t, fsys, topicID, 1) }, "has been written to"},
		{"one took its name of which recovery kept something", func(t *testing.T, fsys vfs.FS) {
			create(t, fsys, topicID, 0)
			if err := vfs.WriteFileAtomic(fsys, root+"/a-0/00000000000000000000.log.0.torn", []byte("x")); err != nil {
				t.Fatal(err)
			}
		}, "recovery kept"},
		{"another topic took its name", func(t *testing.T, fsys vfs.FS) { create(t, fsys, secondID, 0) }, "a former topic"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := newMem(t)
			s := aside(t, fsys)
			c.prepare(t, fsys)
			err := s.Adopt(fsys)
			if c.refused == "" {
				if err != nil {
					t.Fatal(err)
				}
				holds(t, fsys)
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("error %v, want one that says %q", err, c.refused)
			}
			if found, err := ListSetAside(fsys, root); err != nil || len(found) != 1 {
				t.Errorf("set aside are now %+v (%v)", found, err)
			}
		})
	}
	t.Run("a broker is running", func(t *testing.T) {
		fsys := newMem(t)
		s := aside(t, fsys)
		d := loaded(t, DirOptions{FS: fsys})
		defer closeClean(t, d)
		if err := s.Adopt(fsys); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("error %v, want vfs.ErrLocked", err)
		}
	})
}

// Compaction has left gaps between the segments of a partition. It comes back whole, also if the
// broker is killed after its next start.
func TestAdoptCompacted(t *testing.T) {
	fsys := newMem(t)
	o := DirOptions{FS: fsys, Path: root, NodeID: 1, LogConfig: func(string) LogConfig { return compactConfig() }}
	d := loaded(t, o)
	l := keyedLog{Log: created(t, d, "a", topicID, compactConfig())}
	for i := range 30 {
		l.put(t, []string{"often", fmt.Sprint("once-", i)}[i%2])
	}
	l.compact(t)
	want := contents(t, l.Log)
	if err := d.MarkStray(l.Log); err != nil {
		t.Fatal(err)
	}
	closeClean(t, d)
	found, err := ListSetAside(fsys, root)
	if err != nil || len(found) != 1 {
		t.Fatalf("set aside are %+v (%v)", found, err)
	}
	if err := found[0].Adopt(fsys); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		d = loaded(t, o)
		l := d.Log(found[0].Partition)
		if got := contents(t, l); !slices.Equal(got, want) || len(l.Integrity().Ranges) > 0 {
			t.Errorf("%d of %d records are there, damage %+v", len(got), len(want), l.Integrity().Ranges)
		}
		if err := d.Close(t.Context(), 1, false); err != nil {
			t.Fatal(err)
		}
	}
}

// An adoption that is interrupted can be done again, and loses nothing.
func TestAdoptAfterCrash(t *testing.T) {
	for stop := 1; ; stop++ {
		fsys := newMem(t)
		s := aside(t, fsys)
		crashed := crashBefore(fsys, stop, 1)
		err := s.Adopt(fsys)
		after := crashed()
		if after == nil {
			if err != nil {
				t.Fatal(err)
			}
			return
		}
		if d := loaded(t, DirOptions{FS: after}); d.Log(s.Partition) == nil {
			closeClean(t, d)
			if err := s.Adopt(after); err != nil {
				t.Fatalf("after a crash at operation %d: %v", stop, err)
			}
		} else {
			closeClean(t, d)
		}
		holds(t, after)
	}
}

func TestDiscard(t *testing.T) {
	fsys := newMem(t)
	s := aside(t, fsys)
	if err := s.Discard(fsys); err != nil {
		t.Fatal(err)
	}
	if left := dirs(t, fsys); len(left) > 0 {
		t.Errorf("%v are left", left)
	}
}
