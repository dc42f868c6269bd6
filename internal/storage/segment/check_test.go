package segment

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// The first check of bytes of a segment that was opened finds the corruption there, and readers
// pass over it.
func TestCheck(t *testing.T) {
	fsys, c := newMem(t), newCache(10)
	a := create(t, fsys, c, 0)
	fill(t, a, 0, 30_000)
	sealed, err := a.Seal()
	if err != nil {
		t.Fatal(err)
	}
	if sealed.unverified.first(0, sealed.Size()) != sealed.Size() {
		t.Error("what was just written is to be checked")
	}
	b, err := vfs.ReadFile(fsys, sealed.Path(LogSuffix))
	if err != nil {
		t.Fatal(err)
	}
	size := len(b) / 30_000
	for _, offset := range []int{50, 29_999} {
		b[offset*size+size-3] ^= 1
	}
	if err := vfs.WriteFileAtomic(fsys, sealed.Path(LogSuffix), b); err != nil {
		t.Fatal(err)
	}
	s, err := Open(sealed.Files, c, sealed.Size(), 0, false)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Pin()
	if err != nil {
		t.Fatal(err)
	}
	defer p.Release()
	var got []string
	for _, from := range []int64{int64(50 * size), 1<<20 + 5, s.Size() - 10, int64(50 * size)} {
		if verified := p.FirstUnverified(from, from+1) > from; verified != (len(got) == 3) {
			t.Errorf("bytes at %d: verified is %v", from, verified)
		}
		found, _, err := p.Verify(t.Context(), iosched.Read, from, from+1, 30_000)
		if err != nil {
			t.Fatal(err)
		}
		var stretches []string
		for _, d := range found {
			stretches = append(stretches, fmt.Sprintf("%d-%d", d.From, d.To))
		}
		got = append(got, strings.Join(stretches, " "))
	}
	if want := []string{"50-51", "", "29999-30000", ""}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("found %q, want %q", got, want)
	}
	if h, _, err := p.Find(50, s.Size()); err != nil || h.BaseOffset != 51 {
		t.Errorf("from offset 50 a reader is led to %d, %v", h.BaseOffset, err)
	}
	damaged := new(CorruptError)
	if err := s.CorruptAt(50); !errors.As(err, &damaged) || damaged.Next != 51 || s.CorruptAt(49) != nil || s.CorruptAt(51) != nil {
		t.Errorf("offset 50 is %v", err)
	}
	if upTo := s.IntactUpTo(0, math.MaxInt64); upTo != int64(50*size) {
		t.Errorf("the segment is sound up to byte %d, want %d", upTo, 50*size)
	}
}

// Indexes that are built anew lead to what is behind a damaged header, too. Retention deletes by
// the largest timestamp.
func TestReindexBehindDamage(t *testing.T) {
	fsys, c := newMem(t), newCache(10)
	a := create(t, fsys, c, 0)
	fill(t, a, 0, 1000)
	sealed, err := a.Seal()
	if err != nil {
		t.Fatal(err)
	}
	b, err := vfs.ReadFile(fsys, sealed.Path(LogSuffix))
	if err == nil {
		b[len(b)/1000*500+magicPos] = 9 // of the batch at 500
		err = errors.Join(vfs.WriteFileAtomic(fsys, sealed.Path(LogSuffix), b), fsys.Remove(sealed.Path(IndexSuffix)))
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(sealed.Files, c, sealed.Size(), 0, false)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Pin()
	if err != nil {
		t.Fatal(err)
	}
	defer p.Release()
	if h, _, err := p.Find(999, s.Size()); err != nil || h.BaseOffset != 999 {
		t.Errorf("the last batch is found at %d, %v", h.BaseOffset, err)
	}
	if largest, err := s.LargestTimestamp(); err != nil || largest != 999 {
		t.Errorf("the largest timestamp is %d, want 999 (%v)", largest, err)
	}
}
