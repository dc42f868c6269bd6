package quota

import (
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/metadata"
)

// kafka has the default windows.
var kafka = Windows{11, time.Second}

func of(key string, limit float64, entity ...string) *metadata.ClientQuota {
	q := &metadata.ClientQuota{Limits: map[string]float64{key: limit}}
	for i := 0; i < len(entity); i += 2 {
		c := metadata.QuotaComponent{Type: entity[i]}
		if name := entity[i+1]; name != "*" {
			c.Name = &name
		}
		q.Entity = append(q.Entity, c)
	}
	return q
}

// TestOrder has Kafka's eight levels: the first one that has a limit counts.
func TestOrder(t *testing.T) {
	const key = "producer_byte_rate"
	levels := []*metadata.ClientQuota{
		of(key, 1, "user", "u", "client-id", "c"), of(key, 2, "user", "u", "client-id", "*"), of(key, 3, "user", "u"),
		of(key, 4, "user", "*", "client-id", "c"), of(key, 5, "user", "*", "client-id", "*"), of(key, 6, "user", "*"),
		of(key, 7, "client-id", "c"), of(key, 8, "client-id", "*"),
	}
	shared := []Client{{"u", "c"}, {"u", "c"}, {"u", ""}, {"u", "c"}, {"u", "c"}, {"u", ""}, {"", "c"}, {"", "c"}}
	for i := range levels {
		r := NewRules(slices.Values(levels[i:]))
		limit, who, ok := r.limit(Produce, Client{"u", "c"})
		if !ok || limit != float64(i+1) || who != shared[i] {
			t.Errorf("without the first %d levels: %v for %+v, want %+v", i, limit, who, shared[i])
		}
		if _, _, ok := r.limit(Fetch, Client{"u", "c"}); ok {
			t.Error("a limit on producing holds for fetching")
		}
	}
	if NewRules(slices.Values[[]*metadata.ClientQuota](nil)) != nil {
		t.Error("there are rules without quotas")
	}
	hosts := NewRules(slices.Values([]*metadata.ClientQuota{of("connection_creation_rate", 5, "ip", "10.0.0.1"), of("connection_creation_rate", 9, "ip", "*")}))
	if a, b := hosts.Connections("10.0.0.1"), hosts.Connections("10.0.0.2"); a != 5 || b != 9 {
		t.Errorf("connections %v and %v", a, b)
	}
}

// TestRate: a client that heeds its delays keeps to its limit, whatever the size of its requests,
// and one that stays below it is never delayed.
func TestRate(t *testing.T) {
	for _, test := range []struct{ request, every, want float64 }{
		{100, 0, 1000}, {5000, 0, 1000}, {9000, 0, 1000}, {100, 0.2, 500},
	} {
		m := NewMeters(kafka, kafka, 2<<30, slog.Default())
		m.SetRules(NewRules(slices.Values([]*metadata.ClientQuota{of("producer_byte_rate", 1000, "user", "*")})))
		now := time.Unix(1e9, 0)
		began, used := now, 0.0
		for now.Sub(began) < 10*time.Minute {
			delay := m.Charge(Produce, Client{"u", "c"}, test.request, now)
			if used += test.request; test.every > 0 && delay > 0 {
				t.Fatalf("a client within its limit is delayed by %s", delay)
			}
			now = now.Add(delay + time.Duration(test.every*float64(time.Second)) + time.Millisecond)
		}
		if got := used / now.Sub(began).Seconds(); math.Abs(got/test.want-1) > 0.1 {
			t.Errorf("requests of %v bytes come to %.0f a second, want %v", test.request, got, test.want)
		}
	}
}

// TestMutations: what was saved up may be used at once; then a strict request is refused until
// there is some again.
func TestMutations(t *testing.T) {
	m := NewMeters(kafka, kafka, 2<<30, slog.Default())
	m.SetRules(NewRules(slices.Values([]*metadata.ClientQuota{of("controller_mutation_rate", 2, "user", "u")})))
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		after      time.Duration
		partitions int
		strict     bool
		delay      time.Duration
		allowed    bool
	}{
		{0, 22, true, 0, true}, {0, 10, true, 5 * time.Second, true}, {0, 1, true, 5 * time.Second, false},
		{time.Second, 2, false, 5 * time.Second, true}, {5 * time.Second, 1, true, 500 * time.Millisecond, true}, {time.Hour, 22, true, 0, true},
	} {
		now = now.Add(step.after)
		if delay, allowed := m.Mutate(Client{User: "u"}, step.partitions, step.strict, now); delay != step.delay || allowed != step.allowed {
			t.Errorf("%+v: %s, %t", step, delay, allowed)
		}
	}
	if _, allowed := m.Mutate(Client{User: "other"}, 1e6, true, now); !allowed {
		t.Error("somebody without a limit is refused")
	}
}

// TestInventedClientIDs: a client that has another id for each request cannot take all the memory.
func TestInventedClientIDs(t *testing.T) {
	heap := func() int64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	var log strings.Builder
	m := NewMeters(kafka, kafka, 2<<30, slog.New(slog.NewTextHandler(&log, nil)))
	m.SetRules(NewRules(slices.Values([]*metadata.ClientQuota{
		of("request_percentage", 10, "client-id", "*"), of("controller_mutation_rate", 10, "client-id", "*"),
	})))
	now, long, before := time.Unix(1e9, 0), strings.Repeat("x", 1000), heap()
	var ofTime, ofChanges time.Duration
	for i := range m.maxMeters + 1000 {
		c := Client{"eve", long + strconv.Itoa(i)}
		ofTime = m.Charge(Request, c, 1, now)
		ofChanges, _ = m.Mutate(c, 1, true, now)
	}
	if kept := heap() - before; kept > 50<<20 || ofTime == 0 || ofChanges == 0 {
		t.Errorf("%d MiB are kept, and the client is delayed by %s and %s", kept>>20, ofTime, ofChanges)
	}
	if d := m.Charge(Request, Client{"alice", "a"}, 1, now); d != 0 {
		t.Errorf("another user is delayed by %s", d)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "user=eve clientId=xxx") || !strings.Contains(got, "ottla.memory.limit") {
		t.Errorf("want one line with the client id and the remedy:\n%s", got)
	}
}

// TestOneWindow: with quota.window.num=1 no time has passed at a window's first request.
func TestOneWindow(t *testing.T) {
	m := NewMeters(Windows{1, time.Second}, kafka, 2<<30, slog.Default())
	m.SetRules(NewRules(slices.Values([]*metadata.ClientQuota{of("producer_byte_rate", 1000, "user", "*")})))
	if d := m.Charge(Produce, Client{"u", "c"}, 5000, time.Unix(1e9, 0)); d != 5*time.Second {
		t.Errorf("five seconds' worth are delayed by %s", d)
	}
}
