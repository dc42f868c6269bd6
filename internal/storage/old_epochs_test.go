package storage

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/leaderepoch"
)

// writeEpochs appends a record of one key in each of some leader epochs, and compacts the log.
// Epoch 3 has a key of its own, which stays.
func writeEpochs(t *testing.T, l *Log, from, to int32, forget bool) {
	t.Helper()
	for epoch := from; epoch < to; epoch++ {
		b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: l.End().Offset, LeaderEpoch: epoch})
		b.Append(record.Record{Timestamp: 1000, Key: fmt.Append(nil, epoch == 3), Value: make([]byte, 300)})
		if _, err := l.AppendAsFollower(b.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	flushErr := l.Flush(l.End().Offset)
	d, err := l.dirt(time.Now(), l.End().Offset)
	if err := errors.Join(flushErr, err, d.compact(context.Background(), CompactionConfig{Memory: 1 << 20, ForgetEpochs: forget})); err != nil {
		t.Fatal(err)
	}
}

// A log with two keys does not grow with its leader epochs, also across a restart.
func TestOldEpochsLevelOff(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{Config: compactConfig()})
	writeEpochs(t, l, 0, 100, true)
	size := l.Size()
	writeEpochs(t, l, 100, 400, true)
	if l.Size() > size {
		t.Errorf("the log has %d bytes after 400 epochs, and had %d after 100", l.Size(), size)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, fsys, LogOptions{Config: compactConfig(), Clean: true, RecoveryPoint: 400})
	epochs, firstRecent := l.BatchEpochs(), int64(400-leaderepoch.Recent)
	if len(epochs) != 2+leaderepoch.Recent || epochs[1] != (EpochStart{Epoch: 3, Offset: 3}) || epochs[2].Offset != firstRecent {
		t.Errorf("the epochs are %v, want the first, epoch 3, and the last %d", epochs, leaderepoch.Recent)
	}
	// The leader would take a follower that has diverged in epoch 3, up to here, for a prefix.
	if purged := l.Compaction().Marks().Purged; purged != firstRecent+1 {
		t.Errorf("the mark Purged is %d, want %d", purged, firstRecent+1)
	}
	if got := contents(t, l); len(got) == 0 || got[0].offset != 3 || len(l.Integrity().Ranges) > 0 {
		t.Errorf("the records are %v, and the damage is %v", got, l.Integrity().Ranges)
	}
}

// A follower that is copying needs the epochs ahead of it, and one of Apache Kafka needs all.
func TestOldEpochsStay(t *testing.T) {
	for name, c := range map[string]struct {
		forget   bool
		follower int64 // its offset
		kept     int64 // the first offset from which on each has its epoch
	}{
		"mixed cluster": {false, 100, 0},
		"follower":      {true, 50, 49},
	} {
		l := open(t, newMem(t), LogOptions{Config: compactConfig()})
		lease := l.Compaction().RenewCopyLease(2, c.follower)
		writeEpochs(t, l, 0, 100, c.forget)
		if got := l.Epochs().Between(c.kept, 100); int64(len(got)) != 100-c.kept || l.Compaction().RenewCopyLease(2, c.follower) != lease {
			t.Errorf("%s: the epochs from offset %d on are %v, or the lease has ended", name, c.kept, got)
		}
	}
}
