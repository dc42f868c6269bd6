package objstore_test

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/test/stores"
)

func TestAcceptance(t *testing.T) {
	t.Run("memory", func(t *testing.T) { stores.Acceptance(t, objstore.NewDirectory(vfs.NewMem(), "/cold")) })
	t.Run("directory", func(t *testing.T) { stores.Acceptance(t, stores.Open(t, "file://"+filepath.ToSlash(t.TempDir())+"/")) })
}

// What is left of an upload whose process was killed goes with the object.
func TestDeleteWhatIsUnfinished(t *testing.T) {
	disk := vfs.NewMem()
	s := objstore.NewDirectory(disk, "/cold")
	disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove { // the process has ended by then
			return syscall.EIO
		}
		return nil
	})
	if err := s.Put(t.Context(), "a/b", strings.NewReader("x"), 1); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	disk.Inject(nil)
	if err := s.Delete(t.Context(), "a/b"); err != nil {
		t.Fatal(err)
	}
	if left, err := disk.ReadDir("/cold"); err != nil || len(left) > 0 {
		t.Errorf("left are %v, %v", left, err)
	}
}

// A disk that takes no file is an error at once, and nothing is left.
func TestPutWithoutRoom(t *testing.T) {
	disk := vfs.NewMem()
	s := objstore.NewDirectory(disk, "/cold")
	for _, kind := range []vfs.OpKind{vfs.OpOpen, vfs.OpWrite, vfs.OpSync, vfs.OpRename} {
		tries := 0
		disk.Inject(func(op vfs.Op) error {
			if op.Kind != kind {
				return nil
			}
			tries++
			return syscall.ENOSPC
		})
		if err := s.Put(t.Context(), "a/b", strings.NewReader("1"), 1); !errors.Is(err, syscall.ENOSPC) || tries != 1 {
			t.Errorf("%v fails: %v after %d tries", kind, err, tries)
		}
		disk.Inject(nil)
		if got := stores.List(t, s, ""); got != nil {
			t.Errorf("%v fails: found %v", kind, got)
		}
	}
}

// The commits of a log on the same disk never wait behind more than a piece of an object.
func TestPutWritesOutInPieces(t *testing.T) {
	disk, dirty, most := vfs.NewMem(), 0, 0
	disk.Inject(func(op vfs.Op) error {
		switch op.Kind {
		case vfs.OpWrite:
			dirty += op.Bytes
			most = max(most, dirty)
		case vfs.OpWriteback:
			dirty -= op.Bytes
		}
		return nil
	})
	s, object := objstore.NewDirectory(disk, "/cold"), strings.Repeat("0123456789", 300_000)
	if err := s.Put(t.Context(), "a", strings.NewReader(object), int64(len(object))); err != nil {
		t.Fatal(err)
	}
	if most > 256<<10 {
		t.Errorf("%d bytes were dirty at once", most)
	}
	if got, err := stores.Get(t.Context(), s, "a", 0, int64(len(object))); err != nil || string(got) != object {
		t.Errorf("read %d bytes of %d, with error %v", len(got), len(object), err)
	}
}

func TestDirectoryRefusesNames(t *testing.T) {
	s := objstore.NewDirectory(vfs.NewMem(), "/cold")
	for _, name := range []string{"", ".", "../b", "/a", "a//b"} {
		if err := s.Put(t.Context(), name, strings.NewReader(""), 0); err == nil {
			t.Errorf("%q was taken", name)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	for address, want := range map[string]string{
		"/var/lib/cold":               "names no object store",
		"gs://bucket":                 "names no object store",
		"file://var/cold":             "three slashes",
		"azblob://cold?sv=1&sig=hush": "has a secret",
		"s3://co ld":                  "is not a valid object store URL",
	} {
		if _, err := objstore.Open(address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
}

// The URL is no secret: DescribeConfigs and the log show it. So it must not have any.
func TestOpenRefusesCredentials(t *testing.T) {
	for _, address := range []string{"s3://id:hush@cold", "s3://id:hu/sh@cold", "s3://cold?endpoint=https://id:hush@store", "s3://cold?endpoint=id:hush%40store"} {
		if _, err := objstore.Open(address); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") || strings.Contains(err.Error(), "id:hu") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// An interruptedReader calls a function before each read.
type interruptedReader struct {
	io.ReaderAt
	before func()
}

func (r interruptedReader) ReadAt(p []byte, off int64) (int, error) {
	r.before()
	return r.ReaderAt.ReadAt(p, off)
}

func TestOverlappingPutsLeaveWholeObjects(t *testing.T) {
	disk := vfs.NewMem()
	one, other := objstore.NewDirectory(disk, "/cold"), objstore.NewDirectory(disk, "/cold")
	reads := 0
	data := interruptedReader{strings.NewReader("11"), func() {
		if reads++; reads == 1 {
			if err := other.Put(t.Context(), "a", strings.NewReader("2222"), 4); err != nil {
				t.Error(err)
			}
		}
		if got, err := stores.Get(t.Context(), other, "a", 0, 4); string(got) != "2222" {
			t.Errorf("during a Put the object is %q, %v", got, err)
		}
	}}
	if err := one.Put(t.Context(), "a", data, 2); err != nil {
		t.Fatal(err)
	}
	if got, err := stores.Get(t.Context(), other, "a", 0, 2); string(got) != "11" {
		t.Errorf("after the Put the object is %q, %v", got, err)
	}
}
