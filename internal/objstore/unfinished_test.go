package objstore

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

func TestRemoveUnfinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		d := NewDirectory(fsys, "/s")
		leave := func(name string) {
			f, err := fsys.Create(name)
			if err != nil || f.Close() != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(d.Put(t.Context(), "t/data/a", strings.NewReader("x"), 1), d.Put(t.Context(), "t2/a", strings.NewReader("x"), 1)); err != nil {
			t.Fatal(err)
		}
		leave("/s/t/data/old.0123456789abcdef.unfinished")
		leave("/s/t2/other.0123456789abcdef.unfinished")
		time.Sleep(2 * time.Hour)
		leave("/s/t/data/new.0123456789abcdef.unfinished")
		for _, prefix := range []string{"t/", "missing/"} {
			if err := d.RemoveUnfinished(t.Context(), prefix, time.Now().Add(-time.Hour)); err != nil {
				t.Fatal(err)
			}
		}
		for name, stays := range map[string]bool{
			"/s/t/data/a": true, "/s/t/data/old.0123456789abcdef.unfinished": false,
			"/s/t/data/new.0123456789abcdef.unfinished": true, "/s/t2/other.0123456789abcdef.unfinished": true,
		} {
			if _, err := fsys.Stat(name); (err == nil) != stays {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
