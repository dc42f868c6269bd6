package storage

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// pastOf returns the past of a log up to the end of its third segment, and that end.
func pastOf(t *testing.T, l *Log) (Past, int64) {
	t.Helper()
	next := l.Segments()[3].BaseOffset
	e, err := l.Export(next-1, next)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Release()
	return Past{Start: 20, Producers: e.Indexes.Producers, Epochs: e.Indexes.Epochs}, next
}

// remoteConfig is that of exported, for a log that is copied to remote storage.
func remoteConfig(l *Log) LogConfig {
	c := *l.Config()
	c.Remote = true
	return c
}

// follow appends the batches of a leader's log that a follower lacks.
func follow(t *testing.T, leader, follower *Log) {
	t.Helper()
	for follower.End().Offset < leader.End().Offset {
		b, err := leader.Batch(follower.End().Offset, nil)
		if err == nil {
			_, err = follower.AppendAsFollower(b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// checkBehind checks a log that begins at offset here, and has all of the leader's behind that.
func checkBehind(t *testing.T, leader, l *Log, offset int64) {
	t.Helper()
	if l.StartOffset() != 20 || l.LocalStart() != offset {
		t.Errorf("log begins at %d, and here at %d; want 20 and %d", l.StartOffset(), l.LocalStart(), offset)
	}
	for at := int64(20); at < leader.End().Offset; at += 10 {
		if got, want := l.Epochs().At(at), leader.Epochs().At(at); got != want {
			t.Errorf("offset %d is of leader epoch %d, not %d", at, got, want)
		}
	}
	if _, err := l.Read(offset-1, 1, l.End(), true); err != ErrRemote {
		t.Errorf("read what is in remote storage: %v", err)
	}
	if _, here := l.Aborted(offset-1, offset); here {
		t.Error("the log claims to know what is aborted in remote storage")
	}
	got, want := l.Producers().List(), leader.Producers().List()
	if !slices.Equal(got, want) {
		t.Errorf("producers are %+v, not %+v", got, want)
	}
}

// A replica that takes up the log behind what is in remote storage knows the producers. Apache's
// forgets them, and stores a repeated batch twice.
func TestStartBehind(t *testing.T) {
	leader := exported(t, vfs.NewMem())
	past, offset := pastOf(t, leader)
	l := open(t, newMem(t), LogOptions{Config: remoteConfig(leader)})
	mustAppend(t, l, 5, 10, 1) // of another time
	if err := l.StartBehind(past, offset); err != nil {
		t.Fatal(err)
	}
	b, h := build(t, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, BaseSequence: 140}}, 10, 10, 1)
	if a, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 2, Unverified: true}); err != nil || !a.Duplicate {
		t.Errorf("a repeated batch was appended: %+v, %v", a, err)
	}
	follow(t, leader, l)
	checkBehind(t, leader, l, offset)
}

// Wherever it is interrupted, a start finds the old log, an empty one that the leader will send to
// remote storage again, or one that knows all of its past.
func TestStartBehindIsInterrupted(t *testing.T) {
	leader := exported(t, vfs.NewMem())
	past, offset := pastOf(t, leader)
	c := remoteConfig(leader)
	o := DirOptions{Path: root, NodeID: 1, LogConfig: func(string) LogConfig { return c }}
	for _, keep := range []float64{0, 0.5, 1} {
		for stop := 1; ; stop++ {
			fsys := newMem(t)
			o.FS = fsys
			d := loaded(t, o)
			l, err := d.Create("t", 0, topicID, c)
			if err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, 5, 10, 1)
			if err := l.Flush(5); err != nil {
				t.Fatal(err)
			}
			crashed := crashBefore(fsys, stop, keep)
			err = l.StartBehind(past, offset)
			after := crashed()
			_ = d.Close(t.Context(), 1, false) // its disk is gone
			if after == nil {
				if err != nil {
					t.Fatal(err)
				}
				break
			}
			t.Run(fmt.Sprintf("operation %d, keeping %.1f", stop, keep), func(t *testing.T) {
				o.FS = after
				d := loaded(t, o)
				defer closeClean(t, d)
				l := d.Log(l.TopicPartition())
				if end := l.End().Offset; end < offset { // the leader no longer has what comes next
					if err := l.StartBehind(past, offset); err != nil {
						t.Fatal(err)
					}
				}
				l.raiseStart(past.Start) // the leader tells it with each answer
				follow(t, leader, l)
				checkBehind(t, leader, l, offset)
			})
		}
	}
}

// The note about remote storage is not removed, by an error or since the power is cut before that
// is durable. Then tombstones stay, and the next try removes it.
func TestRemoteEndedHalfWay(t *testing.T) {
	for name, failure := range map[string]error{"error": syscall.EIO, "power cut": nil} {
		t.Run(name, func(t *testing.T) {
			fsys, o := newMem(t), LogOptions{Config: DefaultLogConfig()}
			l := open(t, fsys, o)
			if err := errors.Join(l.Remote().Mark(), fsys.SyncDir("/data")); err != nil {
				t.Fatal(err)
			}
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpRemove {
					return failure
				}
				return nil
			})
			if err := l.ReleaseRemote(l.Config()); !errors.Is(err, failure) || l.Remote().MayHaveCopies() != (failure != nil) {
				t.Fatalf("error %v, want %v; remote storage is still to end: %v", err, failure, l.Remote().MayHaveCopies())
			}
			l = open(t, fsys.Crash(0, nil), o)
			if !l.Remote().MayHaveCopies() {
				t.Fatal("after a start the note is gone, and tombstones may go")
			}
			if err := l.ReleaseRemote(l.Config()); err != nil || l.Remote().MayHaveCopies() {
				t.Errorf("the second try leaves the note: %v", err)
			}
		})
	}
}
