package loadtest

import (
	"cmp"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// A Meter gathers what a run measures: latencies in a histogram, and what happened in each second.
// Any goroutine may record.
type Meter struct {
	Start time.Time // seconds are counted from here; never changed

	mu      sync.Mutex
	latency *hdrhistogram.Histogram // microseconds
	latest  *hdrhistogram.Histogram // likewise, of the last of seconds
	seconds []Second
	records int64
	bytes   int64
	errors  int64
	err     error // the first
	last    time.Time
}

// The histogram reaches from 1 µs to an hour with three digits.
const maxLatencyMicros = 3_600_000_000

// NewMeter returns a meter that has counted nothing.
func NewMeter(start time.Time) *Meter {
	return &Meter{Start: start, last: start, latency: hdrhistogram.New(1, maxLatencyMicros, 3), latest: hdrhistogram.New(1, maxLatencyMicros, 3)}
}

// Add counts a record of n bytes that should have been sent at intended and was done at now.
func (m *Meter) Add(n int, intended, now time.Time) {
	micros := max(now.Sub(intended).Microseconds(), 1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records++
	m.bytes += int64(n)
	m.last = now
	s := m.second(now)
	_ = m.latency.RecordValue(min(micros, maxLatencyMicros)) // within the bounds it cannot fail
	_ = m.latest.RecordValue(min(micros, maxLatencyMicros))
	s.Records++
	s.Bytes += int64(n)
	s.MaxMillis = max(s.MaxMillis, float64(micros)/1000)
}

// AddBytes counts records that a consumer read. They have no latency.
func (m *Meter) AddBytes(records, n int, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records += int64(records)
	m.bytes += int64(n)
	m.last = now
	s := m.second(now)
	s.Records += int64(records)
	s.Bytes += int64(n)
}

// second returns the row of the second that now is in, or the last one if now is earlier. The
// caller holds the lock.
func (m *Meter) second(now time.Time) *Second {
	for i := int(now.Sub(m.Start) / time.Second); len(m.seconds) <= max(i, 0); {
		m.endSecond()
		m.seconds = append(m.seconds, Second{})
	}
	return &m.seconds[len(m.seconds)-1]
}

// endSecond notes the 99th percentile of the last second. The caller holds the lock.
func (m *Meter) endSecond() {
	if m.latest.TotalCount() > 0 {
		m.seconds[len(m.seconds)-1].P99Millis = float64(m.latest.ValueAtPercentile(99)) / 1000
		m.latest.Reset()
	}
}

// Fail counts a record that was not written, and keeps the first reason.
func (m *Meter) Fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.errors++
	m.err = cmp.Or(m.err, err)
}

// Err returns why the first record failed, or nil if none did.
func (m *Meter) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Now returns the totals so far, for progress. p99 is in milliseconds.
func (m *Meter) Now() (records, bytes int64, p99 float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.records, m.bytes, float64(m.latency.ValueAtPercentile(99)) / 1000
}

// Result returns the totals. Nothing may be added to the meter any more.
func (m *Meter) Result() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endSecond()
	elapsed := m.last.Sub(m.Start).Seconds()
	r := Result{Started: m.Start.UTC(), Records: m.records, Bytes: m.bytes, Errors: m.errors, Seconds: elapsed, PerSecond: m.seconds}
	if elapsed > 0 {
		r.RecordsPerSecond, r.BytesPerSecond = float64(m.records)/elapsed, float64(m.bytes)/elapsed
	}
	if m.latency.TotalCount() > 0 {
		at := func(p float64) float64 { return float64(m.latency.ValueAtPercentile(p)) / 1000 }
		r.Latency = &Latency{Min: float64(m.latency.Min()) / 1000, Mean: m.latency.Mean() / 1000,
			P50: at(50), P95: at(95), P99: at(99), P999: at(99.9), Max: float64(m.latency.Max()) / 1000}
		r.Histogram = bars(m.latency)
	}
	return r
}

// barBounds are the upper bounds of the bars, in milliseconds. Each is about half as large again as
// the one before.
var barBounds = []float64{
	0.1, 0.2, 0.3, 0.5, 0.75, 1, 1.5, 2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64, 96, 128, 192, 256, 384, 512,
	768, 1000, 1500, 2000, 3000, 4000, 6000, 8000, 12000, 16000, 32000, 64000, 3600000,
}

// bars sorts the latencies into barBounds. Empty bars at both ends are left out.
func bars(h *hdrhistogram.Histogram) []Bar {
	counts := make([]int64, len(barBounds))
	for _, b := range h.Distribution() {
		if b.Count == 0 {
			continue
		}
		i := 0
		for i < len(barBounds)-1 && float64(b.To) > barBounds[i]*1000 {
			i++
		}
		counts[i] += b.Count
	}
	var out []Bar
	total, seen := h.TotalCount(), int64(0)
	for i, n := range counts {
		if seen += n; seen == 0 || n == 0 && (seen == total || len(out) == 0) {
			continue
		}
		out = append(out, Bar{barBounds[i], n, float64(n) / float64(total), float64(seen) / float64(total)})
	}
	return out
}
