package storage

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// Recovery trusts the leader-epoch checkpoint up to its last entry. So no batch is appended below
// an entry that the log has dropped: recovery would give it the epoch of the batch that was there.
func TestNoAppendBelowDroppedEpoch(t *testing.T) {
	restart := func(s *journalScript, disk *vfs.Mem) *Log {
		s.fsys, s.dirs = disk, loadJournalDirs(s.t, disk)
		return s.dirs[0].Log(journaledPartition)
	}
	// Each gets a log of three batches whose epoch 5 has none yet, and returns it with one batch.
	for name, shorten := range map[string]func(*journalScript, *Log) *Log{
		"two truncations": func(s *journalScript, l *Log) *Log {
			s.must(l.Flush(3))
			s.must(l.TruncateTo(3))
			s.must(l.TruncateTo(1))
			return l
		},
		"truncation after a restart": func(s *journalScript, _ *Log) *Log {
			closeClean(s.t, s.dirs[0])
			closeClean(s.t, s.dirs[1])
			l := restart(s, s.fsys)
			s.must(l.TruncateTo(1))
			return l
		},
		"power cut in a flush": func(s *journalScript, l *Log) *Log {
			var cut *vfs.Mem
			s.fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpSync && op.Path == journaledSegment {
					cut = s.fsys.Crash(0, nil)
				}
				return nil
			})
			s.must(l.Flush(3))
			kill(s.t, s.dirs...)
			return restart(s, cut)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newJournalScript(t)
				s.create("t", topicID)
				write := func(l *Log, epoch int32) {
					b, h := build(t, record.BatchOptions{}, 1, 10, 1)
					_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch})
					s.must(err)
				}
				l := s.logs["t"]
				write(l, 3)
				s.must(l.Flush(1))
				write(l, 3)
				write(l, 3)
				s.must(l.AssignEpoch(5, 3))
				write(shorten(s, l), 6)
				kill(t, s.dirs...)
				l = restart(s, s.fsys)
				defer kill(t, s.dirs...)
				if got := fmt.Sprint(l.epochs.get()); got != "[{3 0} {6 1}]" {
					t.Errorf("the log has the epochs %s", got)
				}
			})
		})
	}
}

// A flush saves the epochs that a trim has cut, and a crash brings the trimmed batches back. A
// follower whose last epoch is 1 must learn that it ends at offset 1, and not at the trim.
func TestEpochsOfUndoneTrim(t *testing.T) {
	for _, trim := range []int64{2, 3, 4} {
		synctest.Test(t, func(t *testing.T) {
			s := newJournalScript(t)
			s.create("t", topicID)
			l := s.logs["t"]
			for _, epoch := range []int32{1, 3, 3, 5} {
				b, h := build(t, record.BatchOptions{}, 1, 10, 1)
				_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch})
				s.must(err)
			}
			want := l.BatchEpochs()
			closeClean(t, s.dirs[0]) // so that no start reads these batches again
			closeClean(t, s.dirs[1])
			s.dirs = loadJournalDirs(t, s.fsys)
			l = s.dirs[0].Log(journaledPartition)
			_, err := l.DeleteRecordsBefore(trim)
			s.must(err)
			s.must(l.saveEpochs())
			crashed := s.fsys.Crash(0, nil)
			kill(t, s.dirs...)
			dirs := loadJournalDirs(t, crashed)
			defer kill(t, dirs...)
			if got := dirs[0].Log(journaledPartition).BatchEpochs(); !slices.Equal(got, want) {
				t.Errorf("after a trim to %d, the epochs are %v, want %v", trim, got, want)
			}
		})
	}
}
