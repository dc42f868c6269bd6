package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"

	"ottla/internal/observe/latency"
)

// kafkaPhases are the times that Kafka measures of each request, by ottla's phase; the whole time
// has none. There is no ResponseQueueTimeMs, because no queue of answers waits for a thread.
var kafkaPhases = []struct{ phase, name string }{
	{"", "totaltimems"}, {"queue", "requestqueuetimems"}, {"local", "localtimems"}, {"remote", "remotetimems"},
	{"throttle", "throttletimems"}, {"send", "responsesendtimems"},
}

// kafkaQuantiles are those that Kafka tells.
var kafkaQuantiles = []float64{0.5, 0.75, 0.95, 0.98, 0.99, 0.999}

const (
	requestMetrics = "kafka_network_requestmetrics_"
	// Kafka's quantiles are mostly of the last minutes. Those here are of the time since a scrape
	// that was quantilesOf ago, if there was one.
	quantilesOf = 2 * time.Minute
	lookEvery   = time.Minute
)

// requestTimes tells the times of requests as Kafka does: in milliseconds, as quantiles. For those
// it remembers what earlier scrapes counted.
type requestTimes struct {
	mu    sync.Mutex
	looks []requestLook // the oldest first
}

type requestLook struct {
	at    time.Time
	times map[requestPhase]requestTime
}

// A requestPhase is a phase of the requests that Kafka gives a name.
type requestPhase struct{ request, phase string }

// A requestTime is how often a phase was passed, and how many seconds that took.
type requestTime struct {
	count     uint64
	seconds   float64
	histogram latency.Histogram
}

// families returns Kafka's metrics of requests.
func (r *requestTimes) families(ottlas map[string]*dto.MetricFamily, now time.Time) (out []*dto.MetricFamily) {
	times := map[requestPhase]requestTime{}
	for _, name := range []string{"ottla_request_duration_seconds", "ottla_request_phase_duration_seconds"} {
		for _, s := range ottlas[name].GetMetric() {
			for _, request := range kafkaRequests(s) {
				t, h := times[requestPhase{request, label(s, "phase")}], s.GetHistogram()
				times[requestPhase{request, label(s, "phase")}] = requestTime{t.count + h.GetSampleCount(), t.seconds + h.GetSampleSum(), t.histogram.Plus(latency.FromNative(h))}
			}
		}
	}
	before, sorted := r.look(now, times), slices.SortedFunc(maps.Keys(times), func(a, b requestPhase) int { return cmp.Compare(a.request, b.request) })
	var requests []*dto.Metric
	for _, p := range kafkaPhases {
		f := &dto.MetricFamily{Name: new(requestMetrics + p.name), Type: dto.MetricType_SUMMARY.Enum(),
			Help: new("Milliseconds of requests, from ottla_request_duration_seconds and ottla_request_phase_duration_seconds. Quantiles are of the last minutes.")}
		for _, key := range sorted {
			if key.phase != p.phase {
				continue
			}
			t, labels := times[key], []*dto.LabelPair{{Name: new("request"), Value: &key.request}}
			f.Metric = append(f.Metric, &dto.Metric{Label: labels, Summary: t.summary(before[key])})
			if p.phase == "" {
				requests = append(requests, &dto.Metric{Label: labels, Counter: &dto.Counter{Value: new(float64(t.count))}})
			}
		}
		if len(f.Metric) > 0 {
			out = append(out, f)
		}
	}
	for _, name := range []string{"requests_total", "requestspersec_total"} { // by Strimzi's JMX rules, and by its Metrics Reporter
		if len(requests) > 0 {
			out = append(out, &dto.MetricFamily{Name: new(requestMetrics + name), Help: new("Completed requests."), Type: dto.MetricType_COUNTER.Enum(), Metric: requests})
		}
	}
	return out
}

// kafkaRequests returns the names under which Kafka counts a request. It has two for each Fetch.
func kafkaRequests(s *dto.Metric) []string {
	api := label(s, "api")
	switch {
	case api != "Fetch":
		return []string{api}
	case label(s, "from") == "node":
		return []string{api, "FetchFollower"}
	}
	return []string{api, "FetchConsumer"}
}

// look returns the times at an earlier scrape, nil at the first one, and remembers those of now.
func (r *requestTimes) look(now time.Time, times map[requestPhase]requestTime) (before map[requestPhase]requestTime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.looks) > 1 && now.Sub(r.looks[1].at) >= quantilesOf {
		r.looks = r.looks[1:]
	}
	if len(r.looks) > 0 {
		before = r.looks[0].times
	}
	if n := len(r.looks); n == 0 || now.Sub(r.looks[n-1].at) >= lookEvery {
		r.looks = append(r.looks, requestLook{now, times})
	}
	return before
}

// summary returns the times in milliseconds, with the quantiles of those since before.
func (t requestTime) summary(before requestTime) *dto.Summary {
	s := &dto.Summary{SampleCount: &t.count, SampleSum: new(1000 * t.seconds)}
	lately := t.histogram.Since(before.histogram)
	if lately == nil { // it was begun anew
		lately = t.histogram
	}
	none := lately.Count() == 0
	for _, q := range kafkaQuantiles {
		value := 1000 * lately.Quantile(q)
		if none {
			value = math.NaN()
		}
		s.Quantile = append(s.Quantile, &dto.Quantile{Quantile: &q, Value: &value})
	}
	return s
}
