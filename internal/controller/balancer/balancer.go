// Package balancer keeps a cluster balanced. It runs beside each controller, and works while that
// is the active one: it takes in what the brokers report, has package planner make a plan, and
// carries that out like an administrator would, by requests to the controller.
//
// Read [Balancer.Run], then [Balancer.look].
//
// These things always hold:
//
//   - There is one batch of moves at a time. While an administrator moves partitions, only the
//     replicas of brokers that are gone are made anew.
//   - As long as a broker does not report, nothing moves: it would look idle, and get all.
//   - What has moved rests for an hour. A new active controller knows that from the metadata that
//     it saw while it stood by. It learns of the moves under way from the brokers that copy for
//     them, and does not know the history.
package balancer

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/controller/balancer/planner"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Options are what a Balancer works with.
type Options struct {
	Image func() *metadata.Image // what is committed
	// Active reports whether this node's controller is the active one.
	Active func() bool
	// Ask has this node's controller answer a request.
	Ask func(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Enabled is ottla.balance.enable, DeadAfter ottla.balance.dead.after.ms, Least
	// ottla.autoscale.min.brokers, and IdleFor ottla.autoscale.idle.ms.
	Enabled   func() bool
	DeadAfter func() time.Duration
	Least     func() int
	IdleFor   func() time.Duration
	Logger    *slog.Logger
}

// Interval is how often a broker reports, and the balancer looks.
const Interval = 10 * time.Second

const (
	stale   = 3 * Interval     // when a report says nothing any more
	resting = time.Hour        // for which a partition stays where it has come to
	settles = 2 * Interval     // after a batch: what a broker then reports may be from before
	kept    = 1000             // moves that have ended
	batch   = 50               // most moves at a time
	copying = 30 * time.Second // in which a batch should be copied; it has at least one move
)

// A Balancer balances one cluster. Many goroutines may use it.
type Balancer struct {
	o       Options
	moved   atomic.Int64 // bytes
	unready sync.Map     // broker id → protocol.Readiness, of those that are not ready
	mu      struct {
		sync.Mutex
		state
	}
}

// state is what a Balancer knows since its controller is the active one. Only rests is older.
type state struct {
	reports map[int32]*report
	loads   map[topicpartition.ByID]load
	away    map[int32]time.Time // since when a broker has been seen to be fenced
	stalled map[int32]time.Time // when a move to a broker was last given up
	filling map[int32]bool      // see planner.Broker.Filling
	rests   map[topicpartition.ByID]time.Time
	moving  []move
	ended   []move
	settled time.Time // before that, reports do not count
	uneven  time.Time // since when plans have had moves
	rate    int64     // bytes a second at which a broker copies for the moves under way
	verdict verdict
	scaler  planner.Scaler
	wish    planner.Wish // for as many brokers; none if 0
}

// A report is what a broker said last of itself.
type report struct {
	at                 time.Time
	cpu, cores         float64
	diskUsed, diskSize int64
	produceP99         float64
}

// A load is what the leader of a partition said last of it.
type load struct {
	in, out float64
	size    int64
}

// A move is one that has begun.
type move struct {
	planner.Move
	key          topicpartition.ByID
	began, ended time.Time
	givenUp      bool
	outcome      string
}

// A verdict says what the balancer does, and why.
type verdict struct {
	state string // one of those below
	why   string // a sentence without its full stop
}

// The states of a balancer.
const (
	even    = "even"
	moving  = "moving"
	waiting = "waiting"
	paused  = "paused"
)

var disabled = verdict{paused, "the setting ottla.balance.enable is false"}

// New returns a Balancer that knows nothing yet.
func New(o Options) *Balancer {
	b := &Balancer{o: o}
	b.mu.state = newState()
	return b
}

func newState() state {
	return state{
		reports: map[int32]*report{}, loads: map[topicpartition.ByID]load{}, away: map[int32]time.Time{}, rests: map[topicpartition.ByID]time.Time{},
		stalled: map[int32]time.Time{}, filling: map[int32]bool{}, verdict: verdict{waiting, "this controller has just become active"},
	}
}

// snapshot returns a copy of the state. Whoever goes through all partitions reads that, so that
// the brokers' reports do not wait.
func (b *Balancer) snapshot() *state {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.mu.state
	s.reports, s.loads, s.rests = maps.Clone(s.reports), maps.Clone(s.loads), maps.Clone(s.rests)
	s.away, s.stalled, s.filling = maps.Clone(s.away), maps.Clone(s.stalled), maps.Clone(s.filling)
	s.moving, s.ended = slices.Clone(s.moving), slices.Clone(s.ended)
	return &s
}

// Run balances until ctx ends.
func (b *Balancer) Run(ctx context.Context) error {
	seen, wasActive := metadata.Empty, false
	for sleep.For(ctx, Interval) == nil {
		active, img := b.o.Active(), b.o.Image()
		if !active || !wasActive {
			b.restMoved(seen, img, time.Now())
		} else {
			b.noteJoined(seen, img)
		}
		if seen, wasActive = img, active; active {
			b.look(ctx, time.Now())
			continue
		}
		b.mu.Lock()
		rests := b.mu.rests
		b.mu.state = newState()
		b.mu.rests = rests
		b.mu.Unlock()
	}
	return ctx.Err()
}

// restMoved has the partitions rest whose replicas differ between two images. Another controller
// has moved them.
func (b *Balancer) restMoved(was, img *metadata.Image, now time.Time) {
	moved := map[topicpartition.ByID]time.Time{}
	for t := range img.Topics() {
		if was.Topic(t.ID) == t {
			continue
		}
		for id, p := range t.Partitions() {
			if old := was.Partition(t.ID, id); old != nil && !slices.Equal(old.Replicas, p.Replicas) {
				moved[topicpartition.ByID{TopicID: t.ID, Partition: id}] = now.Add(resting)
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.mu.rests, moved)
	b.mu.endRests(now)
}

// noteJoined notes the brokers that an image has and the one before it lacks.
func (b *Balancer) noteJoined(was, img *metadata.Image) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for broker := range img.Brokers() {
		if was.Broker(broker.ID) == nil {
			b.mu.filling[broker.ID] = true
		}
	}
}

// endRests forgets the rests that are over.
func (s *state) endRests(now time.Time) {
	maps.DeleteFunc(s.rests, func(_ topicpartition.ByID, until time.Time) bool { return now.After(until) })
}

// smoothed is how much the last report of a load counts beside those before.
const smoothed = 0.4

// Report takes in what a broker says of itself, and tells it how fast to copy what it gets.
func (b *Balancer) Report(r *protocol.ReportLoadRequest) *protocol.ReportLoadResponse {
	img := b.o.Image()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !plausible(r) { // smoothing would keep it for hours, or for ever
		return b.mu.answer(r.BrokerID)
	}
	now := time.Now()
	own := &report{now, r.CPU, r.Cores, r.DiskUsed, r.DiskSize, r.ProduceP99}
	if was := b.mu.reports[r.BrokerID]; was == nil {
		b.mu.inherit(img, r, now)
	} else if now.Sub(was.at) < stale {
		own.cpu = smooth(was.cpu, r.CPU)
	}
	b.mu.reports[r.BrokerID] = own
	for i := range r.Topics {
		for _, p := range r.Topics[i].Partitions {
			key := topicpartition.ByID{TopicID: r.Topics[i].TopicID, Partition: p.Partition}
			if was, known := b.mu.loads[key]; known {
				b.mu.loads[key] = load{smooth(was.in, p.In), smooth(was.out, p.Out), p.Size}
			} else {
				b.mu.loads[key] = load{p.In, p.Out, p.Size}
			}
		}
	}
	return b.mu.answer(r.BrokerID)
}

// inherit takes over the moves for which the controller before this one had a broker copy. What an
// administrator has changed since is not among them.
func (s *state) inherit(img *metadata.Image, r *protocol.ReportLoadRequest, now time.Time) {
	for _, t := range r.Copied {
		for _, id := range t.Partitions {
			p := img.Partition(t.TopicID, id)
			if p == nil || !slices.Equal(p.Adding, []int32{r.BrokerID}) || len(p.Removing) != 1 {
				continue
			}
			m := planner.Move{
				Topic: img.Topic(t.TopicID).Name, Partition: id, From: p.Removing[0], To: r.BrokerID,
				Replicas: without(p.Replicas, p.Removing), Why: planner.Reason{Must: planner.Begun},
			}
			m.Leads = m.Replicas[0] == m.To
			s.moving = append(s.moving, move{Move: m, key: topicpartition.ByID{TopicID: t.TopicID, Partition: id}, began: now})
			s.rate = max(s.rate, r.CopyRate)
		}
	}
}

// plausible reports whether all numbers of a report can have been measured.
func plausible(r *protocol.ReportLoadRequest) bool {
	const mostCores, mostSpeed = 1e5, 1e13                              // far beyond any machine
	within := func(x, most float64) bool { return x >= 0 && x <= most } // NaN is not
	for i := range r.Topics {
		for _, p := range r.Topics[i].Partitions {
			if !within(p.In, mostSpeed) || !within(p.Out, mostSpeed) || p.Size < 0 {
				return false
			}
		}
	}
	return within(r.CPU, mostCores) && within(r.Cores, mostCores)
}

// Wanted returns how many brokers the load wants; 0 if that is not known.
func (b *Balancer) Wanted() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.wish.Brokers
}

func smooth(was, now float64) float64 { return was + smoothed*(now-was) }

// answer returns what a broker has to know: what it copies for the moves under way, and how fast it
// may.
func (s *state) answer(broker int32) *protocol.ReportLoadResponse {
	resp := &protocol.ReportLoadResponse{CopyRate: s.rate, Wanted: int32(s.wish.Brokers)}
	at := map[uuid.UUID]int{}
	for i := range s.moving {
		m := &s.moving[i]
		if m.To != broker || m.OnlyLeads() {
			continue
		}
		j, known := at[m.key.TopicID]
		if !known {
			j, at[m.key.TopicID] = len(resp.Copied), len(resp.Copied)
			resp.Copied = append(resp.Copied, protocol.ReportLoadResponseTopic{TopicID: m.key.TopicID})
		}
		resp.Copied[j].Partitions = append(resp.Copied[j].Partitions, m.key.Partition)
		if s.rate > 0 {
			resp.CopyRate += int64(s.loads[m.key].in) // what is written meanwhile comes on top, or the copy would never catch up
		}
	}
	return resp
}
