package latency

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// TestHistogram: the 99th percentile of a native histogram is at most a bucket too high. Prometheus
// makes the buckets wider when the values are far apart.
func TestHistogram(t *testing.T) {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "h", NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100})
	read := func() Histogram {
		var m dto.Metric
		if err := h.Write(&m); err != nil {
			t.Fatal(err)
		}
		return FromNative(m.Histogram)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for v := 1e-6; v < 1; v *= 1.1 {
		h.Observe(v)
	}
	before := read()
	for _, scale := range []float64{0.001, 0.05, 0.0003} {
		var all []float64
		for range 5000 {
			v := scale * random.ExpFloat64()
			all = append(all, v)
			h.Observe(v)
		}
		now := read()
		since := now.Since(before)
		got, mean := since.Quantile(0.99), since.Mean()
		before = now
		slices.Sort(all)
		if want := all[4950]; got < want || got > want*1.2 || mean < scale*0.95 || mean > scale*1.2 {
			t.Errorf("scale %v: p99 %v, mean %v, want %v and %[1]v or up to a fifth more", scale, got, mean, want)
		}
	}
	for _, anew := range []Histogram{nil, read()} { // the broker was restarted
		if since := anew.Since(Histogram{0.5: 1e9}); len(since) > 0 {
			t.Errorf("a histogram that was begun anew counts: %v", since)
		}
	}
}
