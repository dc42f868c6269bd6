package storage

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// TestDiskFillsDuringChange: from each operation of a change on, the disk has no room for a while.
// The change fails or waits, and the directory stays online.
func TestDiskFillsDuringChange(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"exchange": func(l *Log) error {
			s := (*l.segments.Load())[0]
			return l.swapSegments([]*segment.Segment{s}, 0, (&segmentRepair{l: l, old: s, next: 2}).copyBatches)
		},
		"truncation":      func(l *Log) error { return l.TruncateTo(1) },
		"full truncation": func(l *Log) error { return l.TruncateFullyAndStartAt(10) },
		"start behind remote storage": func(l *Log) error {
			return l.StartBehind(Past{Producers: newReplay(0).Encode(), Epochs: []byte("0\n1\n0 0\n")}, 10)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := beforeExchange(t)
				for first := 1; changeWithoutRoom(t, x, first, change); first++ {
				}
			})
		})
	}
}

func TestDiskFillsDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for first, more := 1, true; more; first++ {
			disk := newMem(t)
			from, to, l := moving(t, disk)
			if _, err := send(t, l, 0, 0, 1, 0); err != nil {
				t.Fatal(err)
			}
			m := beginMove(t, from, l, to)
			refused := refuseRoom(disk, first)
			_, err := m.Finish(t.Context())
			more = *refused != ""
			if failure := errors.Join(from.health.err(), to.health.err()); failure != nil || !more && err != nil {
				t.Errorf("without room from %q on: error %v, and the directories' %v", *refused, err, failure)
			}
			disk.Inject(nil)
			_, _ = from.Close(t.Context(), 1, true), to.Close(t.Context(), 1, true) // a failure is reported above
		}
	})
}

// changeWithoutRoom makes a change under refuseRoom, and reports whether an operation has failed.
func changeWithoutRoom(t *testing.T, x exchanged, first int, change func(*Log) error) bool {
	disk := x.disk.Crash(1, nil)
	l := open(t, disk, x.o)
	defer l.abandon()
	refused := refuseRoom(disk, first)
	err := change(l)
	if failure := l.health.err(); failure != nil || *refused == "" && err != nil {
		t.Errorf("without room from %q on: error %v, and the directory's %v", *refused, err, failure)
	}
	return *refused != ""
}

// refuseRoom has the operations that need room fail for five seconds, from the one with the number
// first on. The result names that one, once there have been so many.
func refuseRoom(disk *vfs.Mem, first int) *string {
	var mu sync.Mutex
	n, until, refused := 0, time.Now().Add(5*time.Second), ""
	disk.Inject(func(op vfs.Op) error {
		if !slices.Contains([]vfs.OpKind{vfs.OpWrite, vfs.OpRename}, op.Kind) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		if n++; n < first || time.Now().After(until) {
			return nil
		}
		if n == first {
			refused = fmt.Sprint(op.Kind, " ", op.Path)
		}
		return syscall.ENOSPC
	})
	return &refused
}
