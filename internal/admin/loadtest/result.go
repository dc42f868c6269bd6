// Package loadtest measures a cluster under load, for `ottla bench`. The caller brings the client.
//
// [Bench] has the measurements. They send a [Load] and count in a [Meter]; [Save] keeps a result in
// files. [MeasureUsage] and [Usage.Cost] estimate what the storage of a topic costs.
package loadtest

import (
	"math"
	"time"
)

// A Result is one run, as it is saved and compared.
type Result struct {
	Kind             string            `json:"kind" doc:"produce, consume or e2e"`
	Started          time.Time         `json:"started"`
	Topic            string            `json:"topic"`
	Partitions       int               `json:"partitions"`
	Records          int64             `json:"records" doc:"without warm-up"`
	Bytes            int64             `json:"bytes" doc:"of values"`
	Errors           int64             `json:"errors"`
	Seconds          float64           `json:"elapsed_seconds"`
	RecordsPerSecond float64           `json:"records_per_second"`
	BytesPerSecond   float64           `json:"bytes_per_second"`
	Latency          *Latency          `json:"latency_ms" doc:"from the intended send; null if there was none to measure"`
	Histogram        []Bar             `json:"histogram,omitempty"`
	PerSecond        []Second          `json:"per_second"`
	Settings         map[string]string `json:"settings" doc:"the parameters of the run"`
	Saved            []string          `json:"saved,omitempty" doc:"files that hold the run"`
}

// A Latency is a distribution of times in milliseconds.
type Latency struct {
	Min  float64 `json:"min"`
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P95  float64 `json:"p95"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// A Bar counts the latencies up to a bound.
type Bar struct {
	UpTo       float64 `json:"up_to_ms"`
	Count      int64   `json:"count"`
	Share      float64 `json:"share"`
	Cumulative float64 `json:"cumulative"`
}

// A Second is what happened in one second.
type Second struct {
	Records   int64   `json:"records"`
	Bytes     int64   `json:"bytes"`
	P99Millis float64 `json:"p99_ms"`
	MaxMillis float64 `json:"max_ms"`
}

// A Delta compares one figure of two runs.
type Delta struct {
	Figure string  `json:"figure"`
	Before float64 `json:"before"`
	After  float64 `json:"after"`
	Change float64 `json:"change" doc:"share of before; 0.1 is ten percent more"`
	Better string  `json:"better" doc:"yes, no or same (within two percent)"`
}

// Compare lists the figures that both runs have.
func Compare(before, after Result) []Delta {
	var out []Delta
	add := func(figure string, b, a float64, moreIsBetter bool) {
		d := Delta{Figure: figure, Before: b, After: a, Better: "same"}
		if b != 0 {
			d.Change = a/b - 1
		}
		if math.Abs(d.Change) > 0.02 {
			d.Better = map[bool]string{true: "yes", false: "no"}[(d.Change > 0) == moreIsBetter]
		}
		out = append(out, d)
	}
	add("records/s", before.RecordsPerSecond, after.RecordsPerSecond, true)
	add("bytes/s", before.BytesPerSecond, after.BytesPerSecond, true)
	if b, a := before.Latency, after.Latency; b != nil && a != nil {
		add("p50 ms", b.P50, a.P50, false)
		add("p95 ms", b.P95, a.P95, false)
		add("p99 ms", b.P99, a.P99, false)
		add("p99.9 ms", b.P999, a.P999, false)
		add("max ms", b.Max, a.Max, false)
	}
	add("errors", float64(before.Errors), float64(after.Errors), false)
	return out
}
