// Package usage accounts for the load on a broker by user and client id, in bounded memory.
//
// Each connection counts in a [Meter] of its own, so a request takes no shared lock and allocates
// nothing. The [Recorder] drains the meters into tables that keep the heaviest users and clients.
// Read [Meter.Request], then table.go.
//
// The lock order is Recorder.mu, a Meter, and a shard of a table or of the set of meters, or the
// legacy table.
package usage

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Client is a user with one of its client ids.
type Client struct{ User, ID string }

// maxNameBytes is how much of a name is kept. A client id can have 32 kB.
const maxNameBytes = 256

// label returns a name as a valid label value of bounded size.
func label(name string) string {
	if len(name) > maxNameBytes {
		name = name[:maxNameBytes] + "…"
	}
	return strings.ToValidUTF8(name, "\uFFFD")
}

// A Locality says where a reader is, seen from the broker.
type Locality int

// The localities.
const (
	UnknownRack Locality = iota // the reader or the broker names no rack
	SameRack
	OtherRack
)

// Locate compares the racks of a broker and a reader. Either may be empty.
func Locate(broker, reader string) Locality {
	switch {
	case broker == "" || reader == "":
		return UnknownRack
	case broker == reader:
		return SameRack
	}
	return OtherRack
}

// ByRack has bytes for each [Locality].
type ByRack [3]int64

// Sum returns the bytes of all localities.
func (b ByRack) Sum() int64 { return b[UnknownRack] + b[SameRack] + b[OtherRack] }

// Counts are amounts of load. Bytes are those of record batches, as for quotas.
type Counts struct {
	Requests  int64
	Produced  int64 // bytes, also of refused batches
	Fetched   ByRack
	Throttled time.Duration // the sum of the responses' throttle times
}

func (c *Counts) add(d Counts) {
	c.Requests += d.Requests
	c.Produced += d.Produced
	c.Throttled += d.Throttled
	for i, n := range d.Fetched {
		c.Fetched[i] += n
	}
}

// RequestBytes is how many bytes a request counts as when clients are ranked, so that a flood of
// empty requests ranks too. It is a convention, not a measured cost.
const RequestBytes = 4 << 10

func (c *Counts) weight() int64 { return c.Requests*RequestBytes + c.Produced + c.Fetched.Sum() }

// A Meter counts the load of one connection. The zero value is ready for many goroutines. The owner
// calls Close when the connection has ended.
type Meter struct {
	mu       sync.Mutex
	recorder *Recorder // nil before the first request
	client   Client
	counts   Counts           // since the last drain
	legacy   map[Legacy]int64 // requests since the last drain
}

// Request counts a request. All that is counted until the next one belongs to the same client. Only
// a connection's first request, and a change of its client id, lock shards of the recorder.
func (m *Meter) Request(r *Recorder, c Client) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.recorder == nil {
		m.recorder = r
		r.meters.add(m)
	} else if c != m.client {
		m.drainLocked()
	}
	m.client = c
	m.counts.Requests++
}

// Legacy counts that the current request uses a legacy part of the protocol.
func (m *Meter) Legacy(l Legacy) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.legacy == nil {
		m.legacy = map[Legacy]int64{}
	}
	m.legacy[l]++
}

// Produced counts the bytes of a Produce request.
func (m *Meter) Produced(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.Produced += int64(bytes)
}

// Fetched counts the bytes of a response to a consumer.
func (m *Meter) Fetched(bytes int, at Locality) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.Fetched[at] += int64(bytes)
}

// Throttled counts a delay of the client.
func (m *Meter) Throttled(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.Throttled += d
}

// Close passes the last counts to the recorder, which then forgets the meter.
func (m *Meter) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.recorder != nil {
		m.drainLocked()
		m.recorder.meters.remove(m)
	}
}

func (m *Meter) drain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drainLocked()
}

func (m *Meter) drainLocked() {
	if m.counts == (Counts{}) && len(m.legacy) == 0 {
		return
	}
	client := Client{label(m.client.User), label(m.client.ID)}
	m.recorder.users.add(Client{User: client.User}, m.counts)
	m.recorder.clients.add(client, m.counts)
	for l, requests := range m.legacy {
		m.recorder.legacy.add(client, l, requests)
	}
	m.counts = Counts{}
	clear(m.legacy)
}

// A meterSet has the meters of the open connections.
type meterSet [shards]struct {
	sync.Mutex
	meters map[*Meter]struct{}
}

func (set *meterSet) add(m *Meter) {
	s := &set[shardOf(m)]
	s.Lock()
	defer s.Unlock()
	if s.meters == nil {
		s.meters = map[*Meter]struct{}{}
	}
	s.meters[m] = struct{}{}
}

func (set *meterSet) remove(m *Meter) {
	s := &set[shardOf(m)]
	s.Lock()
	defer s.Unlock()
	delete(s.meters, m)
}

func (set *meterSet) drain() {
	var meters []*Meter
	for i := range set {
		s := &set[i]
		s.Lock()
		meters = slices.AppendSeq(meters[:0], maps.Keys(s.meters))
		s.Unlock()
		for _, m := range meters {
			m.drain()
		}
	}
}
