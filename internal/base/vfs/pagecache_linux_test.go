package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestProbesSeeTheMiddle: a hole that was never read is not in the page cache, like evicted pages.
func TestProbesSeeTheMiddle(t *testing.T) {
	const size = 8 << 20
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	ok(t, err)
	defer f.Close()
	for _, off := range []int64{0, size - 1} {
		_, err := f.WriteAt([]byte{1}, off)
		ok(t, err)
	}
	for _, probe := range []func(int, int64, int64) error{countCached, countMapped} {
		is(t, probe(int(f.Fd()), 0, size), unix.EAGAIN)
	}
}
