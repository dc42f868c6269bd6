// Package history keeps a broker's figures of the last week, in bounded memory and disk space. It
// reads no clock.
//
// Each broker records only what it sees itself: the traffic that it serves, the groups that it
// coordinates, and its disks. A reader asks all brokers, and merges their series. So the size of
// the cluster decides nothing here, and a leader change needs no transfer.
//
// All figures are in memory, so no reader waits for a disk. [Files] has copies for the next start.
//
// Read this file, then store.go. topic_use.go has the last write and read of each topic.
package history

import (
	"encoding/binary"
	"math"
	"time"
)

// A Span is a period up to now. A longer one has coarser steps.
type Span int16

// The spans. Their numbers are on the wire.
const (
	Hour Span = iota
	Day
	Week
	spanCount
)

// Each step is a multiple of the one before.
var spans = [spanCount]struct {
	name   string
	step   time.Duration
	points int
}{{"hour", 30 * time.Second, 120}, {"day", 5 * time.Minute, 288}, {"week", 30 * time.Minute, 336}}

// ParseSpan returns the span called hour, day or week.
func ParseSpan(name string) (s Span, ok bool) {
	for s := range spanCount {
		if s.String() == name {
			return s, true
		}
	}
	return 0, false
}

func (s Span) String() string { return spans[s].name }

// Step returns the time that one value covers.
func (s Span) Step() time.Duration { return spans[s].step }

// Points returns the number of steps.
func (s Span) Points() int { return spans[s].points }

// Start returns the beginning of the first step, if end is in the last.
func (s Span) Start(end time.Time) time.Time { return s.timeOf(s.stepOf(end) - int64(s.Points()) + 1) }

// stepOf returns the number of the step that has a time, counted from 1970.
func (s Span) stepOf(t time.Time) int64 { return max(t.UnixMilli(), 0) / s.Step().Milliseconds() }

func (s Span) timeOf(step int64) time.Time {
	return time.UnixMilli(step * s.Step().Milliseconds()).UTC()
}

// A Kind says what a series is about, and which metrics it has.
type Kind int16

// The kinds. Their numbers are in files and on the wire.
const (
	Broker    Kind = iota // the broker itself
	Disk                  // a log directory, by its path
	Topic                 // by its name
	Group                 // a group in one topic, so that a reader gets only the topics that it may see
	Partition             // a group in one partition, for an hour
	User                  // by its name
	Readers               // AllClients and AllFollowers, with the metrics of a user
	kindCount
)

// The names of the kind [Readers].
const (
	AllClients   = "clients"
	AllFollowers = "followers"
)

// The metrics of a [Broker]. A [Topic] has the first two.
const (
	Written         = iota // bytes from clients
	Read                   // bytes to consumers
	Replicated             // bytes to followers
	ProduceP99             // ms
	Offline                // partitions of the cluster without a leader
	UnderReplicated        // partitions of the cluster with a replica that is out of sync
)

// The metrics of a [Disk], in bytes of its file system.
const (
	Used = iota
	Size
)

// The metrics of a [Group]. A [Partition] has the first.
const (
	LagSeconds = iota
	LagRecords
)

// The metrics of a [User]: bytes, a count, and ms.
const (
	Produced = iota
	Fetched
	SameRack
	OtherRack
	Requests
	Throttled
)

const maxMetrics = 6

// kinds has the limits, and so the size of a store. A metric takes 3 kB for a week.
var kinds = [kindCount]struct {
	// The first metrics are amounts, which add up within a step. The others are levels, of which a
	// step has the highest, so that a short incident shows in the week too.
	metrics, amounts int
	limit            int // of series
	longest          Span
}{
	Broker:    {metrics: 6, amounts: 3, limit: 1, longest: Week},
	Disk:      {metrics: 2, limit: 64, longest: Week},
	Topic:     {metrics: 2, amounts: 2, limit: 300, longest: Week},
	Group:     {metrics: 2, limit: 1000, longest: Week},
	Partition: {metrics: 1, limit: 5000, longest: Hour},
	User:      {metrics: 6, amounts: 6, limit: 100, longest: Week},
	Readers:   {metrics: 6, amounts: 6, limit: 2, longest: Week},
}

// Has reports whether the kind exists, and is kept for a span.
func (k Kind) Has(s Span) bool { return 0 <= k && k < kindCount && 0 <= s && s <= kinds[k].longest }

// Metrics returns the number of metrics.
func (k Kind) Metrics() int { return kinds[k].metrics }

// IsAmount reports whether the values of a metric add up. Otherwise they are levels.
func (k Kind) IsAmount(metric int) bool { return metric < kinds[k].amounts }

// Unknown stands for a value that was not recorded. All others are at least 0.
const Unknown = -1

// Merge returns the sum of two amounts, or the higher of two levels. Either may be [Unknown].
func (k Kind) Merge(metric int, a, b float32) float32 {
	if k.IsAmount(metric) && a > 0 && b > 0 {
		return a + b
	}
	return max(a, b)
}

// A Subject names a series within its kind. Only groups have a topic and a partition.
type Subject struct {
	Name      string `json:"name,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition,omitempty"`
}

// maxNameBytes is the length up to which a name gets a series. A group's name can have 32 kB.
const maxNameBytes = 512

// A Sample has a value for each metric of a subject. An amount counts from the last sample.
type Sample struct {
	Subject
	Values [maxMetrics]float32
}

// Encode returns values as they are stored and sent.
func Encode(values []float32) []byte {
	b := make([]byte, 0, 4*len(values))
	for _, v := range values {
		b = binary.BigEndian.AppendUint32(b, math.Float32bits(v))
	}
	return b
}

// Decode is the reverse of [Encode]. A value that no store can have becomes [Unknown].
func Decode(b []byte) []float32 {
	values := make([]float32, len(b)/4)
	for i := range values {
		values[i] = Unknown
		if v := math.Float32frombits(binary.BigEndian.Uint32(b[4*i:])); 0 <= v && v <= math.MaxFloat32 {
			values[i] = v
		}
	}
	return values
}
