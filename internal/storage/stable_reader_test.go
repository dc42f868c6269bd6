package storage

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

func TestStableReader(t *testing.T) {
	file := bytes.Repeat([]byte("1234567"), stableBlock/2) // three blocks and a half
	size := len(file)
	r := newStableReader(bytes.NewReader(file), int64(size))
	check := func(from, to int, want error) {
		t.Helper()
		b := make([]byte, to-from)
		n, err := r.ReadAt(b, int64(from))
		if !errors.Is(err, want) || !errors.Is(err, errBytesChanged) && !bytes.Equal(b[:n], file[from:min(to, size)]) {
			t.Errorf("bytes %d to %d: got %d and %v, want those of the file and %v", from, to, n, err, want)
		}
	}
	check(5, stableBlock+5, nil)
	check(0, size, nil)
	check(size-5, size+5, io.EOF)
	check(size, size+5, io.EOF)

	file[stableBlock]++
	check(0, stableBlock, nil)
	check(stableBlock-1, stableBlock+1, errBytesChanged)
	check(2*stableBlock, size, nil)
}
