package storage

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
)

// A removal that fails is reported, and tried again. The retry takes no path before its time.
func TestJanitorRetriesOnlyFailedRemovals(t *testing.T) {
	fsys := vfs.NewMem()
	for _, path := range []string{"/failing-delete", "/later-delete"} {
		noError(t, fsys.MkdirAll(path, 0o755))
	}
	j := &janitor{fs: fsys, logger: slog.New(slog.DiscardHandler), wake: make(chan struct{}, 1)}
	j.removeAfter(0, "/failing-delete")
	j.removeAfter(time.Hour, "/later-delete")
	fsys.Inject(func(op vfs.Op) error {
		if strings.HasPrefix(op.Path, "/failing-delete") {
			return syscall.EIO
		}
		return nil
	})
	j.remove(time.Now())
	if due := j.due("/"); len(due) != 1 || due[0].Duty != duty.Retention || !errors.Is(due[0].Err, syscall.EIO) {
		t.Errorf("due is %+v, want the failed removal", due)
	}

	fsys.Inject(func(vfs.Op) error { return nil })
	j.remove(time.Now().Add(duty.RetryGrace))
	if _, err := fsys.Stat("/failing-delete"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the retry, the path has the error %v", err)
	}
	if _, err := fsys.Stat("/later-delete"); err != nil {
		t.Errorf("a path was removed before its time: %v", err)
	}
	if due := j.due("/"); len(due) > 0 {
		t.Errorf("afterwards, due is %+v", due)
	}
}
