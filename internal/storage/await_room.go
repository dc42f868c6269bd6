package storage

import (
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// roomWait bounds the wait of awaitRoom. File systems that copy on write need space even for a
// rename, and regain that of removed files only with their next commit: Btrfs after up to 30 s.
const roomWait = 35 * time.Second

// awaitRoom runs a step of a change that cannot be undone any more, and repeats it while the disk
// is full. Such a change has made all its files before, so the step only renames them. The log
// waits meanwhile, as for a stalled disk. After an error only a start can finish the change.
func (h *home) awaitRoom(step func() error) error {
	backoff := sleep.Backoff{Min: time.Millisecond, Max: time.Second}
	for deadline := time.Now().Add(roomWait); ; time.Sleep(backoff.Next()) {
		err := step()
		if !vfs.Full(err) || !segment.Exhausted(err) || time.Now().After(deadline) { // an fsync is never retried
			return err
		}
		h.janitor.removeAll()
	}
}

// putInPlace gives the files of a segment their names without a mark. See awaitRoom.
func (l *Log) putInPlace(files segment.Files) error {
	return l.awaitRoom(func() error {
		_, err := files.Rename("")
		return err
	})
}
