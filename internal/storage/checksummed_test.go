package storage

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
)

func TestChecksummedFileDetectsEveryFlipAndTruncation(t *testing.T) {
	fsys := vfs.NewMem()
	path := filepath.Join("/", "file")
	if _, err := readChecksummed(fsys, path); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("no file: %v", err)
	}
	if err := writeChecksummed(fsys, path, []byte("payload")); err != nil {
		t.Fatal(err)
	}
	if got, err := readChecksummed(fsys, path); err != nil || string(got) != "payload" {
		t.Fatalf("read %q, %v", got, err)
	}
	intact := encodeChecksummed([]byte("payload"))
	for bit := range 8 * len(intact) {
		flipped := slices.Clone(intact)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, b := range [][]byte{flipped, intact[:bit/8]} {
			if err := vfs.WriteFileAtomic(fsys, path, b); err != nil {
				t.Fatal(err)
			}
			if _, err := readChecksummed(fsys, path); !errors.As(err, new(*CorruptError)) {
				t.Fatalf("%x: %v, want a CorruptError", b, err)
			}
		}
	}
}
