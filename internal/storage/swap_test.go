package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// An exchanged is a disk with a log whose first segment, with an aborted transaction, is to be
// written anew.
type exchanged struct {
	disk *vfs.Mem
	o    LogOptions
}

func beforeExchange(t *testing.T) exchanged {
	t.Helper()
	x := exchanged{newMem(t), LogOptions{Path: "/data/t-0", Topic: "t", Config: patientConfig(), Logger: slog.New(slog.DiscardHandler)}}
	l := open(t, x.disk, x.o)
	defer l.abandon()
	_, err := send(t, l, 0, 0, 1, record.FlagTransactional)
	if err = errors.Join(err, endTxn(t, l, 0, 1, false), l.sealIf(func(*segment.Active) bool { return true })); err != nil {
		t.Fatal(err)
	}
	x.o.RecoveryPoint = l.DurableOffset()
	return x
}

// run exchanges the segment, and ends the process before the file operation with number stop. It
// returns what is left, nil if there were fewer. The operation with number refused finds no room.
func (x exchanged) run(t *testing.T, refused, stop int) (left *vfs.Mem) {
	t.Helper()
	disk := x.disk.Crash(1, nil)
	l := open(t, disk, x.o)
	defer l.abandon()
	n := 0
	disk.Inject(func(vfs.Op) error {
		switch n++; {
		case n == stop:
			left = disk.Crash(1, nil)
			return errDead
		case n > stop:
			return errDead
		case n == refused:
			return syscall.ENOSPC
		}
		return nil
	})
	s := (*l.segments.Load())[0]
	l.swapping.Lock()
	defer l.swapping.Unlock()
	_ = l.swapSegments([]*segment.Segment{s}, 0, (&segmentRepair{l: l, old: s, next: 2}).copyBatches)
	return left
}

// sound checks that the next start finds the aborted transaction: else its records would be read.
func (x exchanged) sound(t *testing.T, disk *vfs.Mem, format string, args ...any) {
	t.Helper()
	l := open(t, disk, x.o)
	defer l.abandon()
	if aborted := abortedIn(*l.segments.Load(), 0, 2); len(aborted) != 1 || len(contents(t, l)) != 2 {
		t.Fatalf(format+": aborted transactions are %+v", append(args, aborted)...)
	}
}

// The process is killed while a segment is exchanged, and the next start is killed, too.
func TestExchangeKilledTwice(t *testing.T) {
	x := beforeExchange(t)
	for first := 1; ; first++ {
		left := x.run(t, 0, first)
		if left == nil {
			return
		}
		for second := 1; ; second++ {
			disk := left.Crash(1, nil)
			killed := crashBefore(disk, second, 1)
			o := x.o
			o.FS = disk
			if l, err := OpenLog(o); err == nil {
				l.abandon()
			}
			again := killed()
			if again == nil {
				break
			}
			x.sound(t, again, "killed at operation %d of the exchange and %d of the next start", first, second)
		}
	}
}

// An exchange that finds no room is taken back, and the process is killed meanwhile.
func TestExchangeKilledWhenRefused(t *testing.T) {
	x := beforeExchange(t)
	for refused := 1; x.run(t, 0, refused) != nil; refused++ {
		for stop := refused + 1; ; stop++ {
			left := x.run(t, refused, stop)
			if left == nil {
				break
			}
			x.sound(t, left, "without room at operation %d, killed at %d", refused, stop)
		}
	}
}

// The disk gets full right when a compacted segment is to get its name. What it replaces makes
// room, and the directory does not go offline.
func TestExchangeEndsOnFullDisk(t *testing.T) {
	fsys := newMem(t)
	d := loaded(t, dirOptions(fsys))
	created, err := d.Create("t", 0, topicID, compactConfig())
	if err != nil {
		t.Fatal(err)
	}
	l := keyedLog{Log: created}
	for i := range 40 {
		l.put(t, fmt.Sprint(i%5))
	}
	full := false
	fsys.Inject(func(op vfs.Op) error {
		switch {
		case op.Kind == vfs.OpRemove && strings.HasSuffix(op.Path, deletedSuffix):
			full = false
		case op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, cleanedSuffix):
			full = true
		case full && op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, swapSuffix):
			return syscall.ENOSPC
		}
		return nil
	})
	l.compact(t)
	fsys.Inject(nil)
	sameTable(t, l.Log, l.all)
	closeClean(t, d)
}
