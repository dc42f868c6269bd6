// Package targz writes .tar.gz files whose bytes depend on nothing but the files in them: not on
// the machine, its clock or its users. So whoever builds a release again can compare it.
package targz

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"slices"
	"time"
)

// A File is a file of an archive.
type File struct {
	Name       string // a slash path
	Executable bool
	Data       []byte
}

// dated is when all files seem to have changed. Some programs take no earlier date.
var dated = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)

// Write writes an archive of files, ordered by name.
func Write(w io.Writer, files []File) error {
	files = slices.SortedFunc(slices.Values(files), func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	zip, _ := gzip.NewWriterLevel(w, gzip.BestCompression) // which is a valid level
	out := tar.NewWriter(zip)
	for _, f := range files {
		h := tar.Header{Name: f.Name, Typeflag: tar.TypeReg, Mode: 0o644, Size: int64(len(f.Data)), ModTime: dated}
		if f.Executable {
			h.Mode = 0o755
		}
		if err := out.WriteHeader(&h); err != nil {
			return err
		}
		if _, err := out.Write(f.Data); err != nil {
			return err
		}
	}
	return errors.Join(out.Close(), zip.Close())
}
