package replica

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/replica/outlier"
)

// observeInterval is how often an evictor collects the partitions' measurements.
const observeInterval = 100 * time.Millisecond

// An evictor drives the [outlier.Detector] of a Set. It looks only at the partitions in which an
// append waits, and sleeps while there is none.
type evictor struct {
	set      *Set
	detector *outlier.Detector                // only run uses it
	eviction atomic.Pointer[outlier.Eviction] // nil for none
	wake     chan struct{}                    // one slot
	mu       struct {
		sync.Mutex
		news evictorNews
	}
}

// evictorNews is what has happened since an evictor's last round.
type evictorNews struct {
	timing    []*progress // whose observed is set
	full      []int32     // followers that have reported a full disk
	restarted []int32     // or unregistered
}

func newEvictor(s *Set) *evictor {
	return &evictor{set: s, detector: outlier.NewDetector(s.nodeID, s.receivesReplicas), wake: make(chan struct{}, 1)}
}

// post adds to the news, and has another round follow.
func (e *evictor) post(add func(*evictorNews)) {
	e.mu.Lock()
	add(&e.mu.news)
	e.mu.Unlock()
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

func (e *evictor) run(ctx context.Context) {
	for {
		if e.eviction.Load() == nil {
			select {
			case <-e.wake:
			case <-ctx.Done():
			}
		}
		due := time.Now().Add(observeInterval)
		if sleep.For(ctx, observeInterval) != nil {
			return
		}
		verdict, waiting := e.judge(due)
		e.publish(verdict)
		if verdict.Cause == outlier.DiskFull { // it applies to a partition once an append has waited
			for _, p := range waiting {
				p.recheck()
			}
		}
	}
}

// judge runs one round of the detector, which was due at the given time. It also returns the
// partitions in which an append waits.
func (e *evictor) judge(due time.Time) (verdict outlier.Eviction, waiting []*progress) {
	e.mu.Lock()
	news := e.mu.news
	e.mu.news = evictorNews{}
	e.mu.Unlock()
	observed := map[int32]outlier.Observation{}
	for _, id := range news.full {
		observed[id] = outlier.Observation{DiskFull: true}
	}
	for _, id := range news.restarted {
		e.detector.Forget(id)
	}
	if waiting = slices.DeleteFunc(news.timing, func(p *progress) bool { return !p.observe(observed) }); len(waiting) > 0 {
		e.post(func(n *evictorNews) { n.timing = append(n.timing, waiting...) })
	}
	// If the round is overdue, this process did not run, and fetches may be waiting for it.
	now, own := time.Now(), observed[e.set.nodeID]
	own.Add(outlier.Observation{Longest: now.Sub(due), DiskFull: slices.ContainsFunc(e.set.placement.dirs, func(d *directory) bool { return d.dir.Full() })})
	observed[e.set.nodeID] = own
	if eviction := e.detector.Observe(now, observed); e.set.o.Evicts != nil && e.set.o.Evicts() {
		return eviction, waiting
	}
	return outlier.Eviction{}, waiting
}

// publish puts a verdict into effect in all partitions.
func (e *evictor) publish(verdict outlier.Eviction) {
	var now *outlier.Eviction
	if verdict.Cause != "" {
		now = &verdict
	}
	s, was := e.set, e.eviction.Swap(now)
	if was == now || was != nil && now != nil && was.Broker == now.Broker {
		return
	}
	if was != nil {
		s.logger.Info("an evicted follower may join the ISRs again", "broker", was.Broker)
	}
	if now != nil {
		if s.o.Evicted != nil {
			s.o.Evicted(*now)
		}
		s.metrics.evictions.WithLabelValues(strconv.Itoa(int(now.Broker)), string(now.Cause)).Inc()
	}
	s.recheck()
}

// Eviction returns the follower that the leaders on this broker keep out of their ISRs, or nil. The
// caller must not change it.
func (s *Set) Eviction() *outlier.Eviction { return s.evictor.eviction.Load() }

// FollowerIsFull takes in that a follower's fetch has reported a full disk.
func (s *Set) FollowerIsFull(broker int32) {
	if s.Image().Broker(broker) != nil {
		s.evictor.post(func(n *evictorNews) { n.full = append(n.full, broker) })
	}
}

// receivesReplicas reports whether a reassignment is moving a replica to a broker.
func (s *Set) receivesReplicas(broker int32) bool {
	for topic := range s.Image().Topics() {
		for _, p := range topic.Partitions() {
			if slices.Contains(p.Adding, broker) {
				return true
			}
		}
	}
	return false
}

// observeSoonLocked has the evictor look at the partition, if an append is being timed.
func (p *progress) observeSoonLocked(w *wakes) {
	if !p.observed && p.mu.state.IsTiming() {
		p.observed = true
		w.add(p.timed)
	}
}

// observe adds the partition's measurements to those of the brokers, and reports whether an append
// is still being timed.
func (p *progress) observe(observed map[int32]outlier.Observation) (timing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.observed = false; p.mu.ready == nil && p.mu.gone == nil {
		env := p.env()
		p.mu.state.Observe(observed, &env)
		p.observed = p.mu.state.IsTiming()
	}
	return p.observed
}
