package tiered

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// An impatientFS ends a loop that opens missing files again and again.
type impatientFS struct {
	vfs.FS
	misses int
}

func (d *impatientFS) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		if d.misses++; d.misses > 100 {
			return nil, errors.New("a missing file is opened again and again")
		}
	}
	return f, err
}

// An operator removes the cache of a running broker, to make room. The records are fetched again.
func TestCacheIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &impatientFS{FS: vfs.NewMem()}
		p := openPluginTopic(t, disk)
		remove := func() {
			p.reader.o.Segments.CloseIdle()
			if err := disk.RemoveAll("/data/" + storage.RemoteCacheDir); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			slice := p.read(t)
			slice.Release()
			remove()
		}
		if r, _, found, err := p.reader.FindTimestamp(t.Context(), p.log, 0); !found || r.Offset != 0 || err != nil {
			t.Errorf("the first record by timestamp: offset %d, found %t, %v", r.Offset, found, err)
		}
	})
}
