package targz

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"testing"
)

// TestWrite: tar reads the files back, and their order makes no difference.
func TestWrite(t *testing.T) {
	a, b := File{Name: "d/a", Data: []byte("text")}, File{Name: "d/b", Executable: true}
	var first, second bytes.Buffer
	if err := Write(&first, []File{a, b}); err != nil {
		t.Fatal(err)
	}
	if err := Write(&second, []File{b, a}); err != nil || !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Errorf("the same files in another order have other bytes, %v", err)
	}
	unzipped, err := gzip.NewReader(&first)
	if err != nil {
		t.Fatal(err)
	}
	in := tar.NewReader(unzipped)
	for _, want := range []File{a, b} {
		h, err := in.Next()
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		if err != nil || h.Name != want.Name || !bytes.Equal(data, want.Data) || h.FileInfo().Mode()&0o100 != 0 != want.Executable {
			t.Errorf("%s with %q, mode %o, %v; want %+v", h.Name, data, h.Mode, err, want)
		}
	}
	if _, err := in.Next(); err != io.EOF {
		t.Errorf("more than was written, %v", err)
	}
}
