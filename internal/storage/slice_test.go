package storage

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// A coldLog is a running log whose batches have one record each, and the same size.
type coldLog struct {
	*Log
	t       *testing.T
	fsys    *vfs.Mem
	stored  []storedBatch
	written []byte // all batches
}

func newColdLog(t *testing.T, batches, valueBytes int, sealed bool) *coldLog {
	c, fsys := testConfig(), newMem(t)
	c.SegmentBytes, c.IndexInterval = 1<<30, 4096
	l := &coldLog{Log: open(t, fsys, LogOptions{Config: c, Disk: iosched.New()}), t: t, fsys: fsys}
	for range batches {
		mustAppend(t, l.Log, 1, valueBytes, 1)
	}
	if sealed {
		noError(t, l.sealIf(func(*segment.Active) bool { return true }))
	}
	l.stored = storedBatches(t, fsys, l.Log)
	var err error
	l.written, err = vfs.ReadFile(fsys, l.stored[0].path)
	noError(t, err)
	time.Sleep(time.Second) // until no batch is served from memory
	return l
}

// flip changes a byte of the batch at an offset on the disk, and evicts the log.
func (l *coldLog) flip(offset int, at int64, mask byte) {
	noError(l.t, l.fsys.Flip(l.stored[offset].path, l.stored[offset].Pos+at, mask))
	l.fsys.DropCaches()
}

// sendAll returns the bytes of a slice as a fetch response has them.
func sendAll(s *Slice) ([]byte, error) {
	const step = 256 << 10
	var sent bytes.Buffer
	for at := 0; at < s.Size(); at += step {
		if _, err := s.SendRange(&sent, at, min(step, s.Size()-at)); err != nil {
			return nil, err
		}
	}
	if sent.Len() != s.Size() {
		return nil, fmt.Errorf("%d bytes were sent of a slice of %d", sent.Len(), s.Size())
	}
	return sent.Bytes(), nil
}

// consume reads as a client that checks no CRC. It returns the whole batches that it gets from an
// offset on, up to the end or the first error.
func (l *coldLog) consume(offset int64, maxBytes int) (got []byte, err error) {
	for offset < l.End().Offset {
		s, err := l.Read(offset, maxBytes, l.End(), true)
		if err != nil {
			return got, err
		}
		b, err := sendAll(&s)
		if s.Release(); err != nil {
			return got, err
		}
		had := len(got)
		for len(b) >= record.HeaderSize {
			h, err := record.ParseHeader(b)
			if err != nil {
				return got, err
			}
			if h.Size() > len(b) {
				break
			}
			got, b, offset = append(got, b[:h.Size()]...), b[h.Size():], h.NextOffset()
		}
		if len(got) == had {
			return got, errors.New("a response has no whole batch")
		}
	}
	return got, nil
}

// Whichever field of whichever batch becomes corrupt under a running log, a reader gets only the
// bytes that were written. A base offset or a leader epoch is restored. At other corruption the
// reader stops with an error, and the log reports the batch.
func TestBytesFromDiskAreVerified(t *testing.T) {
	t.Parallel()
	fields := []struct {
		name     string
		at       int64
		mask     byte
		restored bool
	}{
		{"record", 100, 4, false}, {"length", 10, 1, false}, {"magic", 16, 1, false}, {"last offset delta", 26, 2, false},
		{"raised base offset", 6, 64, true}, {"changed base offset", 7, 1, true}, {"leader epoch", 15, 2, true},
	}
	for _, shape := range []struct{ batches, valueBytes, maxBytes int }{{600, 1000, 300 << 10}, {6, 300 << 10, 700 << 10}, {9, 200, 1 << 20}} {
		for _, sealed := range []bool{false, true} {
			for _, f := range fields {
				for _, offset := range []int{0, shape.batches * 2 / 3, shape.batches - 1} {
					synctest.Test(t, func(t *testing.T) {
						name := fmt.Sprintf("%+v, sealed=%t, %s of the batch at %d", shape, sealed, f.name, offset)
						l := newColdLog(t, shape.batches, shape.valueBytes, sealed)
						noError(t, l.Flush(l.End().Offset))
						l.flip(offset, f.at, f.mask)
						got, err := l.consume(0, shape.maxBytes)
						want, ranges := l.written, l.Integrity().Ranges
						if !f.restored {
							want = want[:l.stored[offset].Pos]
						}
						if !bytes.Equal(got, want) {
							t.Fatalf("%s: the reader gets %d bytes, want the %d that were written; error %v", name, len(got), len(want), err)
						}
						if f.restored && (err != nil || len(ranges) > 0) {
							t.Fatalf("%s: error %v, ranges %v", name, err, ranges)
						}
						corrupt, ok := errors.AsType[*CorruptError](err)
						if !f.restored && (!ok || corrupt.Next != int64(offset+1) || len(ranges) != 1 || ranges[0].From != int64(offset)) {
							t.Fatalf("%s: error %v, ranges %v", name, err, ranges)
						}
					})
				}
			}
		}
	}
}

// A corrupt length that ends a batch at the end of its segment hides the batches after it. A reader
// of those must not pass over them.
func TestCorruptLengthHidesLastBatch(t *testing.T) {
	const batchBytes, lengthByte = 256, 10 // the second lowest of the length
	for _, sealed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := batch(t, 1, 100, 1)
			l := newColdLog(t, 4, 100+batchBytes-len(b), sealed)
			if size := l.stored[0].Size; size != batchBytes {
				t.Fatalf("a batch has %d bytes", size)
			}
			if sealed {
				mustAppend(t, l.Log, 1, 10, 1)
			}
			noError(t, l.Flush(l.End().Offset))
			l.flip(1, lengthByte, 2) // it seems to have two batches more
			s, err := l.Read(2, 1<<20, l.End(), true)
			defer s.Release()
			if err != nil || s.FirstOffset != 2 || !l.Integrity().Lacks(1, 2) {
				t.Errorf("sealed=%t: a read at 2 begins at %d, error %v; the ranges are %+v", sealed, s.FirstOffset, err, l.Integrity().Ranges)
			}
		})
	}
}

// Pages are evicted one by one, so the bytes from the disk may begin within a base offset.
func TestUnverifiedBytesBeginInHeader(t *testing.T) {
	const offsetByte = 7
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 6, 5000, true) // each batch but the first is in the index
		victim := l.stored[3]
		overwrite(t, l.fsys, victim.path, victim.Pos+offsetByte, 1)
		s, err := l.Read(0, 1<<20, l.End(), true)
		noError(t, err)
		defer s.Release()
		s.pin.Segment().MarkUnverified(victim.Pos+offsetByte, l.Size())
		if got, err := sendAll(&s); err != nil || !bytes.Equal(got, l.written) {
			t.Errorf("the reader gets other bytes than were written, error %v", err)
		}
	})
}

// A batch that is evicted between a read and its response is verified too. The response keeps its
// size. If the batch is the first, the response cannot be sent.
func TestEvictedBeforeResponse(t *testing.T) {
	copied := func(s *Slice) ([]byte, error) {
		b := make([]byte, s.Size())
		_, err := s.ReadInto(b)
		return b, err
	}
	for _, respond := range []func(*Slice) ([]byte, error){sendAll, copied} {
		for _, offset := range []int{0, 3, 9} {
			synctest.Test(t, func(t *testing.T) {
				l := newColdLog(t, 10, 100<<10, false)
				s, err := l.Read(0, 2<<20, l.End(), true)
				noError(t, err)
				defer s.Release()
				l.flip(offset, 5000, 1)
				got, err := respond(&s)
				if offset == 0 {
					if !errors.As(err, new(*CorruptError)) {
						t.Errorf("a response that begins with a corrupt batch has the error %v", err)
					}
					return
				}
				noError(t, err)
				intact := l.stored[offset].Pos
				if !bytes.Equal(got[:intact], l.written[:intact]) {
					t.Errorf("the batches before offset %d have changed", offset)
				}
				if h, err := record.ParseHeader(got[intact:]); err != nil || h.Size() <= len(got[intact:]) {
					t.Errorf("the rest of %d bytes begins with a batch of %d, error %v", len(got[intact:]), h.Size(), err)
				}
			})
		}
	}
}

// Bytes that are cached because something else has read them from the disk are not verified yet.
func TestLoadedByOthersIsVerified(t *testing.T) {
	for name, load := range map[string]func(l *coldLog){
		"a search": func(l *coldLog) {
			p, err := l.segments.active().Pin()
			noError(l.t, err)
			defer p.Release()
			_, err = p.FileFor(iosched.Upload).ReadAt(make([]byte, len(l.written)), 0)
			noError(l.t, err)
		},
		"an append to the last page": func(l *coldLog) {
			mustAppend(l.t, l.Log, 1, 10, 1)
			f, err := l.fsys.Open(l.stored[0].path)
			noError(l.t, err)
			f.Prefetch(0, int64(len(l.written))) // as the kernel does for the append
			noError(l.t, f.Close())
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newColdLog(t, 10, 200, false)
			l.flip(9, 100, 1)
			load(l)
			if got, err := l.consume(0, 1<<20); !errors.As(err, new(*CorruptError)) || !bytes.Equal(got, l.written[:l.stored[9].Pos]) {
				t.Errorf("after %s, the reader gets %d bytes and the error %v", name, len(got), err)
			}
		})
	}
}

// Bytes from the disk are loaded once and verified once. Fresh and verified ones are only sent.
func TestVerificationReadsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 1000, 16<<10, true)
		var loaded, read atomic.Int64
		l.fsys.Inject(func(op vfs.Op) error {
			switch {
			case !strings.HasSuffix(op.Path, segment.LogSuffix):
			case op.Kind == vfs.OpPrefetch:
				loaded.Add(int64(op.Bytes))
			case op.Kind == vfs.OpRead:
				read.Add(int64(op.Bytes))
			}
			return nil
		})
		pass := func() (fromDisk, copied int64) {
			got, err := l.consume(0, 1<<20)
			if err != nil || !bytes.Equal(got, l.written) {
				t.Fatalf("the reader gets %d of %d bytes, error %v", len(got), len(l.written), err)
			}
			return loaded.Swap(0), read.Swap(0)
		}
		size := int64(len(l.written))
		_, fresh := pass() // a Mem sends by reading
		l.fsys.DropCaches()
		if fromDisk, copied := pass(); fresh > size*11/10 || fromDisk < size || fromDisk > size*21/20 || copied-fresh > size*21/20 {
			t.Errorf("of %d bytes, a fresh read copies %d; a cold one loads %d, and copies %d", size, fresh, fromDisk, copied)
		}
		if fromDisk, copied := pass(); fromDisk > 0 || copied != fresh {
			t.Errorf("a second reader loads %d bytes and copies %d, want 0 and %d", fromDisk, copied, fresh)
		}
	})
}

// Reads that hang on the disk hold up no append, no read and no search of other bytes.
func TestHungReadsHoldNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newColdLog(t, 100, 16<<10, false)
		l.segments.active().MarkUnverified(0, l.Size())
		hung := make(chan struct{})
		l.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Off == 0 && strings.HasSuffix(op.Path, segment.LogSuffix) {
				<-hung
			}
			return nil
		})
		var readers sync.WaitGroup
		defer readers.Wait()
		defer close(hung)
		for range cap(l.scans) {
			readers.Go(func() { _, _ = l.consume(0, 1<<20) })
			readers.Go(func() { _, _, _, _, _ = l.OffsetForTimestamp(1) })
		}
		synctest.Wait()
		mustAppend(t, l.Log, 1, 10, 5)
		if got, err := l.consume(90, 1<<20); err != nil || !bytes.HasPrefix(got, l.written[l.stored[90].Pos:]) {
			t.Errorf("another reader gets %d bytes, error %v", len(got), err)
		}
		if offset, _, _, _, err := l.OffsetForTimestamp(6); err != nil {
			t.Errorf("another search finds offset %d, error %v", offset, err)
		}
	})
}

// The allocations of a verification do not grow with the number of batches.
func TestVerificationAllocations(t *testing.T) {
	l := open(t, newMem(t), LogOptions{Config: DefaultLogConfig()})
	for range 2000 {
		mustAppend(t, l, 1, 10, 1)
	}
	if n := testing.AllocsPerRun(3, func() { l.Verify(0, 1<<20) }); n > 100 {
		t.Errorf("a verification of 2,000 batches allocates %v times", n)
	}
}
