package storage

import (
	"errors"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A log whose first records are in remote storage only has lost its producer snapshots. It does not
// guess whether a batch is a retry, also after a clean restart, until it has a snapshot again.
func TestRestoreProducers(t *testing.T) {
	leader, fsys := exported(t, vfs.NewMem()), newMem(t)
	past, offset := pastOf(t, leader)
	o := LogOptions{Config: remoteConfig(leader)}
	l := open(t, fsys, o)
	if err := l.StartBehind(past, offset); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.Close(), vfs.WriteFileAtomic(fsys, l.producers.snapshotPath(offset), []byte("corrupt"))); err != nil {
		t.Fatal(err)
	}
	retry := func() (Appended, error) {
		b, h := build(t, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, BaseSequence: 140}}, 10, 10, 1)
		return l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 2, Unverified: true})
	}
	o.Clean, o.StartOffset = true, past.Start
	for range 2 {
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(t, fsys, o)
		if a, err := retry(); !errors.Is(err, ErrProducersLoading) {
			t.Fatalf("a retry without the producer state: %+v, %v", a, err)
		}
	}

	if err := l.RestoreProducers([]byte("corrupt"), offset); err == nil || !l.producers.NeedsSnapshot() {
		t.Fatalf("a corrupt snapshot is accepted: %v", err)
	}
	if err := l.RestoreProducers(past.Producers, offset+1); err != nil || !l.producers.NeedsSnapshot() {
		t.Fatalf("a snapshot behind the log end is accepted: %v", err)
	}
	if err := l.RestoreProducers(past.Producers, offset); err != nil {
		t.Fatal(err)
	}
	if a, err := retry(); err != nil || !a.Duplicate {
		t.Errorf("a retry is not recognised: %+v, %v", a, err)
	}
	follow(t, leader, l)
	if got, want := l.Producers().List(), leader.Producers().List(); !slices.Equal(got, want) {
		t.Errorf("producers are %+v, not %+v", got, want)
	}
}
