package storage

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
)

// A commit that ended after a truncation would call offsets durable that other records have taken.
func TestTruncationWaitsForCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(10, "t")
		release := make(chan struct{})
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && filepath.Base(op.Path) == journalFile {
				<-release
			}
			return nil
		})
		l, truncated := s.logs["t"], make(chan error, 1)
		l.SyncTo(mustAppend(t, l, 1, 10, 1).End.Offset)
		synctest.Wait()
		go func() { truncated <- l.TruncateTo(1) }()
		synctest.Wait()
		if end := l.End().Offset; end != 2 {
			t.Errorf("the log ends at %d during a commit up to 2", end)
		}
		close(release)
		s.must(<-truncated)
		synctest.Wait()
		if end, durable := l.End().Offset, l.DurableOffset(); end != 1 || durable != 1 {
			t.Errorf("the log ends at %d and is durable up to %d, want 1 for both", end, durable)
		}
	})
}
