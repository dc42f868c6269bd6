package status

import (
	"cmp"
	runtimemetrics "runtime/metrics"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/capacity"
	"ottla/internal/observe/health"
)

// A memoryHistory keeps a copy of the trackers for each minute of [health.MemoryWindow]. The zero
// value is ready for many goroutines.
type memoryHistory struct {
	mu      sync.Mutex
	samples []memorySample // the oldest first
}

type memorySample struct {
	at    time.Time
	usage [len(capacity.Trackers{})]capacity.Usage
}

// look returns what the trackers hold now, and how they have changed.
func (h *memoryHistory) look(now time.Time, trackers capacity.Trackers) (out []health.StateMemory) {
	sample := memorySample{at: now}
	for kind, t := range trackers {
		sample.usage[kind] = t.Usage()
	}
	oldest := h.add(sample)
	for kind, u := range sample.usage {
		before := oldest.usage[kind]
		s := health.StateMemory{Noun: u.Kind.Noun(), Key: u.Kind.Key(), Used: u.Used, Limit: u.Limit,
			Refusals: u.Refusals - before.Refusals, Refused: capacity.Name(u.Refused)}
		if len(u.Held) > 0 {
			s.Largest, s.Growing = holders(u.Held, nil)[0], holders(u.Held, before.Held)[0]
		}
		out = append(out, s)
	}
	return out
}

// add keeps a sample if one is due, and returns the one at the start of the window.
func (h *memoryHistory) add(s memorySample) memorySample {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) == 0 {
		h.samples = []memorySample{{at: s.at}} // a node starts with empty trackers
	}
	if s.at.Sub(h.samples[len(h.samples)-1].at) >= time.Minute {
		h.samples = append(h.samples, s)
	}
	h.samples = slices.DeleteFunc(h.samples, func(old memorySample) bool { return s.at.Sub(old.at) > health.MemoryWindow })
	return h.samples[0]
}

// holders returns how many bytes each principal holds more than before, the greatest number first.
func holders(held, before map[string]int64) (out []health.Holder) {
	for principal, bytes := range held {
		out = append(out, health.Holder{Principal: capacity.Name(principal), Bytes: bytes - before[principal]})
	}
	slices.SortFunc(out, func(a, b health.Holder) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Principal, b.Principal))
	})
	return out
}

// heap returns the live heap as of the last garbage collection.
func heap() health.Heap {
	s := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	runtimemetrics.Read(s)
	return health.Heap{Live: int64(s[0].Value.Uint64()), Limit: int64(s[1].Value.Uint64())}
}

var (
	stateBytes = prometheus.NewDesc("ottla_memory_state_bytes",
		"Estimated memory of a kind of state on this node: groups, members, transactions, share_state, topics, partitions, acls, users or schemas.", []string{"kind"}, nil)
	stateLimit = prometheus.NewDesc("ottla_memory_state_limit_bytes",
		"Memory limit of a kind of state on this node, without the room that is kept for a failover.", []string{"kind"}, nil)
	principalBytes = prometheus.NewDesc("ottla_memory_principal_bytes",
		"Estimated memory of a kind of state, for the five principals that hold the most.", []string{"kind", "principal"}, nil)
	memoryRefusals = prometheus.NewDesc("ottla_memory_refusals_total",
		"Requests that this node has refused at the memory limit of a kind of state.", []string{"kind"}, nil)
)

// namedPrincipals is how many principals have a series for each kind of state.
const namedPrincipals = 5

// collectMemory collects the metrics of a node's trackers.
func collectMemory(metrics chan<- prometheus.Metric, trackers capacity.Trackers) {
	for _, t := range trackers {
		u := t.Usage()
		kind := u.Kind.String()
		metrics <- prometheus.MustNewConstMetric(stateBytes, prometheus.GaugeValue, float64(u.Used), kind)
		metrics <- prometheus.MustNewConstMetric(stateLimit, prometheus.GaugeValue, float64(u.Limit), kind)
		metrics <- prometheus.MustNewConstMetric(memoryRefusals, prometheus.CounterValue, float64(u.Refusals), kind)
		named := map[string]int64{} // two names may be the same once they are escaped
		for _, h := range holders(u.Held, nil)[:min(len(u.Held), namedPrincipals)] {
			named[h.Principal] += h.Bytes
		}
		for principal, bytes := range named {
			metrics <- prometheus.MustNewConstMetric(principalBytes, prometheus.GaugeValue, float64(bytes), kind, principal)
		}
	}
}
