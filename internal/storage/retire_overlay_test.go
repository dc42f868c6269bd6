package storage

import (
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
)

// lowerLayer renames no partition's directory, like overlayfs for those of a container image.
type lowerLayer struct{ vfs.FS }

func (l lowerLayer) Rename(from, to string) error {
	if strings.HasSuffix(to, deleteDirSuffix) {
		return syscall.EXDEV
	}
	return l.FS.Rename(from, to)
}

func TestDeleteInAnImageNamesTheCause(t *testing.T) {
	d := loaded(t, DirOptions{FS: lowerLayer{newMem(t)}})
	defer kill(t, d)
	if err := d.Delete(created(t, d, "a", topicID, testConfig())); err == nil || !strings.Contains(err.Error(), "put the log directory on a volume") {
		t.Error(err)
	}
}
