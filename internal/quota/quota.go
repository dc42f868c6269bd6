// Package quota holds clients to the rates that the cluster grants them. The broker charges them
// for what they do, and delays those who do too much. Limits, windows and delays are those of
// Kafka's ClientQuotaManager.
//
// Read [Rules], then [Meters.Charge]. Without any quota a charge costs one atomic read.
package quota

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Meters measure what clients use. Many goroutines may call them.
type Meters struct {
	rates, mutations Windows
	maxMeters        int // of rates, and of buckets
	logger           *slog.Logger
	rules            atomic.Pointer[Rules]
	mu               struct {
		sync.Mutex
		rates   map[metered]*rate
		buckets map[metered]*bucket // for Mutations
		swept   time.Time           // when meters that nobody uses were dropped last
		warned  time.Time           // when a client without a meter of its own was logged last
	}
}

// Windows say over which time a rate is measured: so many times the size.
type Windows struct {
	Number int
	Size   time.Duration
}

type metered struct {
	kind Kind
	user string
	id   uint64 // a hash, since a client id may have 32 kB; 0 for the meter that ids share
}

// Clients can invent client ids. A node keeps one meter for so many bytes of its memory limit, and
// at least minMeters.
const memoryPerMeter, minMeters = 20 << 10, 10_000

var seed = maphash.MakeSeed()

// keyIn returns the key of the meter that a user's client shares. If there are too many meters, all
// further clients of the user have one together, and crowded is true.
func keyIn[M any](meters map[metered]*M, maxMeters int, kind Kind, user string, shared Client) (key metered, crowded bool) {
	key = metered{kind, shared.User, maphash.String(seed, shared.ID)}
	if len(meters) >= maxMeters && meters[key] == nil {
		return metered{kind: kind, user: user}, true
	}
	return key, false
}

// warnEvery is the least time between two warnings of too many meters.
const warnEvery = 10 * time.Second

func (m *Meters) warnCrowdedLocked(c Client, now time.Time) {
	if now.Sub(m.mu.warned) < warnEvery {
		return
	}
	m.mu.warned = now
	m.logger.Warn("too many client ids have a quota of their own, so a user's further ids share one", "user", c.User,
		"clientId", fmt.Sprintf("%.500s", c.ID), "max", m.maxMeters, "remedy", "use fewer client ids, or raise ottla.memory.limit")
}

// NewMeters returns Meters without limits. mutations are the windows of Mutations, and rates those
// of all else. memory is the node's memory limit in bytes.
func NewMeters(rates, mutations Windows, memory int64, logger *slog.Logger) *Meters {
	m := &Meters{rates: rates, mutations: mutations, maxMeters: int(max(memory/memoryPerMeter, minMeters)), logger: logger}
	m.mu.rates, m.mu.buckets = map[metered]*rate{}, map[metered]*bucket{}
	return m
}

// SetRules replaces the limits; nil for none. What was used before still counts.
func (m *Meters) SetRules(r *Rules) { m.rules.Store(r) }

// Rules returns the limits; nil if there are none.
func (m *Meters) Rules() *Rules { return m.rules.Load() }

// forgotten is after which time without use a meter is dropped.
const forgotten = time.Hour

// Charge notes that a client has used an amount of a kind, and returns for how long it must be
// delayed so that it keeps to its limit; 0 if it does already.
func (m *Meters) Charge(kind Kind, c Client, amount float64, now time.Time) time.Duration {
	rules := m.rules.Load()
	if rules == nil {
		return 0
	}
	limit, shared, ok := rules.limit(kind, c)
	if !ok {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweepLocked(now)
	key, crowded := keyIn(m.mu.rates, m.maxMeters, kind, c.User, shared)
	if crowded {
		m.warnCrowdedLocked(c, now)
	}
	r := m.mu.rates[key]
	if r == nil {
		r = &rate{}
		m.mu.rates[key] = r
	}
	d := r.add(amount, now, m.rates, limit)
	if kind == Request {
		d = min(d, m.rates.Size)
	}
	return d
}

// Burst returns how much of a kind a client that was quiet may use at once. ok is false if it has
// no limit. Source: ClientQuotaManager.maxValueInQuotaWindow.
func (m *Meters) Burst(kind Kind, c Client) (most float64, ok bool) {
	rules := m.rules.Load()
	if rules == nil {
		return 0, false
	}
	limit, _, ok := rules.limit(kind, c)
	return limit * float64(max(1, m.rates.Number-1)) * m.rates.Size.Seconds(), ok
}

// Mutate charges a client for changes to partitions. If strict is set and it has used up its
// allowance before, it is not charged, and allowed is false. The delay is as for Charge. A negative
// number gives a charge back. Source: Kafka's ControllerMutationQuotaManager.
func (m *Meters) Mutate(c Client, partitions int, strict bool, now time.Time) (delay time.Duration, allowed bool) {
	rules := m.rules.Load()
	if rules == nil {
		return 0, true
	}
	limit, shared, ok := rules.limit(Mutations, c)
	if !ok {
		return 0, true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweepLocked(now)
	key, crowded := keyIn(m.mu.buckets, m.maxMeters, Mutations, c.User, shared)
	if crowded {
		m.warnCrowdedLocked(c, now)
	}
	b := m.mu.buckets[key]
	most := limit * float64(m.mutations.Number) * m.mutations.Size.Seconds()
	if b == nil {
		b = &bucket{left: most, at: now}
		m.mu.buckets[key] = b
	}
	b.left, b.at = min(most, b.left+limit*max(0, now.Sub(b.at).Seconds())), now
	if allowed = !strict || b.left >= 0; allowed {
		b.left -= float64(partitions)
	}
	if b.left < 0 {
		delay = seconds(-b.left / limit)
	}
	return delay, allowed
}

func (m *Meters) sweepLocked(now time.Time) {
	if now.Sub(m.mu.swept) < forgotten/10 {
		return
	}
	m.mu.swept = now
	maps.DeleteFunc(m.mu.rates, func(_ metered, r *rate) bool { return now.Sub(r.last) > forgotten })
	maps.DeleteFunc(m.mu.buckets, func(_ metered, b *bucket) bool { return now.Sub(b.at) > forgotten })
}

// A bucket fills evenly, and pays for changes. It may owe some.
type bucket struct {
	left float64
	at   time.Time
}

// A rate is what was used in the last windows. Source: Kafka's Rate and SampledStat.
type rate struct {
	samples []sample // the oldest first
	last    time.Time
}

type sample struct {
	began time.Time
	used  float64
}

// add notes an amount, and returns for how long nothing more may be used so that the rate falls to
// its limit.
func (r *rate) add(amount float64, now time.Time, w Windows, limit float64) time.Duration {
	r.last = now
	old := 0
	for old < len(r.samples) && now.Sub(r.samples[old].began) >= time.Duration(w.Number)*w.Size {
		old++
	}
	r.samples = append(r.samples[:0], r.samples[old:]...)
	if n := len(r.samples); n == 0 || now.Sub(r.samples[n-1].began) >= w.Size {
		r.samples = append(r.samples, sample{began: now})
	}
	r.samples[len(r.samples)-1].used += amount
	used := 0.0
	for _, s := range r.samples {
		used += s.used
	}
	// A new client counts as one that was quiet until now, or its first request would be a flood.
	passed := now.Sub(r.samples[0].began)
	if full := int(passed / w.Size); full < w.Number-1 {
		passed += time.Duration(w.Number-1-full) * w.Size
	}
	return seconds(max(0, used/limit-passed.Seconds()))
}

// longest bounds a delay that a tiny limit would make endless.
const longest = time.Hour

func seconds(s float64) time.Duration {
	if s > longest.Seconds() {
		return longest
	}
	return time.Duration(s * float64(time.Second))
}
