package storage

import (
	"bytes"
	"context"
	"testing"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// TestCorruptEndOfSealedSegment: a start reads only the header of a sealed segment's last batch. No
// corrupt byte in it may cost the segments that follow, or have other batches taken for missing.
func TestCorruptEndOfSealedSegment(t *testing.T) {
	p := admit(t, true, 0)
	intact, name := p.fs, p.file(0, segment.LogSuffix)
	data := p.read(name)
	last := len(data) - len(p.batches[p.bases[1]/perBatch-1])
	for at := range record.HeaderSize {
		for _, bit := range []byte{1, 4, 0x80} {
			p.fs = intact.Crash(1, nil)
			corrupt := bytes.Clone(data)
			corrupt[last+at] ^= bit
			p.write(name, corrupt)
			d := p.dir()
			logs, err := d.Load(context.Background())
			if err != nil {
				t.Fatalf("byte %d, bit %#x: %v", at, bit, err)
			}
			got, err := logs[0].Batch(p.bases[1], nil)
			if end := logs[0].End().Offset; end != p.end || err != nil || !bytes.Equal(got, p.batches[p.bases[1]/perBatch]) {
				t.Errorf("byte %d, bit %#x: the log ends at offset %d, want %d; the second segment's error is %v", at, bit, end, p.end, err)
			}
			for _, r := range logs[0].Integrity().Ranges {
				if r.From != p.bases[1]-perBatch || r.To != p.bases[1] {
					t.Errorf("byte %d, bit %#x: offsets %d to %d count as missing", at, bit, r.From, r.To)
				}
			}
			if err := d.Close(context.Background(), 42, true); err != nil {
				t.Fatal(err)
			}
		}
	}
}
