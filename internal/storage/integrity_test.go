package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// corruptedDir returns a directory whose log has a corrupt batch at offset 1, which the scrub has
// found.
func corruptedDir(t *testing.T, fsys *vfs.Mem, o DirOptions) (*Dir, *Log) {
	t.Helper()
	d := loaded(t, o)
	l := tenBatches(t, d, "t", 0)
	if err := fsys.Flip(l.Segments()[0].Path, 1500, 1); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Minute)
	wantRanges(t, l, "after the scrub", integrity.Span{From: 1, To: 2})
	return d, l
}

func wantRanges(t *testing.T, l *Log, when string, want ...integrity.Span) {
	t.Helper()
	var got []integrity.Span
	for _, r := range l.Integrity().Ranges {
		got = append(got, r.Span)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s the ranges are %+v, want %v", when, l.Integrity().Ranges, want)
	}
}

// TestCorruptionIsRemembered: the next scrub is two days away, and nobody reads the batch.
func TestCorruptionIsRemembered(t *testing.T) {
	for _, event := range []string{"restart", "power failure", "move", "move from a full disk"} {
		t.Run(event, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				if event == "move from a full disk" {
					fsys.Inject(func(op vfs.Op) error {
						if op.Kind == vfs.OpOpen && strings.HasPrefix(op.Path, "/data/a/") && strings.HasSuffix(op.Path, segment.TornSuffix) {
							return syscall.ENOSPC
						}
						return nil
					})
				}
				o := DirOptions{FS: fsys, Path: "/data/a"}
				d, l := corruptedDir(t, fsys, o)
				if strings.HasPrefix(event, "move") {
					o.Path = "/data/b"
					to := loaded(t, o)
					moved, err := beginMove(t, d, l, to).Finish(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					wantRanges(t, moved, "after the move", integrity.Span{From: 1, To: 2})
					closeClean(t, d)
					d = to
				}
				if event != "restart" {
					o.FS = fsys.Crash(0, nil)
				}
				closeClean(t, d)
				d = loaded(t, o)
				defer closeClean(t, d)
				wantRanges(t, d.Log(l.tp), "after a start", integrity.Span{From: 1, To: 2})
				if known := d.Log(l.tp).Integrity(); known.Ranges[0].Kind != integrity.Corrupt || known.HasShrunk(10) {
					t.Errorf("the range counts as missing, or as new: %+v", known.Ranges)
				}
			})
		})
	}
}

// TestStaleMarkerIsRemoved: another broker may have repaired or replaced the records.
func TestStaleMarkerIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, dirOptions(fsys))
		l := tenBatches(t, d, "t", 0)
		closeClean(t, d)
		marker := integrity.RangeName(0, integrity.Span{From: 1, To: 2})
		if err := createMarker(fsys, l.path, marker); err != nil {
			t.Fatal(err)
		}
		d = loaded(t, dirOptions(fsys))
		defer closeClean(t, d)
		if wantRanges(t, d.Log(l.tp), "after a start"); !missing(fsys, filepath.Join(l.path, marker)) {
			t.Error("the marker is still there")
		}
	})
}

// TestCorruptionOfFreshBatchIsFound: a batch that this process has written is sent unverified, but
// not uploaded, and not read for the broker itself or for a repair.
func TestCorruptionOfFreshBatchIsFound(t *testing.T) {
	for name, meet := range map[string]func(*Log) error{
		"upload":  func(l *Log) error { _, err := l.Export(0, 10); return err },
		"own use": func(l *Log) error { _, err := l.Batch(1, nil); return err },
		"repair": func(l *Log) error {
			l.Verify(0, 1<<20)
			_, err := l.Read(1, 1, l.End(), true)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				d := loaded(t, dirOptions(fsys))
				defer closeClean(t, d)
				l := tenBatches(t, d, "t", 0)
				overwrite(t, fsys, l.Segments()[0].Path, 1500, 7)
				if err := meet(l); !errors.As(err, new(*CorruptError)) {
					t.Errorf("got %v", err)
				}
				wantRanges(t, l, "afterwards", integrity.Span{From: 1, To: 2})
			})
		})
	}
}

// TestGapInRefetchedRecordsIsALoss: the log gets its truncated records again, except one. The
// leader epochs are the same, and still the truncation is not over.
func TestGapInRefetchedRecordsIsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, dirOptions(newMem(t)))
		defer closeClean(t, d)
		l := tenBatches(t, d, "t", 7)
		var batches [][]byte
		for _, offset := range []int64{2, 3, 5, 6} {
			b, err := l.Batch(offset, nil)
			if err != nil {
				t.Fatal(err)
			}
			batches = append(batches, b)
		}
		if err := l.TruncateTo(2); err != nil {
			t.Fatal(err)
		}
		if _, err := l.AppendAsFollower(slices.Concat(batches...)); err != nil {
			t.Fatal(err)
		}
		if len(d.Truncations()) != 1 || !slices.Equal(l.Integrity().Losses, []int64{4}) {
			t.Errorf("the integrity is %+v", l.Integrity())
		}
	})
}

func TestResetStart(t *testing.T) {
	fsys := trimmedDir(t, false)
	rewriteStart(t, fsys, 700)
	d, l := restarted(t, fsys)
	hidden, kept := l.ReadableStart(), l.StartOffset()
	if _, err := OpenStopped(fsys, l.path); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("beside the broker: %v", err)
	}
	closeClean(t, d)
	stopped, err := OpenStopped(fsys, l.path)
	if err != nil {
		t.Fatal(err)
	}
	change, err := stopped.ResetStart()
	if err == nil {
		err = change.Apply()
	}
	if _, again := stopped.ResetStart(); errors.Join(err, stopped.Close()) != nil || again == nil {
		t.Fatalf("the first time: %v; the second time: %v", err, again)
	}
	d, l = restarted(t, fsys)
	defer closeClean(t, d)
	if hidden != 700 || kept >= hidden || l.ReadableStart() != kept {
		t.Errorf("clients read from %d on, and did from %d on; the disk has the records from %d on", l.ReadableStart(), hidden, kept)
	}
}
