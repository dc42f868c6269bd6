package storage

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/storage/segment"
)

// The last offset delta of a batch becomes smaller under a running broker. A reader of its records
// must not get the next batch, whose CRC is right.
func TestReadAtCorruptOffsetDelta(t *testing.T) { synctest.Test(t, readAtCorruptOffsetDelta) }

func readAtCorruptOffsetDelta(t *testing.T) {
	const delta = 23 // its position in a header
	for _, c := range []struct {
		at, offset int64
		value      byte
	}{{delta, 10, 0x80}, {delta + 3, 15, 1}} {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{Config: DefaultLogConfig()})
		pos := int64(mustAppend(t, l, 10, 10, 1).End.Pos)
		mustAppend(t, l, 10, 10, 1)
		mustAppend(t, l, 10, 10, 1)
		time.Sleep(time.Second) // the batches are no longer in memory
		overwrite(t, fsys, l.segments.files(0).Path(segment.LogSuffix), pos+c.at, c.value)
		s, err := l.Read(c.offset, 1<<20, l.End(), true)
		if !errors.As(err, new(*CorruptError)) || !l.Integrity().Lacks(10, 20) {
			t.Errorf("a read at %d begins at %d, %v; the ranges are %+v", c.offset, s.FirstOffset, err, l.Integrity().Ranges)
		}
		s.Release()
	}
}
