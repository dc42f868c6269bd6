package segment

import (
	"errors"
	"log/slog"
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

// A crash takes the offset, the length and the leader epoch of an unsynced marker. Only one byte of
// the length differs, but this is a torn write and not corruption to repair.
func TestTornMarker(t *testing.T) {
	var content []byte
	for size := 0; len(content) != sectorSize-magicPos; size++ {
		content, _ = batchAt(t, 0, make([]byte, size))
	}
	next, _ := batchAt(t, 2, nil)
	content = append(record.AppendEndTxnBatch(content, 7, 0, record.EndTxnMarker{}, 1000), next...)
	clear(content[sectorSize-magicPos : sectorSize])
	f := Files{FS: newMem(t), Dir: dir}
	if err := vfs.WriteFileAtomic(f.FS, f.Path(LogSuffix), content); err != nil {
		t.Fatal(err)
	}
	cache := NewCache(4, slog.New(slog.DiscardHandler))
	_, end, damage, err := Recover(Recovery{Files: f, Cache: cache, Interval: 200, Size: int64(len(content)), Durable: 1, Batch: func(*record.Header) {}})
	if end != 1 || len(damage) > 0 || err != nil {
		t.Errorf("the log ends at %d, with corruption %v and error %v; want 1", end, damage, err)
	}
}
