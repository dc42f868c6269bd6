// Package latency reads the histograms that ottla's metrics have of the times of requests. Package
// beside judges by them how a broker does, and the console shows them as Apache Kafka does.
package latency

import (
	"maps"
	"math"
	"slices"

	dto "github.com/prometheus/client_model/go"
)

// A Histogram has the number of requests by the upper bound of their latency, in seconds. It is
// never changed.
type Histogram map[float64]float64

// FromNative converts a native histogram of Prometheus. Its buckets lie between powers of
// 2^(2^-schema), and each has the difference to the one before.
func FromNative(native *dto.Histogram) Histogram {
	h := Histogram{native.GetZeroThreshold(): float64(native.GetZeroCount())}
	bucket, count, deltas := 0, int64(0), native.GetPositiveDelta()
	for _, span := range native.GetPositiveSpan() {
		bucket += int(span.GetOffset())
		for range min(int(span.GetLength()), len(deltas)) {
			count += deltas[0]
			deltas = deltas[1:]
			h[math.Exp2(float64(bucket)*math.Exp2(-float64(native.GetSchema())))] = float64(count)
			bucket++
		}
	}
	return h
}

// Since returns what was added after before. It is empty if h was begun anew meanwhile, or has
// other buckets: that happens once in a while.
func (h Histogram) Since(before Histogram) Histogram {
	out := Histogram{}
	maps.Copy(out, h)
	for bound, count := range before {
		if out[bound] -= count; out[bound] < 0 {
			return nil
		}
	}
	return out
}

// Plus returns the sum of h and other.
func (h Histogram) Plus(other Histogram) Histogram {
	out := Histogram{}
	maps.Copy(out, h)
	for bound, count := range other {
		out[bound] += count
	}
	return out
}

// Scaled returns h with factor times as many requests.
func (h Histogram) Scaled(factor float64) Histogram {
	out := Histogram{}
	for bound, count := range h {
		out[bound] = factor * count
	}
	return out
}

// Count returns the number of requests.
func (h Histogram) Count() (requests float64) {
	for _, count := range h {
		requests += count
	}
	return requests
}

// Mean returns the mean latency in seconds.
func (h Histogram) Mean() float64 {
	sum := 0.0
	for bound, count := range h {
		sum += bound * count
	}
	return sum / h.Count()
}

// Quantile returns the latency in seconds that a part q of the requests does not exceed, and 0 if
// there are none.
func (h Histogram) Quantile(q float64) float64 {
	beyond := h.Count() * (1 - q)
	for _, bound := range slices.Backward(slices.Sorted(maps.Keys(h))) {
		if beyond -= h[bound]; beyond < 0 {
			return bound
		}
	}
	return 0
}
