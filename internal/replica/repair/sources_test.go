package repair

import (
	"slices"
	"testing"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// TestSourceMarks: a source that reports no compaction marks may have removed a tombstone wherever
// an offset has no record.
func TestSourceMarks(t *testing.T) {
	batch := func(base int64, records int) []byte {
		b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: base})
		for range records {
			b.Append(record.Record{Key: []byte("k"), Value: []byte("v")})
		}
		return b.Bytes()
	}
	purged := storage.CompactionMarks{Compacted: 14, Purged: 14}
	for name, c := range map[string]struct {
		reported protocol.FetchCompaction
		batches  []byte
		want     storage.CompactionMarks
	}{
		"every offset has a record": {batches: slices.Concat(batch(10, 3), batch(13, 1))},
		"a gap at the start":        {batches: batch(11, 3), want: purged},
		"a gap between batches":     {batches: slices.Concat(batch(10, 2), batch(13, 1)), want: purged},
		"a gap at the end":          {batches: batch(10, 3), want: purged},
		"a batch without records":   {batches: slices.Concat(batch(10, 3), batch(13, 0)), want: purged},
		"the source reports": {
			reported: protocol.FetchCompaction{Present: true, Compacted: 20, Purged: 5},
			batches:  batch(11, 3),
			want:     storage.CompactionMarks{Compacted: 20, Purged: 5},
		},
	} {
		if got := sourceMarks(c.reported, c.batches, 10, 14); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
