package replica

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/record"
	"ottla/internal/replica/outlier"
	"ottla/internal/replica/repair"
	"ottla/internal/replica/state"
	"ottla/internal/schema"
	"ottla/internal/storage"
)

// A Config is what is set on a topic, as far as replicas and those who validate batches for them
// heed it. It never changes.
type Config struct {
	Log               storage.LogConfig
	MinInSyncReplicas int
	// MinISRByFactor raises MinInSyncReplicas to what suits each partition, see
	// [metadata.MinISROf].
	MinISRByFactor bool
	// DurableAcks is ottla.acks.durable, see [state.DiskWait].
	DurableAcks bool
	// Produce says what is taken from producers; its Now and NoZstd are for each request to set, in
	// a copy.
	Produce record.Produce
	// Schemas is what the topic requires of the records of clients. The broker enforces it.
	Schemas schema.Validation
	// LeaderThrottled and FollowerThrottled report whether what a broker's replica of a partition
	// fetches is throttled, at its leader and there; nil: it is not. See Options.LeaderRate.
	LeaderThrottled, FollowerThrottled func(partition, broker int32) bool
}

// minISR returns min.insync.replicas of a partition.
func (c *Config) minISR(p *metadata.Partition) int {
	if c.MinISRByFactor {
		return max(c.MinInSyncReplicas, metadata.MinISROf(p.Factor()))
	}
	return c.MinInSyncReplicas
}

// syncsEachBatch reports whether flush.messages is 1. An Apache broker then syncs each batch before
// any consumer sees it.
func (c *Config) syncsEachBatch() bool { return c.Log.FlushMessages == 1 }

// isDurable reports whether acks=all waits for the disks.
func (c *Config) isDurable() bool { return c.DurableAcks || c.syncsEachBatch() }

// disks says who waits for the disks in a topic with these settings.
func (s *Set) disks(c *Config) state.DiskWait {
	switch {
	case c.syncsEachBatch(), c.DurableAcks && !s.Image().HasApacheBroker():
		return state.EveryoneWaits
	case c.DurableAcks:
		return state.AcksAllWaits
	}
	return state.NobodyWaits
}

// Options say what a [Set] hosts and where.
type Options struct {
	NodeID      int32
	Incarnation uuid.UUID      // of this process
	Dirs        []*storage.Dir // opened and formatted; the Set loads them, the caller closes them, after the Set
	// Config gives a topic's settings as of an image.
	Config func(topic string, img *metadata.Image) Config
	// LagTimeMax is replica.lag.time.max.ms; default 30 s.
	LagTimeMax time.Duration
	// AlterPartition sends an ISR change to the controller. It is called with no lock held and must
	// not block. nil: this broker changes no ISR.
	AlterPartition func(ISRChange)
	// ReadsAtFollowers says that this broker sends consumers to followers (KIP-392).
	ReadsAtFollowers bool
	// Evicts is ottla.follower.eviction.enable; nil: false.
	Evicts func() bool
	// Evicted is told of each follower that is evicted. It must not block. nil: nobody is told.
	Evicted func(outlier.Eviction)
	// Recovered is told when a replica begins to lead a partition that is recovering: its log is in
	// order then. It is called with no lock held and must not block. nil: nobody is told.
	Recovered func(topicID uuid.UUID, partition int32, now *metadata.Partition)
	// Preempt, if set, is called where a request has checked its view of a partition and has yet to
	// act on it. A simulation holds the goroutine up there, as a scheduler may.
	Preempt func()
	Fetch   FetchOptions
	Remote  Remote // nil: there is no remote storage
	// Placed has the controller told that a replica is in a log directory. It must not block. It
	// returns false if the metadata knows of no directories. nil: nobody is told.
	Placed func(topicID uuid.UUID, partition int32, dir uuid.UUID) bool
	// Moves is how many replicas move to another log directory at the same time; default as many as
	// there are directories. MoveRate is how many bytes a second they copy together; nil: as many
	// as they can.
	Moves    int
	MoveRate func() int64
	// LeaderRate and FollowerRate are how many bytes a second this broker sends to, and fetches
	// for, throttled replicas that are not in sync; nil: as many as it can.
	LeaderRate, FollowerRate func() int64
	// Cordoned reports whether a log directory is to get no new replicas, as long as there is
	// another; nil: none is.
	Cordoned func(path string) bool
	// OnDirFailure is told, once for each, that the partitions of a log directory have been taken
	// offline.
	OnDirFailure func(dir uuid.UUID, err error)
	// MaxMetricTopics is ottla.metrics.max.topics; 0: no limit.
	MaxMetricTopics int
	Registerer      prometheus.Registerer
	Logger          *slog.Logger
}

// A Set is all replicas of this broker. Load it, then Apply the metadata, delta by delta, from one
// goroutine; everything else may be called by many.
type Set struct {
	o       Options
	nodeID  int32
	logger  *slog.Logger
	started time.Time    // what the times of ages.Ring count from, by a clock that never goes back
	lagMax  atomic.Int64 // ms
	image   atomic.Pointer[metadata.Image]
	// brokerEpoch is that of this process's last registration; -1 before the first. It is never
	// that of another process with this node id, for which leaders would count what this one has
	// fetched.
	brokerEpoch atomic.Int64
	byID        index[uuid.UUID]
	byName      index[string]
	metrics     *metrics
	placement   *placement
	fetchers    *fetchers
	recoveries  *recoveries
	repairs     *repair.Service
	evictor     *evictor

	leaving        atomic.Bool // the broker stops; see HandOver
	straysExamined atomic.Bool // SetStraysAside was called
	// sending and fetching hold throttled replicas up.
	sending, fetching *ratelimit.Limiter
	// copying holds up what the last call of ThrottleCopies named.
	copying *ratelimit.Limiter
	copies  atomic.Pointer[copies]

	stop    context.CancelFunc
	stopped context.Context
	workers sync.WaitGroup
	mu      struct {
		sync.Mutex
		closed bool // no worker may be added any more
	}
}

// NewSet returns a set that hosts nothing yet.
func NewSet(o Options) *Set {
	o.LagTimeMax = cmp.Or(o.LagTimeMax, 30*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	s := &Set{o: o, nodeID: o.NodeID, logger: o.Logger, started: time.Now()}
	s.recoveries, s.evictor = newRecoveries(), newEvictor(s)
	s.lagMax.Store(o.LagTimeMax.Milliseconds())
	s.image.Store(metadata.Empty)
	s.brokerEpoch.Store(-1)
	s.o.Fetch.defaults()
	s.placement, s.fetchers = newPlacement(s), newFetchers(s)
	s.metrics = newMetrics(s, o.Registerer)
	if o.MoveRate == nil {
		s.o.MoveRate = func() int64 { return ratelimit.Unlimited }
	}
	if o.Cordoned == nil {
		s.o.Cordoned = func(string) bool { return false }
	}
	s.sending, s.fetching = ratelimit.New(o.LeaderRate), ratelimit.New(o.FollowerRate)
	s.copying = ratelimit.New(func() int64 { return s.copies.Load().rate })
	s.stopped, s.stop = context.WithCancel(context.Background())
	s.repairs = repair.NewService(repair.Options{
		Call: s.o.Fetch.Call, Logger: s.logger,
		Go: func(job func(context.Context)) { s.start(func() { job(s.stopped) }) },
	})
	return s
}

// Load opens the logs that are on the disks and begins the background work. A directory that fails
// goes offline; it is an error if none is left.
func (s *Set) Load(ctx context.Context) error {
	errs := make([]error, len(s.placement.dirs))
	var loading sync.WaitGroup
	for i, d := range s.placement.dirs {
		loading.Go(func() { errs[i] = d.load(ctx) })
	}
	loading.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	for i, d := range s.placement.dirs {
		if errs[i] != nil {
			s.DirFailed(d.path, errs[i])
		}
	}
	if !slices.Contains(errs, nil) {
		return errors.Join(errs...)
	}
	s.placement.settleMoves()
	for _, d := range s.placement.dirs {
		s.workers.Go(func() { d.work(s.stopped) })
	}
	if s.o.AlterPartition != nil {
		s.workers.Go(s.shrinkLoop)
		s.workers.Go(func() { s.evictor.run(s.stopped) })
	}
	return nil
}

// Close ends the background work, once what the directories' workers have been asked for is done or
// ctx ends, and takes the partitions offline: whoever waits is woken. High watermarks can still be
// read, for the directories' last checkpoint.
func (s *Set) Close(ctx context.Context) error {
	s.mu.Lock()
	s.mu.closed = true
	s.mu.Unlock()
	s.stop()
	done := make(chan struct{})
	go func() {
		s.workers.Wait()
		close(done)
	}()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		err = ctx.Err() // a disk hangs; its worker ends when the disk does
	}
	for p := range s.Partitions {
		p.retire(ErrClosed)
	}
	s.metrics.unregister()
	return err
}

// Image returns the metadata that was applied last.
func (s *Set) Image() *metadata.Image { return s.image.Load() }

// SetFetchers changes num.replica.fetchers. A partition goes to another fetcher with its next
// leader epoch.
func (s *Set) SetFetchers(n int) { s.fetchers.lanes.Store(int32(n)) }

// SetLagTimeMax changes replica.lag.time.max.ms.
func (s *Set) SetLagTimeMax(d time.Duration) { s.lagMax.Store(d.Milliseconds()) }

// Get returns the replica of a partition, or ErrUnknownPartition. It allocates nothing and takes no
// lock.
func (s *Set) Get(topicID uuid.UUID, partition int32) (*Partition, error) {
	return at(s.byID.get(topicID), partition)
}

// GetByName is Get for clients that name topics.
func (s *Set) GetByName(topic string, partition int32) (*Partition, error) {
	return at(s.byName.get(topic), partition)
}

func at(partitions []*Partition, id int32) (*Partition, error) {
	if id < 0 || int(id) >= len(partitions) || partitions[id] == nil {
		return nil, ErrUnknownPartition
	}
	return partitions[id], nil
}

// Partitions yields all replicas, in no order.
func (s *Set) Partitions(yield func(*Partition) bool) {
	for partitions := range s.byID.all {
		for _, p := range partitions {
			if p != nil && !yield(p) {
				return
			}
		}
	}
}

// Apply follows the metadata: it makes the replicas that are placed here, leads and follows,
// reconfigures, and deletes what the metadata deletes. It does not wait for a disk: the
// directories' workers do what is left, and meanwhile a partition answers with ErrOpening.
//
// Data is deleted and set aside by what a delta says. So the first one must come from a whole image
// that a quorum has committed (the broker has caught up with the metadata log), never from a log
// that is still being read.
func (s *Set) Apply(d *metadata.Delta) {
	img := d.Image()
	if b := img.Broker(s.nodeID); b != nil && b.Incarnation == s.o.Incarnation {
		s.brokerEpoch.Store(b.Epoch)
	}
	before := s.image.Swap(img)
	first := before == metadata.Empty
	s.trackNewProducers(before, img)
	// One delta may change both min.insync.replicas and an ISR or a leader. In between, the higher
	// value holds: a lower one is safe only with the ISR that the controller has judged by it.
	var lower []func()
	for _, topic := range s.reconfigured(d) {
		lower = append(lower, s.configureTopic(topic, img)...)
	}
	for c := range d.Topics() {
		if c.New == nil {
			s.deleteTopic(c.ID(), c.Name())
		} else {
			s.changeTopic(c, img, first)
		}
	}
	for _, f := range lower {
		f()
	}
	for c := range d.Brokers() {
		if c.Old != nil && (c.New == nil || c.New.Epoch != c.Old.Epoch) {
			s.evictor.post(func(n *evictorNews) { n.restarted = append(n.restarted, c.Old.ID) })
		}
	}
	for range d.Brokers() {
		s.recheck()
		break
	}
	s.revisitStrays(d)
	if first {
		s.placement.resumeMoves()
	}
}

// recheck looks which high watermarks may move now that a broker's state has changed: a follower
// that was about to join an ISR, and held it up, may be gone.
func (s *Set) recheck() {
	for p := range s.Partitions {
		if p.view.Load().replicas > 1 {
			p.progress.recheck()
		}
	}
}

func (s *Set) deleteTopic(id uuid.UUID, name string) {
	partitions := s.byID.get(id)
	s.byID.set(id, nil)
	s.byName.set(name, nil)
	for _, p := range partitions {
		if p != nil {
			s.remove(p, ErrUnknownPartition)
		}
	}
	s.metrics.traffic.forget(name)
}

// remove deletes a replica, which nobody finds any more. Requests that still use it fail with err:
// ErrUnknownPartition if its topic is deleted, or a *NotLeaderError if it was reassigned. That
// names the leader, so a client need not wait until it may refresh its metadata.
func (s *Set) remove(p *Partition, err error) {
	if log := p.retire(err); log != nil {
		log.ExpectRetirement()
	}
	s.recoveries.follow(p, nil)
	s.placement.forgetMissing(p.topicPartition())
	p.dir.Load().do(func() {
		p.following <- struct{}{} // it may be about to move to another directory
		d := p.dir.Load()
		<-p.following
		d.count.Add(-1)
		d.delete(p)
	})
	s.fetchers.leave(&p.follower)
}

func (s *Set) changeTopic(c metadata.TopicChange, img *metadata.Image, first bool) {
	partitions := slices.Clone(s.byID.get(c.ID()))
	var config *Config
	changed := false
	var follow []func()
	for pc := range c.Partitions() {
		for int(pc.ID) >= len(partitions) {
			partitions = append(partitions, nil)
		}
		p := partitions[pc.ID]
		if !hosts(pc.New, s.nodeID) {
			if p != nil {
				partitions[pc.ID], changed = nil, true
				follow = append(follow, func() { s.remove(p, &NotLeaderError{Leader: pc.New.Leader, LeaderEpoch: pc.New.LeaderEpoch}) })
			}
			continue
		}
		if p == nil {
			if config == nil {
				made := s.o.Config(c.Name(), img)
				config = &made
			}
			p = newPartition(s, c.Name(), c.ID(), pc.ID, s.placement.place(c, pc, first), config, s.metrics.traffic.topic(c.Name()))
			if s.placement.hasVanished(p, pc.New, first) {
				p.placed = &placedAsMissing
			}
			partitions[pc.ID], changed = p, true
		}
		p.untrackOnRejoin(pc, img)
		target := pc.New
		follow = append(follow, func() {
			p.follow(target)
			s.recoveries.follow(p, target)
			p.completeIfInSync(target)
		})
	}
	if changed {
		if !slices.ContainsFunc(partitions, func(p *Partition) bool { return p != nil }) {
			partitions = nil
		}
		s.byID.set(c.ID(), partitions)
		s.byName.set(c.Name(), partitions)
	}
	for _, f := range follow {
		f()
	}
}

// reconfigured returns the topics whose settings a delta may change.
func (s *Set) reconfigured(d *metadata.Delta) (topics []string) {
	if d.ChangesMinISR() {
		return s.topics()
	}
	for c := range d.Configs() {
		switch {
		case c.Key.Type == metadata.TopicConfig:
			topics = append(topics, c.Key.Name)
		case c.Key == metadata.ClusterDefaults || c.Key == metadata.BrokerResource(s.nodeID):
			return s.topics()
		}
	}
	return topics
}

// topics returns the topics that have a replica here.
func (s *Set) topics() (names []string) {
	for partitions := range s.byID.all {
		if i := slices.IndexFunc(partitions, func(p *Partition) bool { return p != nil }); i >= 0 {
			names = append(names, partitions[i].topic)
		}
	}
	return names
}

// configureTopic gives a topic's replicas their settings as of img. A replica keeps a higher
// min.insync.replicas until the caller runs the returned functions.
func (s *Set) configureTopic(topic string, img *metadata.Image) (lower []func()) {
	partitions := s.byName.get(topic)
	if len(partitions) == 0 {
		return nil
	}
	c := s.o.Config(topic, img)
	for _, p := range partitions {
		switch {
		case p == nil:
		case c.MinInSyncReplicas >= p.Config().MinInSyncReplicas && (c.MinISRByFactor || !p.Config().MinISRByFactor):
			p.configure(&c)
		default:
			interim := c
			interim.MinInSyncReplicas = max(c.MinInSyncReplicas, p.Config().MinInSyncReplicas)
			interim.MinISRByFactor = c.MinISRByFactor || p.Config().MinISRByFactor
			p.configure(&interim)
			lower = append(lower, func() { p.configure(&c) })
		}
	}
	return lower
}

// DirFailed takes the partitions of a log directory offline. storage.DirOptions.OnFailure calls it;
// it returns at once.
func (s *Set) DirFailed(path string, err error) {
	for _, d := range s.placement.dirs {
		if d.path != path || !d.failure.CompareAndSwap(nil, &err) {
			continue
		}
		s.start(func() { s.takeOffline(d, err) })
	}
}

// start runs f in a goroutine that Close waits for, unless the set is closed.
func (s *Set) start(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.closed {
		s.workers.Go(f)
	}
}

func (s *Set) takeOffline(d *directory, err error) {
	s.logger.Error("log directory is offline", "path", d.path, "error", err.Error())
	for p := range s.Partitions {
		if p.dir.Load() == d {
			p.retire(&OfflineError{Dir: d.path, Err: err})
		}
	}
	if s.o.OnDirFailure != nil {
		s.o.OnDirFailure(d.id, err)
	}
}

// shrinkLoop looks for followers that fell behind, twice in replica.lag.time.max.ms as Kafka does.
func (s *Set) shrinkLoop() {
	for sleep.For(s.stopped, time.Duration(s.lagMax.Load())*time.Millisecond/2) == nil {
		s.checkISRs()
	}
}

func (s *Set) checkISRs() {
	for p := range s.Partitions {
		p.readers.syncUnawaited()
		p.progress.shrink()
	}
}
