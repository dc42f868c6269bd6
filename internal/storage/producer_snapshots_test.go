package storage

import (
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// No snapshot reaches the disk before the leader epochs below it, or before the markers of what it
// lacks, whichever caller writes it.
func TestSnapshotWaitsForWhatItReliesOn(t *testing.T) {
	for _, refused := range []string{epochFile, "ottla-unresolved"} {
		l := newRepairedLog(t, "tep")
		l.integrity.update(func(s *integrity.State) { s.InterruptAtEnd(0, 3) })
		l.disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.Contains(op.Path, refused) {
				return syscall.ENOSPC
			}
			return nil
		})
		p := l.Producers()
		p.queueSnapshot(3)
		if err := p.writeSnapshots(3); !segment.Exhausted(err) || !missing(l.disk, p.snapshotPath(3)) {
			t.Errorf("a snapshot is written without %s: %v", refused, err)
		}
		l.disk.Inject(nil)
		if err := p.writeSnapshots(3); err != nil || missing(l.disk, p.snapshotPath(3)) {
			t.Errorf("no snapshot is written after %s: %v", refused, err)
		}
	}
}
