package loadtest

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	start := time.Unix(100, 0)
	m := NewMeter(start)
	for i := range 1000 {
		due := start.Add(time.Duration(i) * 2 * time.Millisecond)
		m.Add(100, due, due.Add(time.Duration(i%100+1)*time.Millisecond))
	}
	r := m.Result()
	if r.Records != 1000 || r.Bytes != 100_000 || len(r.PerSecond) != 3 {
		t.Errorf("%d records, %d bytes, %d seconds", r.Records, r.Bytes, len(r.PerSecond))
	}
	if l := r.Latency; l.Min < 0.99 || l.Min > 1 || l.P50 < 50 || l.P50 > 51 || l.P99 < 99 || l.P99 > 100 || l.Max < 100 || l.Max > 100.1 {
		t.Errorf("%+v", l)
	}
	for i, s := range r.PerSecond[:2] {
		if s.P99Millis < 90 || s.P99Millis > s.MaxMillis {
			t.Errorf("second %d: %+v", i, s)
		}
	}
	last := r.Histogram[len(r.Histogram)-1]
	if last.UpTo != 128 || last.Cumulative != 1 {
		t.Errorf("%+v", r.Histogram)
	}
}

// TestIntendedTime shows that a stall is charged to all records that were due during it.
func TestIntendedTime(t *testing.T) {
	start := time.Unix(100, 0)
	p, m := pace{start, 1000}, NewMeter(start)
	for i := range int64(100) { // the broker answers nothing for the first 100 ms
		m.Add(1, p.due(i), start.Add(100*time.Millisecond))
	}
	if l := m.Result().Latency; l.P50 < 50 || l.Max < 100 {
		t.Errorf("%+v: the stall is hidden", l)
	}
}
