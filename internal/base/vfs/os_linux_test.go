package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceIsCountedInFragments(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{
		"ext4":             {Bsize: 4096, Frsize: 4096},
		"virtiofs":         {Bsize: 1 << 20, Frsize: 4096},
		"no fragment size": {Bsize: 4096},
	} {
		st.Blocks, st.Bfree, st.Bavail = 1000, 300, 250
		if total, free := spaceOf(&st); total != 950*4096 || free != 250*4096 {
			t.Errorf("%s: %d bytes, %d free; want %d, %d", name, total, free, 950*4096, 250*4096)
		}
	}
}
