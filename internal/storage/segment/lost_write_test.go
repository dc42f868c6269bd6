package segment

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// One changed byte anywhere in a batch is told from a sector that was never written.
func TestLostWrite(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	const offset = 0x1234 // two bytes of it are no zeros
	intact, _ := batchAt(t, offset, append([]byte("text"), make([]byte, 3000)...))
	full := make([]byte, 3000)
	for i := range full {
		full[i] = byte(1 + rng.IntN(255))
	}
	written, _ := batchAt(t, offset, full)
	// lost looks at a batch that begins at byte from of a sector.
	lost := func(b []byte, from int) bool {
		b = append(make([]byte, from), b...)
		sc := newScanner(bytes.NewReader(b), "", 0, int64(len(b)))
		lost, err := sc.lostWrite(&corruption{int64(from), int64(len(b)), Damage{From: offset}})
		if err != nil {
			t.Fatal(err)
		}
		return lost
	}
	for at := range intact {
		b := bytes.Clone(intact)
		b[at] ^= byte(1 + rng.IntN(255))
		if lost(b, 0) {
			t.Errorf("a change of byte %d counts as a lost write", at)
		}
	}
	for sector := range len(written) / sectorSize {
		b := bytes.Clone(written)
		clear(b[sector*sectorSize:][:sectorSize])
		if !lost(b, 0) {
			t.Errorf("sector %d was lost and counts as corrupt", sector)
		}
	}
	for first := 8; first < sectorSize; first++ {
		b := bytes.Clone(written)
		clear(b[:first])
		if !lost(b, sectorSize-first) {
			t.Errorf("the lost sector ends with the first %d bytes of a batch and counts as corrupt", first)
		}
	}
}

// In a large batch, the CRC of a lost sector often equals that of some changed byte. So only a
// changed bit counts there.
func TestLostWriteInLargeBatch(t *testing.T) {
	const sectors = 400
	rng, value := rand.New(rand.NewPCG(1, 1)), make([]byte, sectors*sectorSize)
	lost := func(b []byte) bool {
		lost, err := newScanner(bytes.NewReader(b), "", 0, int64(len(b))).lostWrite(&corruption{0, int64(len(b)), Damage{From: 1}})
		if err != nil {
			t.Fatal(err)
		}
		return lost
	}
	zeros, _ := batchAt(t, 1, value)
	for bit := range 8 {
		b := bytes.Clone(zeros)
		if b[rng.IntN(len(b))] ^= 1 << bit; lost(b) {
			t.Errorf("a change of bit %d counts as a lost write", bit)
		}
	}
	for i := range value {
		value[i] = byte(1 + rng.IntN(255))
	}
	written, _ := batchAt(t, 1, value)
	for sector := range sectors {
		b := bytes.Clone(written)
		if clear(b[sector*sectorSize:][:sectorSize]); !lost(b) {
			t.Errorf("sector %d was lost and counts as corrupt", sector)
		}
	}
}

// A base offset of zeros at the end of a sector is restored. It is corruption only if it was
// synced.
func TestTornBaseOffset(t *testing.T) {
	var content []byte
	for size := 0; len(content) != sectorSize-8; size++ {
		content, _ = batchAt(t, 0, make([]byte, size))
	}
	for _, offset := range []int64{1, 2} {
		b, _ := batchAt(t, offset, nil)
		content = append(content, b...)
	}
	clear(content[sectorSize-8 : sectorSize])
	for durable, warns := range map[int64]bool{1: false, 2: true} {
		f, logged := Files{FS: newMem(t), Dir: dir}, new(bytes.Buffer)
		if err := vfs.WriteFileAtomic(f.FS, f.Path(LogSuffix), content); err != nil {
			t.Fatal(err)
		}
		cache := NewCache(4, slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelWarn})))
		a, _, _, err := Recover(Recovery{Files: f, Cache: cache, Interval: 200, Size: int64(len(content)), Durable: durable, Batch: func(*record.Header) {}})
		if err != nil {
			t.Fatal(err)
		}
		holds(t, a.Segment, 0, 3)
		if (logged.Len() > 0) != warns {
			t.Errorf("durable below offset %d: logged %q", durable, logged)
		}
	}
}
