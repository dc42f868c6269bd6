package storage

import (
	"math/rand/v2"
	"testing"

	"ottla/internal/record"
)

// appendTimestamps appends one batch whose records have these timestamps.
func appendTimestamps(t *testing.T, l *Log, valueBytes int, timestamps ...int64) {
	t.Helper()
	b := record.NewBuilder(nil, record.BatchOptions{})
	for _, ts := range timestamps {
		b.Append(record.Record{Timestamp: ts, Value: make([]byte, valueBytes)})
	}
	appendRaw(t, l, b.Bytes())
}

func TestMaxTimestampAfterDeleteRecords(t *testing.T) {
	l := open(t, newMem(t), LogOptions{})
	for _, ts := range []int64{100, 900, 200, 400, 300} {
		appendTimestamps(t, l, 1, ts)
	}
	if _, err := l.DeleteRecordsBefore(2); err != nil {
		t.Fatal(err)
	}
	if found, err := l.MaxTimestamp(5); found.Offset != 3 || found.Timestamp != 400 || err != nil {
		t.Errorf("found %+v, %v; want timestamp 400 at offset 3", found, err)
	}
}

// TestMaxTimestampInEveryRange compares with a list of all timestamps, for bounds within batches
// and within sealed and active segments, with ties and with records that have no timestamp.
func TestMaxTimestampInEveryRange(t *testing.T) {
	for seed := range uint64(12) {
		rng, c := rand.New(rand.NewPCG(seed, 0)), testConfig()
		c.SegmentBytes, c.IndexInterval = []int64{2000, 1 << 20}[seed%2], 300
		l := open(t, newMem(t), LogOptions{Config: c})
		var all []int64
		for len(all) < 60 {
			batch := make([]int64, 1+rng.IntN(4))
			for i := range batch {
				batch[i] = rng.Int64N(1+int64(seed*seed)) - 1 + int64(len(all))*int64(seed%3)
			}
			appendTimestamps(t, l, 100, batch...)
			all = append(all, batch...)
		}
		if err := l.Flush(l.End().Offset); err != nil {
			t.Fatal(err)
		}
		for from := range all {
			if _, err := l.DeleteRecordsBefore(int64(from)); err != nil {
				t.Fatal(err)
			}
			offset, ts := int64(-1), int64(-1)
			for to := from; to <= len(all); to++ {
				if found, err := l.MaxTimestamp(int64(to)); found.Offset != offset || found.Timestamp != ts || err != nil {
					t.Fatalf("seed %d, offsets [%d, %d): found %+v, %v; want timestamp %d at offset %d", seed, from, to, found, err, ts, offset)
				}
				if to < len(all) && all[to] > ts {
					offset, ts = int64(to), all[to]
				}
			}
		}
	}
}
