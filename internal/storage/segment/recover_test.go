package segment

import (
	"errors"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// Recovery truncates a torn .log file only after its indexes. Otherwise the next start would find
// nothing to truncate, and keep entries that lead into the batches appended since.
func TestTruncationEndsAtFailedIndex(t *testing.T) {
	for _, suffix := range []string{IndexSuffix, TimeIndexSuffix} {
		fsys := newMem(t)
		a := create(t, fsys, newCache(4), 0)
		fill(t, a, 0, 10)
		if err := a.Complete(); err != nil {
			t.Fatal(err)
		}
		torn := a.Size() - 1
		if err := a.truncateFile(LogSuffix, torn); err != nil {
			t.Fatal(err)
		}
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpTruncate && op.Path == a.Path(suffix) {
				return syscall.EIO
			}
			return nil
		})
		_, _, _, err := Recover(Recovery{Files: a.Files, Cache: newCache(4), Interval: 200, Size: torn, Batch: func(*record.Header) {}})
		if !errors.Is(err, syscall.EIO) {
			t.Fatalf("%s: recovery returned %v, want the disk's error", suffix, err)
		}
		if log, err := vfs.ReadFile(fsys, a.Path(LogSuffix)); err != nil || int64(len(log)) != torn {
			t.Errorf("%s: the .log file has %d bytes, want %d; error %v", suffix, len(log), torn, err)
		}
	}
}
