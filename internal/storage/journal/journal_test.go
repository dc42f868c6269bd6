package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
)

const testPath = "/journal"

// payload returns the bytes of the entry with a token. They differ from those of other tokens.
func payload(token uint64, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(token + uint64(i)*7)
	}
	return b
}

func mustOpen(t testing.TB, fsys vfs.FS, o Options) *Journal {
	t.Helper()
	j, err := Open(fsys, testPath, o)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// from reads an entry's bytes from a segment.
func from(segment []byte, pos int32) func([]byte) error {
	return func(data []byte) error {
		_, err := io.ReadFull(bytes.NewReader(segment[pos:]), data)
		return err
	}
}

// begin begins a commit with one entry of n bytes.
func begin(j *Journal, token uint64, n int) (*Commit, error) {
	b := j.NewBatch()
	if err := b.Add(Entry{Log: "t-0", Token: token, Bytes: int32(n)}, from(payload(token, n), 0)); err != nil {
		return nil, err
	}
	if j.AllowsCompression() {
		j.Compress(b)
	}
	return j.Begin(b)
}

// commit commits one entry of n bytes, and grows the file for the next.
func commit(j *Journal, token uint64, n int) error {
	c, err := begin(j, token, n)
	if err == nil {
		err = c.Finish()
	}
	if err == nil {
		_, _ = j.Grow(mostAhead) // the next commit meets its error
	}
	return err
}

func mustCommit(t testing.TB, j *Journal, n int, tokens ...uint64) {
	t.Helper()
	for _, token := range tokens {
		if err := commit(j, token, n); err != nil {
			t.Fatal(err)
		}
	}
}

// read returns the tokens of the journal's entries, and checks their bytes.
func read(t testing.TB, fsys vfs.FS) (tokens []uint64, corruption string) {
	t.Helper()
	file, err := fsys.Open(testPath)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	c, err := Read(file)
	if err != nil {
		t.Fatal(err)
	}
	all, err := Load(file, c.Entries)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range c.Entries {
		data := make([]byte, e.Bytes)
		if all.Read(data, &e) != nil || !bytes.Equal(data, payload(e.Token, len(data))) {
			t.Fatalf("entry %+v has other bytes than were committed", e)
		}
		if e.commit.compressed && !c.header.compresses {
			t.Fatalf("an earlier release would take the commit of %+v for corrupt", e)
		}
		tokens = append(tokens, e.Token)
	}
	return tokens, c.Corruption
}

func edit(t testing.TB, fsys vfs.FS, change func(b []byte) []byte) {
	t.Helper()
	b, err := vfs.ReadFile(fsys, testPath)
	if err == nil {
		err = vfs.WriteFileAtomic(fsys, testPath, change(b))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func fileBytes(t *testing.T, fsys vfs.FS) int64 {
	t.Helper()
	info, err := fsys.Stat(testPath)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

func TestEntriesComeBack(t *testing.T) {
	fsys := vfs.NewMem()
	j := mustOpen(t, fsys, Options{MaxBytes: 1 << 20})
	segment := []byte("0123456789")
	want := []Entry{
		{Log: "a-0", Token: 1, Segment: 1 << 40, Pos: 2, Bytes: 3, NextOffset: 1<<40 + 5},
		{Log: strings.Repeat("b", 255), Token: 2, Pos: 5, Bytes: 5, NextOffset: 9},
	}
	b := j.NewBatch()
	if err := b.Add(Entry{Log: "short", Pos: 8, Bytes: 3}, from(segment, 8)); err == nil {
		t.Error("bytes beyond the segment's end were added")
	}
	if err := errors.Join(b.Add(want[1], from(segment, 5)), b.Add(want[0], from(segment, 2))); err != nil {
		t.Fatal(err)
	}
	if c, err := j.Begin(b); err != nil || c.Finish() != nil {
		t.Fatalf("the commit has failed: %v", err)
	}
	file, err := fsys.Crash(0, nil).Open(testPath)
	if err != nil {
		t.Fatal(err)
	}
	c, err := Read(file)
	if err != nil || c.Corruption != "" || len(c.Entries) != 2 {
		t.Fatalf("got %+v, error %v", c, err)
	}
	for i, text := range []string{"234", "56789"} {
		data := make([]byte, len(text))
		if _, err := file.ReadAt(data, c.Entries[i].At); err != nil || c.Entries[i].Entry != want[i] || string(data) != text {
			t.Errorf("entry %d is %+v with %q, error %v", i, c.Entries[i], data, err)
		}
	}
}

// TestPowerCuts cuts the power before every file operation of a script that reuses the file several
// times. A random part of the unsynced blocks survives, so commits are torn, and stale blocks show.
// Every other run begins to compress on the way.
func TestPowerCuts(t *testing.T) {
	for seed := range uint64(4) {
		rng, fsys := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
		j := mustOpen(t, fsys, Options{MaxBytes: 3 * MinBytes})
		// Tokens from releasing up to committed must be there, and none below released.
		var released, releasing, committed uint64
		fsys.Inject(func(op vfs.Op) error {
			tokens, corruption := read(t, fsys.Crash(rng.Float64(), rng))
			if corruption != "" || len(tokens) > 0 && (tokens[0] < released || slices.Max(tokens) > committed) {
				t.Fatalf("seed %d, %+v: tokens %v of %d to %d, corruption %q", seed, op, tokens, released, committed, corruption)
			}
			for token := releasing; token < committed; token++ {
				if !slices.Contains(tokens, token) {
					t.Fatalf("seed %d, %+v: token %d is lost; there are %v", seed, op, token, tokens)
				}
			}
			return nil
		})
		mark, marked := j.Mark(), committed
		for committed < 200 {
			if seed%2 == 1 && committed == 30 && j.AllowCompression() != nil {
				t.Fatal("compression is refused")
			}
			err := commit(j, committed, rng.IntN(2*blockBytes+blockBytes/2))
			if err == nil {
				committed++
			} else if !errors.Is(err, ErrFull) {
				t.Fatal(err)
			}
			if err != nil || rng.IntN(12) == 0 {
				releasing = marked
				if err := j.Release(mark); err != nil {
					t.Fatal(err)
				}
				released, mark, marked = marked, j.Mark(), committed
			}
		}
		if size := fileBytes(t, fsys); size > firstCommit+3*MinBytes {
			t.Errorf("the file has %d bytes", size)
		}
	}
}

// TestEmptyIsAtomic: after a power cut in Empty, the journal has all its commits or none.
func TestEmptyIsAtomic(t *testing.T) {
	fsys, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 0))
	mustCommit(t, mustOpen(t, fsys, Options{}), 100, 1, 2, 3)
	check := func(vfs.Op) error {
		for range 20 {
			if tokens, corruption := read(t, fsys.Crash(rng.Float64(), rng)); corruption != "" || len(tokens) != 0 && len(tokens) != 3 {
				t.Fatalf("tokens %v, corruption %q", tokens, corruption)
			}
		}
		return nil
	}
	fsys.Inject(check)
	if err := Empty(fsys, testPath); err != nil {
		t.Fatal(err)
	}
	fsys.Inject(nil)
	if tokens, _ := read(t, fsys.Crash(0, nil)); len(tokens) > 0 || fileBytes(t, fsys) != firstCommit {
		t.Errorf("afterwards there are the tokens %v in %d bytes", tokens, fileBytes(t, fsys))
	}
}

func TestCorruption(t *testing.T) {
	flip := func(blocks ...int) func([]byte) []byte {
		return func(b []byte) []byte {
			for _, block := range blocks {
				b[block*blockBytes+20] ^= 1
			}
			return b
		}
	}
	for name, c := range map[string]struct {
		change     func([]byte) []byte
		release    bool // the first commit, after the last
		tokens     []uint64
		corruption string
	}{
		"the first header":          {change: flip(0), tokens: []uint64{1, 2, 3}},
		"the second header":         {change: flip(1), tokens: []uint64{1, 2, 3}},
		"both headers":              {change: flip(0, 1), corruption: "no intact header"},
		"the first commit":          {change: flip(2), tokens: []uint64{2, 3}, corruption: "commit 0 is corrupt"},
		"a commit in the middle":    {change: flip(3), tokens: []uint64{1, 3}, corruption: "commit 1 is corrupt"},
		"the last commit is torn":   {change: flip(4), tokens: []uint64{1, 2}},
		"a released commit":         {change: flip(2), release: true, tokens: []uint64{2, 3}},
		"the last one was durable":  {change: flip(4), release: true, tokens: []uint64{2}, corruption: "commit 2 is corrupt"},
		"the file is shortened":     {change: func(b []byte) []byte { return b[:4*blockBytes] }, tokens: []uint64{1, 2}, corruption: "it has 16384 bytes"},
		"the file has no bytes":     {change: func([]byte) []byte { return nil }, corruption: "no intact header"},
		"two commits change places": {change: func(b []byte) []byte { return swapBlocks(b, 2, 4) }, tokens: []uint64{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewMem()
			j := mustOpen(t, fsys, Options{})
			mustCommit(t, j, 100, 1)
			mark := j.Mark()
			mustCommit(t, j, 100, 2, 3)
			if c.release {
				if err := j.Release(mark); err != nil {
					t.Fatal(err)
				}
			}
			edit(t, fsys, c.change)
			tokens, corruption := read(t, fsys)
			if !slices.Equal(tokens, c.tokens) || !strings.Contains(corruption, c.corruption) || (corruption == "") != (c.corruption == "") {
				t.Errorf("tokens %v, corruption %q; want %v, %q", tokens, corruption, c.tokens, c.corruption)
			}
		})
	}
}

func swapBlocks(b []byte, i, j int) []byte {
	block := slices.Clone(b[i*blockBytes:][:blockBytes])
	copy(b[i*blockBytes:], b[j*blockBytes:][:blockBytes])
	copy(b[j*blockBytes:], block)
	return b
}

func TestLaterVersionIsRefused(t *testing.T) {
	b := header{salt: 1}.encode()
	be.PutUint32(b[8:], compressedVersion+1)
	be.PutUint32(b[4:], checksum(b[8:headerBytes]))
	if _, _, err := decodeHeader(b); err == nil || !strings.Contains(err.Error(), "format version 4") {
		t.Errorf("got %v", err)
	}
}

func TestCompression(t *testing.T) {
	fsys := vfs.NewMem()
	j := mustOpen(t, fsys, Options{MaxBytes: 16 << 20})
	if err := j.AllowCompression(); err != nil {
		t.Fatal(err)
	}
	start, random := j.Mark(), j.NewBatch()
	mustCommit(t, j, 100_000, 1, 2)
	if end := j.Mark(); end.BytesSince(start) != 2*blockBytes || end.RawBytesSince(start) != 2*padded(100_000) {
		t.Errorf("two commits take %d bytes, and had %d", end.BytesSince(start), end.RawBytesSince(start))
	}
	fill := func(data []byte) error { _, err := rand.NewChaCha8([32]byte{}).Read(data); return err }
	if err := random.Add(Entry{Log: "t-0", Token: 3, Bytes: 100_000}, fill); err != nil || j.Compress(random) || random.Bytes() != padded(100_000) {
		t.Errorf("a batch of random bytes has %d after Compress, error %v", random.Bytes(), err)
	}
	edit(t, fsys, func(b []byte) []byte { b[firstCommit+commitHeaderBytes+20] ^= 1; return b })
	if tokens, corruption := read(t, fsys); !slices.Equal(tokens, []uint64{2}) || corruption == "" {
		t.Errorf("with a corrupt frame the tokens are %v, and the corruption %q", tokens, corruption)
	}
	if err := errors.Join(j.Close(), Empty(fsys, testPath)); err != nil {
		t.Fatal(err)
	}
	if b, err := vfs.ReadFile(fsys, testPath); err != nil || be.Uint16(b[10:]) != overlapVersion {
		t.Errorf("an empty journal has version %d, error %v", be.Uint16(b[10:]), err)
	}
}

// TestFileIsReused: a load whose commits are released in time keeps the file small.
func TestFileIsReused(t *testing.T) {
	fsys := vfs.NewMem()
	j := mustOpen(t, fsys, Options{MaxBytes: 64 * MinBytes})
	if size := fileBytes(t, fsys); size != firstCommit {
		t.Errorf("an unused journal has %d bytes", size)
	}
	for i := range uint64(5000) {
		mustCommit(t, j, 100, i)
		if i%50 == 0 {
			if err := j.Release(j.Mark()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if size := fileBytes(t, fsys); size > 4*j.extentBytes {
		t.Errorf("the file has %d bytes, in extents of %d", size, j.extentBytes)
	}
}

// TestNoRoom: a journal that cannot grow goes on in the blocks that it has.
func TestNoRoom(t *testing.T) {
	for _, byDisk := range []bool{true, false} {
		t.Run(fmt.Sprint("disk is full: ", byDisk), func(t *testing.T) {
			fsys, full := vfs.NewMem(), false
			j := mustOpen(t, fsys, Options{MayGrow: func(int64) bool { return byDisk || !full }})
			mustCommit(t, j, 100, 0)
			if full = true; byDisk {
				fsys.SetCapacity(uint64(fileBytes(t, fsys)) + 100)
			}
			next := uint64(1)
			for ; commit(j, next, 100) == nil; next++ {
			}
			if err := commit(j, next, 100); !errors.Is(err, ErrFull) || next >= leastExtents {
				t.Fatalf("commit %d: %v", next, err)
			}
			if err := j.Release(j.Mark()); err != nil {
				t.Fatal(err)
			}
			mustCommit(t, j, 100, 100, 101)
			if tokens, corruption := read(t, fsys.Crash(0, nil)); !slices.Equal(tokens, []uint64{100, 101}) || corruption != "" {
				t.Errorf("tokens %v, corruption %q", tokens, corruption)
			}
		})
	}
}

// FuzzRead gives Read a file with an intact header, and a commit of any bytes with a right
// checksum.
func FuzzRead(f *testing.F) {
	e := Entry{Log: "t-0", Token: 1, Bytes: 3}
	f.Add(append(e.appendHeader(nil), "abc"...), []byte("rest"))
	f.Add(e.appendHeader(nil), bytes.Repeat([]byte{0, 0, 0, 0, 0, 0, 0, 1}, 600))
	f.Fuzz(func(t *testing.T, entries, rest []byte) {
		commit := append(make([]byte, commitHeaderBytes), entries...)
		commitHeader{salt: 1, bytes: len(commit)}.seal(commit)
		data := slices.Concat(slices.Repeat(header{salt: 1}.encode(), headerCopies), commit, zeros[:padded(int64(len(commit)))-int64(len(commit))], rest)
		fsys := vfs.NewMem()
		if err := vfs.WriteFileAtomic(fsys, testPath, data); err != nil {
			t.Fatal(err)
		}
		file, err := fsys.Open(testPath)
		if err != nil {
			t.Fatal(err)
		}
		c, err := Read(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range c.Entries {
			if e.Pos < 0 || e.Bytes < 0 || e.At < firstCommit || e.At+int64(e.Bytes) > int64(len(data)) {
				t.Errorf("entry %+v in a file of %d bytes", e, len(data))
			}
		}
	})
}
