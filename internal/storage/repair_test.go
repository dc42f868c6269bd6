package storage

import (
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

// Repair takes rot out of sealed segments, which a start passes over, and leaves every other record
// as it was.
func TestRepair(t *testing.T) {
	for _, path := range []string{root, partition} {
		for _, clean := range []bool{true, false} {
			p := admit(t, clean, 600)
			p.flip(0, 10)
			p.flip(1, 60)
			p.remove(p.file(0, segment.IndexSuffix))
			losses := func() (n int) {
				if _, err := VerifyPath(p.fs, path, func(f Finding) {
					if f.Loss && filepath.Ext(f.Path) == segment.LogSuffix && f.Pos >= 0 {
						n++
					}
				}); err != nil {
					t.Fatal(err)
				}
				return n
			}
			if n := losses(); n < 2 {
				t.Fatalf("%d losses are found before", n)
			}
			if err := Repair(t.Context(), p.fs, path, slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
			if !p.exists(segment.TornSuffix) {
				t.Error("the rotten bytes are not kept")
			}
			p.recovers(prognosis{end: allBatch * perBatch, missing: []int{10, 60}, damage: []integrity.Span{{From: 100, To: 110}, {From: 600, To: 610}}})
		}
	}
}

// The machine stops at any file operation of a repair. The broker then finds every sound record,
// and the next repair comes to its end.
func TestRepairCrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	sick := admit(t, true, 600)
	sick.flip(0, 10)
	sick.flip(1, 60)
	want := prognosis{end: allBatch * perBatch, missing: []int{10, 60}, damage: []integrity.Span{{From: 100, To: 110}, {From: 600, To: 610}}}
	repair := func() error { return Repair(t.Context(), sick.fs, root, slog.New(slog.DiscardHandler)) }
	for _, c := range crashesDuring(t, sick.fs, []float64{0, 0.5, 1}, repair) {
		t.Run(c.when, func(t *testing.T) {
			p := *sick
			p.t, p.fs = t, c.disk
			d := loaded(t, dirOptions(p.fs))
			p.batchesAre(d.Logs()[0], want)
			closeClean(t, d)
			if err := Repair(t.Context(), p.fs, root, slog.New(slog.DiscardHandler)); err != nil {
				t.Fatal(err)
			}
			p.recovers(want)
		})
	}
}

func TestRepairOfWhatIsInUse(t *testing.T) {
	p := admit(t, true, 0)
	d := loaded(t, dirOptions(p.fs))
	if err := Repair(t.Context(), p.fs, root, slog.New(slog.DiscardHandler)); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("beside a broker: %v", err)
	}
	closeClean(t, d)
	if err := Repair(t.Context(), p.fs, "/data", slog.New(slog.DiscardHandler)); err == nil {
		t.Error("a directory that is no log directory was repaired")
	}
}

// A repair knows no settings, so it cannot tell that a log is not tiered. It keeps the leader
// epochs of remote storage, and writes no snapshot that lacks the producers there.
func TestRepairOfTieredLog(t *testing.T) {
	fsys := newMem(t)
	o := dirOptions(fsys)
	o.LogConfig = func(string) LogConfig { return copiedConfig() }
	d := loaded(t, o)
	l := created(t, d, "t", topicID, copiedConfig())
	appendInEpoch(t, l, 1, 1)
	appendInEpoch(t, l, 2, 3)
	if err := l.Flush(3); err != nil {
		t.Fatal(err)
	}
	l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 2})
	if _, err := l.Retain(time.Now(), 3); err != nil || l.LocalStart() != 2 {
		t.Fatalf("the local segments begin at %d (%v), want 2", l.LocalStart(), err)
	}
	kill(t, d)
	if err := errors.Join(fsys.Remove(l.producers.snapshotPath(2)), Repair(t.Context(), fsys, root, slog.New(slog.DiscardHandler))); err != nil {
		t.Fatal(err)
	}
	d = loaded(t, o)
	defer closeClean(t, d)
	l = d.Logs()[0]
	if l.StartOffset() != 0 || l.Epochs().At(0) != 1 || !l.Producers().NeedsSnapshot() {
		t.Errorf("the log starts at %d, with the leader epochs %v, and waits for a snapshot: %t; want 0, epoch 1 there, and true",
			l.StartOffset(), l.epochs.get(), l.Producers().NeedsSnapshot())
	}
}
