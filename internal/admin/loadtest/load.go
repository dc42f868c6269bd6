package loadtest

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
)

// A Load says which records to send, and when. The time of each counts from the moment at which it
// was due. So a cluster that stalls is charged for the records that could not be sent meanwhile.
type Load struct {
	Records       int64         // that count
	Rate          float64       // records a second, evenly spaced; 0 or less is as fast as possible
	Warmup        time.Duration // at the beginning, whose records do not count
	WarmupRecords int64         // the same as a number of records, instead of Warmup
	Value         func() []byte // returns the next value
}

// Send calls send for each record at the moment it is due, those of the warm-up first. m is where
// to note the outcome. Send stops early if ctx ends.
func (l *Load) Send(ctx context.Context, r *Run, send func(value []byte, due time.Time, m *Meter)) {
	phase := func(more func(i int64, now time.Time) bool) {
		p := pace{time.Now(), l.Rate}
		m := r.Meter()
		for i := int64(0); ctx.Err() == nil; i++ {
			due := p.due(i)
			if early := time.Until(due); early > 0 && sleep.For(ctx, early) != nil {
				return
			}
			if !more(i, due) {
				return
			}
			send(l.Value(), due, m)
		}
	}
	start := time.Now()
	if l.WarmupRecords > 0 || l.Warmup > 0 {
		phase(func(i int64, now time.Time) bool {
			if l.WarmupRecords > 0 {
				return i < l.WarmupRecords
			}
			return now.Sub(start) < l.Warmup
		})
	}
	r.begin(time.Now())
	phase(func(i int64, _ time.Time) bool { return i < l.Records })
}

// A Run is a measurement under way. Records of the warm-up go to a first meter, which is thrown
// away.
type Run struct {
	current atomic.Pointer[Meter]
	begun   atomic.Bool
}

// NewRun returns a run that is in its warm-up.
func NewRun() *Run {
	r := &Run{}
	r.current.Store(NewMeter(time.Now()))
	return r
}

func (r *Run) begin(now time.Time) {
	r.current.Store(NewMeter(now))
	r.begun.Store(true)
}

// Begun reports whether the warm-up is over. Then Meter returns the meter that counts.
func (r *Run) Begun() bool { return r.begun.Load() }

// Meter returns the meter in use.
func (r *Run) Meter() *Meter { return r.current.Load() }

// Letters returns a function that gives values of size bytes: letters, as Apache's tool makes them.
func Letters(size int, seed uint64) func() []byte {
	random := rand.New(rand.NewPCG(seed, 0))
	block := make([]byte, size+1<<16)
	for i := range block {
		block[i] = byte('A' + random.IntN(26))
	}
	return func() []byte {
		at := random.IntN(1 << 16)
		return block[at : at+size]
	}
}

// A pace spreads events evenly over time: event i is due at start + i/rate. If the rate is 0 or
// less, all are due at once.
type pace struct {
	start time.Time
	rate  float64
}

// due returns when event i should happen; now if there is no rate.
func (p pace) due(i int64) time.Time {
	if p.rate <= 0 {
		return time.Now()
	}
	return p.start.Add(time.Duration(float64(i) / p.rate * float64(time.Second)))
}
