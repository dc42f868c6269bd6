package storage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// opened opens the directory, with so many bytes a second for scrubbing, calls f with the log, and
// closes it.
func (p *patient) opened(rate int64, f func(d *Dir, l *Log)) {
	p.t.Helper()
	o := dirOptions(p.fs)
	o.ScrubRate, o.ScrubInterval = rate, 20*time.Minute
	d, err := OpenDir(context.Background(), o)
	if err != nil {
		p.t.Fatal(err)
	}
	logs, err := d.Load(context.Background())
	if err != nil {
		p.t.Fatal(err)
	}
	f(d, logs[0])
	if err := d.Close(context.Background(), 44, true); err != nil {
		p.t.Error(err)
	}
}

// reads reads the log as a consumer does, jumping over what it gets errors for, and returns the
// offsets [from, to) of the holes. What it reads must be what was appended.
func (p *patient) reads(l *Log) (holes [][2]int64) {
	t := p.t
	t.Helper()
	for offset := int64(0); offset < p.end; {
		s, err := l.Read(offset, 20_000, l.End(), true)
		var c *CorruptError
		if errors.As(err, &c) {
			if n := len(holes); n > 0 && holes[n-1][1] == offset {
				holes[n-1][1]++
			} else {
				holes = append(holes, [2]int64{offset, offset + 1})
			}
			offset++
			continue
		}
		if err != nil || s.Size() == 0 {
			t.Fatalf("reading offset %d gives %d bytes (%v)", offset, s.Size(), err)
		}
		b := make([]byte, s.Size())
		if _, err := s.ReadInto(b); err != nil {
			t.Fatal(err)
		}
		s.Release()
		first := true
		for len(b) >= record.HeaderSize {
			h, err := record.ParseHeader(b)
			if err != nil {
				t.Fatalf("bytes read at offset %d: %v", offset, err)
			}
			if h.Size() > len(b) {
				break
			}
			if want := p.batches[h.BaseOffset/perBatch]; !bytes.Equal(b[:h.Size()], want) {
				t.Fatalf("the batch read at offset %d is not what was appended", h.BaseOffset)
			}
			if first && h.BaseOffset > offset {
				t.Fatalf("reading offset %d gives the batch at %d", offset, h.BaseOffset)
			}
			first = false
			offset, b = h.NextOffset(), b[h.Size():]
		}
	}
	return holes
}

// What rots below the recovery point, where a start does not look, is found before it is read, and
// costs its own offsets only.
func TestScrub(t *testing.T) {
	// hurt changes bytes of segment 0, which holds batch i at the position that at returns.
	type hurt func(b []byte, at func(i int) int)
	const last = 59 // batch of segment 0
	for _, test := range []struct {
		name     string
		hurt     hurt
		from, to int64
	}{
		{"a flipped bit", func(b []byte, at func(int) int) { b[at(20)+300] ^= 4 }, 200, 210},
		{"the length in a header", func(b []byte, at func(int) int) { b[at(20)+8] ^= 0x40 }, 200, 210},
		{"the offset and a record", func(b []byte, at func(int) int) { b = b[at(20):]; b[7]--; b[300]++ }, 200, 210},
		{"the first batch", func(b []byte, at func(int) int) { b[at(0)+100]++ }, 0, 10},
		{"a sector of zeros over two batches", func(b []byte, at func(int) int) { clear(b[at(21)-100:][:512]) }, 200, 220},
		{"the last batch", func(b []byte, at func(int) int) { b[at(last)+100]++ }, last * perBatch, (last + 1) * perBatch},
	} {
		for _, clean := range []bool{true, false} {
			t.Run(test.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := admit(t, clean, allBatch*perBatch)
					if p.bases[1] != (last+1)*perBatch {
						t.Fatalf("segment 1 begins at %d", p.bases[1])
					}
					b := p.read(p.file(0, segment.LogSuffix))
					test.hurt(b, func(i int) int { return bytes.Index(b, p.batches[i]) })
					p.write(p.file(0, segment.LogSuffix), b)
					p.opened(0, func(d *Dir, l *Log) {
						time.Sleep(5 * time.Minute)
						p.damage(l, []integrity.Span{{From: test.from, To: test.to}})
						if holes := p.reads(l); len(holes) != 1 || holes[0] != [2]int64{test.from, test.to} {
							t.Errorf("readers miss the offsets %v, want [%d %d]", holes, test.from, test.to)
						}
						time.Sleep(40 * time.Minute)
						p.damage(l, []integrity.Span{{From: test.from, To: test.to}}) // not twice
						// A replica with peers cuts what is rotten off and fetches it again.
						if err := l.TruncateTo(test.from); err != nil {
							t.Fatal(err)
						}
						for _, b := range p.batches[test.from/perBatch:] {
							if _, err := l.AppendAsFollower(b); err != nil {
								t.Fatal(err)
							}
						}
						if holes := p.reads(l); len(holes) > 0 {
							t.Errorf("readers still miss the offsets %v", holes)
						}
						if err := l.Flush(p.end); err != nil {
							t.Fatal(err)
						}
						time.Sleep(40 * time.Minute)
						p.damage(l, nil)
					})
				})
			})
		}
	}
}

// A log that is cut while it is scrubbed, and fetched anew, has no damage: neither where the file
// changed under the scrubber, nor where that read what is gone.
func TestScrubBesideTruncation(t *testing.T) {
	for name, cut := range map[string]func(l *Log) error{
		"truncate": func(l *Log) error { return l.TruncateTo(3) },
		"start at": func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		fsys, c := newMem(t), testConfig()
		c.SegmentBytes = 1000
		l := open(t, fsys, LogOptions{Config: c})
		for range 20 {
			mustAppend(t, l, 1, 10, 1)
		}
		if err := l.Flush(20); err != nil {
			t.Fatal(err)
		}
		segments := *l.segments.Load()
		overwrite(t, fsys, segments[0].Path(segment.LogSuffix), segments[0].Size()-1, 9)
		p, err := segments[0].Pin()
		if err != nil {
			t.Fatal(err)
		}
		meanwhile := func() {
			if err := cut(l); err != nil {
				t.Fatal(err)
			}
			for l.End().Offset < 20 {
				mustAppend(t, l, 1, 25, 1)
			}
		}
		if err := l.check(p, &interrupted{ReaderAt: p.File(), before: meanwhile}, segments, 0, 0, segments[0].Size(), integrity.Scrub); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		p.Release()
		if d := l.Integrity().Ranges; len(d) > 0 {
			t.Errorf("%s: sound records are reported as damaged: %+v", name, d)
		}
	}
}

// An interrupted reader has something done before its first read.
type interrupted struct {
	io.ReaderAt
	before func()
}

func (r *interrupted) ReadAt(b []byte, off int64) (int, error) {
	if r.before != nil {
		r.before()
		r.before = nil
	}
	return r.ReaderAt.ReadAt(b, off)
}

// A reader in a gap between two segments is not led over what is rotten behind it.
func TestRotBehindGap(t *testing.T) {
	fsys := newMem(t)
	c := testConfig()
	c.SegmentBytes = 520
	l := open(t, fsys, LogOptions{Config: c})
	for _, offset := range []int64{0, 10, 30, 40, 50, 60} { // the leader has no offsets 20 to 29
		b, _ := build(t, record.BatchOptions{BaseOffset: offset}, 10, 10, 1)
		if _, err := l.AppendAsFollower(b); err != nil {
			t.Fatal(err)
		}
	}
	s := (*l.segments.Load())[1]
	if s.Base != 20 {
		t.Fatalf("the second segment begins at %d", s.Base)
	}
	if err := l.Flush(70); err != nil {
		t.Fatal(err)
	}
	overwrite(t, fsys, s.Path(segment.LogSuffix), 70, 1, 2, 3)
	if err := l.verifySegment(*l.segments.Load(), 1, integrity.Scrub, nil); err != nil {
		t.Fatal(err)
	}
	if d := l.Integrity().Ranges; len(d) != 1 || d[0].From != 20 || d[0].To != 40 {
		t.Fatalf("damage %+v", d)
	}
	var corrupt *CorruptError
	if s, err := l.Read(25, 1000, l.End(), true); !errors.As(err, &corrupt) {
		t.Errorf("a read at offset 25 gives the batch at %d, %v", s.FirstOffset, err)
	}
}

// Scrubbing takes no more than its share of the disk, and leaves alone what is appended to, and
// what was read or sealed lately.
func TestScrubPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := admit(t, true, 0)
		p.flip(1, 60)
		p.flip(2, 125)
		p.opened(10_000, func(d *Dir, l *Log) {
			began := time.Now()
			for len(l.Integrity().Ranges) == 0 && time.Since(began) < time.Hour {
				time.Sleep(time.Second)
			}
			// After the first minute segment 0 takes 7 s, and so does segment 1.
			if took := time.Since(began); took < 73*time.Second || took > 77*time.Second {
				t.Errorf("the rot in segment 1 was found after %v", took)
			}
			time.Sleep(5 * time.Minute)
			if n := len(l.Integrity().Ranges); n != 1 {
				t.Errorf("%d stretches were found: the active segment was read", n)
			}
			p.flip(0, 3)
			time.Sleep(10 * time.Minute)
			if n := len(l.Integrity().Ranges); n != 1 {
				t.Error("segment 0 was read again before it was due")
			}
			for range 20 { // to read it does not keep the scrubber away
				if s, err := l.Read(0, 1, l.End(), true); err != nil {
					t.Fatal(err)
				} else {
					s.Release()
				}
				time.Sleep(30 * time.Second)
			}
			if n := len(l.Integrity().Ranges); n != 2 {
				t.Error("segment 0 was not read again")
			}
		})
	})
}

// A damaged header in the segment that takes the appends hides nothing but its own batch.
func TestReadBehindDamagedHeader(t *testing.T) { synctest.Test(t, readBehindDamagedHeader) }

func readBehindDamagedHeader(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	for range 5 {
		mustAppend(t, l, 1, 10, 1)
	}
	time.Sleep(time.Second)                                    // the batches are no longer in memory
	overwrite(t, fsys, l.Segments()[0].Path, l.Size()/5+16, 9) // the magic of batch 1
	for at := range int64(5) {
		_, err := l.Batch(at, nil)
		damaged := new(CorruptError)
		if at == 1 && (!errors.As(err, &damaged) || damaged.Next != 2) || at != 1 && err != nil {
			t.Errorf("at %d: %v", at, err)
		}
	}
}

// overwrite changes bytes of a file behind the log's back.
func overwrite(t testing.TB, fsys vfs.FS, path string, pos int64, b ...byte) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(b, pos); err != nil {
		t.Fatal(err)
	}
}

// shorten cuts bytes off the end of a file behind the log's back.
func shorten(t testing.TB, fsys vfs.FS, path string, by int64) {
	t.Helper()
	f, err := fsys.OpenReadWrite(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		err = f.Truncate(size - by)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// When a log was last checked is known after a restart: it has its next turn when that is due, not
// at once.
func TestScrubAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := admit(t, true, 0)
		p.opened(1<<30, func(*Dir, *Log) { time.Sleep(2 * time.Minute) })
		p.flip(0, 10)
		p.opened(1<<30, func(_ *Dir, l *Log) {
			time.Sleep(10 * time.Minute)
			if damage := l.Integrity().Ranges; len(damage) > 0 {
				t.Errorf("the log was checked again at once: %+v", damage)
			}
			time.Sleep(10 * time.Minute)
			if damage := l.Integrity().Ranges; len(damage) != 1 || damage[0].From != 100 {
				t.Errorf("after its interval the log's damage is %+v", damage)
			}
		})
	})
}

// One rotten header does not hide from a start what comes behind it: a transaction that is open
// there stays so, and a batch that is sent again is recognised.
func TestTransactionBehindDamage(t *testing.T) {
	fsys, c := newMem(t), patientConfig()
	c.SegmentBytes, c.IndexInterval = 1<<30, 1
	l := open(t, fsys, LogOptions{Config: c})
	first := mustAppend(t, l, 1, 10, 1)
	mustAppend(t, l, 1, 10, 1)
	if _, err := send(t, l, 0, 0, 1, record.FlagTransactional); err != nil { // offset 2
		t.Fatal(err)
	}
	for i := range int64(600) { // so that the indexes lead behind it
		mustAppend(t, l, 1, 10, 1+i)
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	l.abandon()
	overwrite(t, fsys, l.Segments()[0].Path, int64(first.End.Pos)+16, 0xff) // the magic byte
	l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: l.DurableOffset()})
	if p, ok := l.producers.FirstUnstable(l.End().Offset); !ok || p.Offset != 2 {
		t.Errorf("the first unstable offset is %d (%v), want 2", p.Offset, ok)
	}
	if a, err := send(t, l, 0, 0, 1, record.FlagTransactional); err != nil || !a.Duplicate {
		t.Errorf("the batch is sent again: %+v, %v", a, err)
	}
}
