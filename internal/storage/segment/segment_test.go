package segment

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/test/testenv"
)

const dir = "/data/t-0"

func newMem(t testing.TB) *vfs.Mem {
	t.Helper()
	fsys := vfs.NewMem()
	if err := errors.Join(fsys.MkdirAll(dir, 0o755), fsys.SyncDir("/"), fsys.SyncDir("/data")); err != nil {
		t.Fatal(err)
	}
	return fsys
}

func newCache(max int) *Cache { return NewCache(max, slog.New(slog.DiscardHandler)) }

func create(t testing.TB, fsys vfs.FS, c *Cache, base int64) *Active {
	t.Helper()
	a, err := Create(Files{FS: fsys, Dir: dir, Base: base}, c, 200)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// batchAt builds a batch of one record, with its offset for a timestamp.
func batchAt(t testing.TB, offset int64, value []byte) ([]byte, record.Header) {
	t.Helper()
	b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: offset})
	b.Append(record.Record{Timestamp: offset, Value: value})
	raw := b.Bytes()
	h, err := record.ParseHeader(raw)
	if err != nil {
		t.Fatal(err)
	}
	return raw, h
}

// fill appends batches of one record each for offsets [from, to).
func fill(t testing.TB, a *Active, from, to int64) {
	t.Helper()
	for offset := from; offset < to; offset++ {
		if b, h := batchAt(t, offset, []byte("a value of some bytes")); true {
			if _, err := a.Append(b, h); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// holds checks that the segment has a batch for each offset in [from, to), and finds it by offset
// and by timestamp.
func holds(t testing.TB, s *Segment, from, to int64) {
	t.Helper()
	step := int64(1)
	if testenv.Sampled() && to-from > 1000 {
		step = 13
	}
	for offset := from; offset < to; offset += step {
		p, err := s.Pin()
		if err != nil {
			t.Fatal(err)
		}
		h, _, err := p.Find(offset, s.Size())
		p.Release()
		if err != nil || h.BaseOffset != offset {
			t.Fatalf("offset %d of [%d, %d) is found at %d, %v", offset, from, to, h.BaseOffset, err)
		}
		r, _, found, err := s.FindTimestamp(offset, from)
		if err != nil || !found || r.Offset != offset {
			t.Fatalf("timestamp %d of [%d, %d) is found at %d (%v), %v", offset, from, to, r.Offset, found, err)
		}
	}
	if largest, err := s.LargestTimestamp(); err != nil || largest != to-1 {
		t.Errorf("the largest timestamp is %d, want %d (%v)", largest, to-1, err)
	}
}

// A readCounter counts the reads from files that are opened through it.
type readCounter struct {
	vfs.FS
	reads int
}

type countedFile struct {
	vfs.File
	of *readCounter
}

func (c *readCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return countedFile{f, c}, err
}

func (c *readCounter) OpenReadWrite(name string) (vfs.File, error) {
	f, err := c.FS.OpenReadWrite(name)
	return countedFile{f, c}, err
}

func (f countedFile) ReadAt(b []byte, pos int64) (int, error) {
	f.of.reads++
	return f.File.ReadAt(b, pos)
}

// Large batches have an index entry each. A lookup that passed over several would read all their
// headers, for each fetch.
func TestLookupOfLargeBatches(t *testing.T) {
	fsys := &readCounter{FS: newMem(t)}
	a := create(t, fsys, newCache(100), 0)
	value := make([]byte, 64<<10)
	const n = 100
	for offset := range int64(n) {
		b, h := batchAt(t, offset, value)
		if _, err := a.Append(b, h); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Complete(); err != nil { // its index goes to its file
		t.Fatal(err)
	}
	p, err := a.Pin()
	if err != nil {
		t.Fatal(err)
	}
	defer p.Release()
	fsys.reads = 0
	for offset := range int64(n) {
		if h, _, err := p.Find(offset, a.Size()); err != nil || h.BaseOffset != offset {
			t.Fatal(h.BaseOffset, err)
		}
	}
	if fsys.reads > 2*n { // the batch before, whose entry is the last up to the offset, and its own
		t.Errorf("%d lookups took %d reads", n, fsys.reads)
	}
}

// A segment can be read while it is written, once it is sealed, and when it is opened again from
// its files alone.
func TestLife(t *testing.T) {
	fsys, c := newMem(t), newCache(100)
	a := create(t, fsys, c, 1000)
	fill(t, a, 1000, 3000)
	holds(t, a.Segment, 1000, 3000)
	sync, err := a.BeginSync()
	if err != nil {
		t.Fatal(err)
	}
	if err := sync.Done(sync.File.Sync()); err != nil { // most of the index goes to its file
		t.Fatal(err)
	}
	if n := len(a.mu.index.marks); n > int(a.Size()/markDistance)+1 {
		t.Errorf("%d marks are kept", n)
	}
	holds(t, a.Segment, 1000, 3000)
	fill(t, a, 3000, 3100)
	holds(t, a.Segment, 1000, 3100)
	a.AddAborted(AbortedTxn{ProducerID: 7, FirstOffset: 1010, LastOffset: 1020, LastStableOffset: 1021})
	sealed, err := a.Seal()
	if err != nil {
		t.Fatal(err)
	}
	holds(t, sealed, 1000, 3100)
	holds(t, a.Segment, 1000, 3100) // for those who still have it

	// It has no path built in: the same bytes under another name are the same segment.
	copied := sealed.Files
	copied.Mark = ".cleaned"
	for _, suffix := range []string{LogSuffix, IndexSuffix, TimeIndexSuffix, TxnIndexSuffix} {
		b, err := vfs.ReadFile(fsys, sealed.Path(suffix))
		if err == nil {
			err = vfs.WriteFileAtomic(fsys, copied.Path(suffix), b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	warned := new(bytes.Buffer) // of an index that is built anew
	again, err := Open(copied, NewCache(10, slog.New(slog.NewTextHandler(warned, nil))), sealed.Size(), 0, true)
	if err != nil {
		t.Fatal(err)
	}
	holds(t, again, 1000, 3100)
	if got := again.Aborted(); len(got) != 1 || got[0].ProducerID != 7 || warned.Len() > 0 {
		t.Errorf("aborted %+v, warnings %s", got, warned)
	}
}

// A seal that stopped at any of its steps is finished by whoever opens the segment next, with
// nothing lost that was synced.
func TestInterruptedSeal(t *testing.T) {
	for _, keep := range []float64{0, 0.5, 1} {
		for stop := 1; ; stop++ {
			fsys := newMem(t)
			a := create(t, fsys, newCache(10), 0)
			fill(t, a, 0, 100)
			s, err := a.BeginSync()
			if err == nil {
				err = errors.Join(s.Done(s.File.Sync()), fsys.SyncDir(dir))
			}
			if err != nil {
				t.Fatal(err)
			}
			n, dead := 0, errors.New("the machine is off")
			var after *vfs.Mem
			fsys.Inject(func(vfs.Op) error {
				if n++; n < stop {
					return nil
				}
				if after == nil {
					after = fsys.Crash(keep, rand.New(rand.NewPCG(uint64(stop), 1)))
				}
				return dead
			})
			if _, err := a.Seal(); err == nil {
				break
			}
			opened, end, damage, err := Recover(Recovery{
				Files: Files{FS: after, Dir: dir}, Cache: newCache(10), Interval: 200, Size: a.Size(), From: 100, Durable: 100,
				Batch: func(*record.Header) {},
			})
			if err != nil || end != 100 || len(damage) > 0 {
				t.Fatalf("stopped at operation %d: it ends at %d, %v", stop, end, err)
			}
			sealed, err := opened.Seal()
			if err != nil {
				t.Fatal(err)
			}
			holds(t, sealed, 0, 100)
		}
	}
}

// To complete a segment that was opened again, and not written to, costs nothing.
func TestCompleteIsDoneOnce(t *testing.T) {
	for _, records := range []int64{0, 2, 5, 5000} {
		fsys := newMem(t)
		a := create(t, fsys, newCache(10), 0)
		fill(t, a, 0, records)
		if err := a.Complete(); err != nil {
			t.Fatal(err)
		}
		a, _, _, err := Recover(Recovery{
			Files: a.Files, Cache: newCache(10), Interval: 200, Size: a.Size(), From: math.MaxInt64, Durable: math.MaxInt64,
			Batch: func(*record.Header) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		ops := 0
		fsys.Inject(func(vfs.Op) error { ops++; return nil })
		if err := a.Complete(); err != nil || ops > 0 {
			t.Errorf("with %d records it takes %d file operations, %v", records, ops, err)
		}
		fill(t, a, records, records+1)
		sealed, err := a.Seal()
		if err != nil {
			t.Fatal(err)
		}
		holds(t, sealed, 0, records+1)
	}
}

// A full disk refuses appends, and takes them again when there is room. What was refused does not
// come back.
func TestFullDisk(t *testing.T) {
	fsys := newMem(t)
	a := create(t, fsys, newCache(10), 0)
	fill(t, a, 0, 3)
	first, h := batchAt(t, 3, bytes.Repeat([]byte{'x'}, 500))
	second, h2 := batchAt(t, 4, bytes.Repeat([]byte{'x'}, 500))
	fsys.SetCapacity(uint64(a.Size()) + uint64(len(first)) + 300)
	size := a.Size()
	if _, err := a.Append(append(bytes.Clone(first), second...), h, h2); !errors.Is(err, syscall.ENOSPC) || !Exhausted(err) {
		t.Fatalf("the append ends with %v", err)
	}
	if f, err := fsys.Stat(a.Path(LogSuffix)); err != nil || f.Size() != size || a.Size() != size {
		t.Errorf("the file has %d bytes, of %d before (%v)", f.Size(), size, err)
	}
	fsys.SetCapacity(0)
	fill(t, a, 3, 10)
	holds(t, a.Segment, 0, 10)
}

// The cache of the metadata log is never full, and never swept.
func TestCacheForgetsClosedSegments(t *testing.T) {
	fsys, c := newMem(t), newCache(1000)
	for base := range int64(100) {
		a := create(t, fsys, c, base)
		fill(t, a, base, base+1)
		if _, err := a.Seal(); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(c.mu.open); n > 2 {
		t.Errorf("the cache keeps %d closed segments", n)
	}
}

// However many segments are used, no more are open than the cache allows, but for those that are
// pinned; and none that nobody uses.
func TestCacheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), newCache(8)
		open := func() (n int) {
			for _, p := range c.mu.open {
				if p.s.open.Load() == p {
					n++
				}
			}
			return n
		}
		var segments []*Segment
		for i := range int64(50) {
			a := create(t, fsys, c, 100*i)
			fill(t, a, 100*i, 100*i+20)
			sealed, err := a.Seal()
			if err != nil {
				t.Fatal(err)
			}
			segments = append(segments, sealed)
		}
		for range 3 {
			for _, s := range segments {
				holds(t, s, s.Base, s.Base+20)
				if n := open(); n > 8 {
					t.Fatalf("%d segments are open", n)
				}
			}
		}
		var pins []*Pin
		for _, s := range segments[:20] { // one reader may need more than there is room for
			p, err := s.Pin()
			if err != nil {
				t.Fatal(err)
			}
			pins = append(pins, p)
		}
		for _, p := range pins {
			p.Release()
		}
		for range 2 {
			time.Sleep(idleTime)
			c.Sweep()
		}
		if n := open(); n > 0 {
			t.Errorf("%d segments are open that nobody uses", n)
		}
	})
}

// Who wants to write while all open segments have bytes that are not synced waits until one is.
func TestCacheWaitsForSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), newCache(2)
		a, b := create(t, fsys, c, 0), create(t, fsys, c, 100)
		fill(t, a, 0, 1)
		fill(t, b, 100, 101)
		go func() {
			time.Sleep(100 * time.Millisecond)
			if s, err := a.BeginSync(); err != nil {
				t.Error(err)
			} else if err := s.Done(s.File.Sync()); err != nil {
				t.Error(err)
			}
		}()
		begun := time.Now()
		fill(t, create(t, fsys, c, 200), 200, 201)
		if waited := time.Since(begun); waited < 100*time.Millisecond || waited > 300*time.Millisecond {
			t.Errorf("it waited for %s", waited)
		}
	})
}

// An open that fails for want of descriptors is tried again, once idle segments were closed.
func TestPatientOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), newCache(100)
		a := create(t, fsys, c, 0)
		fill(t, a, 0, 1)
		if _, err := a.Seal(); err != nil {
			t.Fatal(err)
		}
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && a.open.Load() != nil {
				return syscall.EMFILE
			}
			return nil
		})
		if p, err := a.Pin(); err != nil {
			t.Fatal(err)
		} else {
			p.Release()
		}
		if _, err := vfs.ReadFile(c.FS(fsys), a.Path(IndexSuffix)); err != nil {
			t.Errorf("the file could not be opened: %v", err)
		}
		fsys.Inject(func(vfs.Op) error { return syscall.EMFILE })
		if _, err := c.FS(fsys).Open(a.Path(IndexSuffix)); !Exhausted(err) {
			t.Errorf("without any descriptor the open ends with %v", err)
		}
	})
}

// A lookup finds every batch that was appended before it, while more are, and the index is written
// to its file.
func TestReadWhileWritten(t *testing.T) {
	a := create(t, newMem(t), newCache(10), 0)
	const batches = 4000
	appended := make(chan int64, batches)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for last := range appended {
				for _, offset := range []int64{last, last / 2, 0} {
					p, err := a.Pin()
					if err != nil {
						t.Error(err)
						return
					}
					h, _, err := p.Find(offset, a.Size())
					p.Release()
					if err != nil || h.BaseOffset != offset {
						t.Errorf("offset %d is found at %d, %v", offset, h.BaseOffset, err)
						return
					}
				}
			}
		})
	}
	for offset := range int64(batches) {
		fill(t, a, offset, offset+1)
		appended <- offset
		if offset%1000 == 999 {
			s, err := a.BeginSync()
			if err == nil {
				err = s.Done(s.File.Sync())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	close(appended)
	readers.Wait()
}

// epochPerOffset witnesses that each offset is in the leader epoch of its number.
type epochPerOffset struct{}

func (epochPerOffset) VerifiedEpoch(offset int64) (int32, bool) { return int32(offset), true }

// A last batch whose base offset is lost does not get the leader epoch of offset 0.
func TestNoEpochForUnknownOffset(t *testing.T) {
	first, _ := batchAt(t, 0, nil)
	torn, _ := batchAt(t, 0, nil)
	record.SetLeaderEpoch(first, 0)
	record.SetLeaderEpoch(torn, 1)
	content := slices.Concat(first, torn)
	sc := newScanner(bytes.NewReader(content), "", 0, int64(len(content)))
	sc.epochs = epochPerOffset{}
	if _, damage, err := sc.next(int64(len(first)), 1); err != nil || damage == nil || damage.Reason != "batch at offset 0, expected 1 or more" {
		t.Errorf("got %+v, error %v", damage, err)
	}
}

// To cut a segment needs no room in the cache: those who could make some may wait for the cut.
func TestTruncateBesideFullCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), newCache(1)
		a := create(t, fsys, c, 0)
		fill(t, a, 0, 10)
		if err := a.Complete(); err != nil {
			t.Fatal(err)
		}
		fill(t, create(t, fsys, c, 100), 100, 101) // which is not synced, and so stays open
		begun := time.Now()
		opened, end, _, err := a.Truncate(a.Size()/2, 5, 200)
		if err != nil || end != 5 || time.Since(begun) > 0 {
			t.Errorf("the segment ends at %d after %s, %v", end, time.Since(begun), err)
		}
		holds(t, opened.Segment, 0, 5)
	})
}

// Zeros, which a power cut may leave in a transaction index, are no aborted transaction.
func TestZerosInTransactionIndex(t *testing.T) {
	if list, rest := DecodeAborted(make([]byte, 2*abortedSize), 0); len(list) > 0 || rest != 2*abortedSize {
		t.Errorf("%d bytes of zeros are %+v, and %d bytes more", 2*abortedSize, list, rest)
	}
}

func TestExhausted(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{syscall.ENOSPC, true},
		{errors.Join(syscall.EMFILE, syscall.ENOSPC), true},
		{errors.Join(syscall.ENOSPC, syscall.EIO), false},
		{&SyncError{syscall.ENOSPC}, false},
	} {
		if got := Exhausted(c.err); got != c.want {
			t.Errorf("%q: got %v", c.err, got)
		}
	}
}
