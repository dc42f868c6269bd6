package tiered

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/ratelimit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// A Tier drives the state machines of a broker's replicas: pass after pass, it asks each what is
// due, and does that. What only the store has is read through its Reader.
type Tier struct {
	*Reader
	o        Options
	claim    *claim
	limiter  *ratelimit.Limiter // of o.Rate
	passes   duty.Task          // of Run
	tasks    tasks
	refusals refusals
	hurried  chan struct{} // one slot: the next pass is awaited
	copying  sync.Map      // ids of the segments that this broker uploads
	// compacting has one slot, for the compaction of a partition in the store. Each round
	// takes much memory.
	compacting chan struct{}
	toCompact  sync.Map // the partitions that have that slot, or wait for it
	mu         struct {
		sync.Mutex
		busy     map[topicpartition.ByID]bool
		settings map[topicpartition.ByID]string // as they were last stored
		loaded   map[topicpartition.ByID]loadedFor
	}
}

// A loadedFor is what a replica knew before the remote metadata was last read to its end.
type loadedFor struct {
	epoch  int32
	config *storage.LogConfig
}

// Options say what a Tier works on.
type Options struct {
	Reader         *Reader
	Store          objstore.Store
	RemoteMetadata *RemoteMetadata
	// Replicas yields the serving replicas of this broker that [Tier.Manages], and Replica returns
	// one of them.
	Replicas func(yield func(Replica) bool)
	Replica  func(topicpartition.ByID) (r Replica, ok bool)
	// StartMoved is called when a log's start offset has changed. It must not block.
	StartMoved func(topicpartition.ByID)
	// Barrier is that of a [storage.Confirmer]. Nothing is deleted or compacted without it.
	Barrier func(context.Context) error
	// Fencing reports whether all registered brokers know fencing and the grace time.
	Fencing func() bool
	Grace   func() time.Duration // ottla.remote.delete.delay.ms
	// Deleted reports whether a topic was certainly deleted. It was there at the given time.
	Deleted func(topicID uuid.UUID, at time.Time) bool
	// RemoteMetadataLeaders returns the leader of each partition of __remote_log_metadata; none if
	// the topic does not exist.
	RemoteMetadataLeaders func() []int32
	// RemoteMetadataReplica returns a partition of __remote_log_metadata, if this broker leads it.
	RemoteMetadataReplica func(partition int32) (r RemoteMetadataReplica, leads bool)
	Claim                 ClaimOptions
	Interval              time.Duration // between two looks at all replicas
	// AtATime returns how many partitions are worked on at the same time.
	AtATime func() int
	Rate    func() int64 // most bytes a second that are copied; math.MaxInt64: as many as can be
	// Settings returns those of a topic, without partitions if there is no such topic.
	Settings func(topicID uuid.UUID) TopicSettings
	// CompactionMemory is how many bytes the keys of a compacted topic may take.
	CompactionMemory func() int64
	Logger           *slog.Logger
}

// NewTier returns a Tier that reads, and does no more until Run is called.
func NewTier(o Options) *Tier {
	t := &Tier{Reader: o.Reader, o: o, claim: &claim{ClaimOptions: o.Claim, store: o.Store}, limiter: ratelimit.New(o.Rate), hurried: make(chan struct{}, 1),
		compacting: make(chan struct{}, 1), tasks: tasks{logger: o.Logger}}
	t.tasks.mu.all = map[matter]*task{}
	t.mu.busy, t.mu.settings, t.mu.loaded = map[topicpartition.ByID]bool{}, map[topicpartition.ByID]string{}, map[topicpartition.ByID]loadedFor{}
	return t
}

// Manages reports whether a log belongs to a state machine. A new replica of a topic whose tiered
// storage is disabled does not know that itself.
func (t *Tier) Manages(log *storage.Log) bool {
	return log.Remote().IsTiered() || query(t.o.RemoteMetadata.Catalog, partitionOf(log), (*state.Partition).Len) > 0
}

// Changed says that a replica has a new role or new settings. It does not block.
func (t *Tier) Changed(log *storage.Log) {
	if t.Manages(log) {
		t.publishStart(log)
		t.hurry()
	}
}

// Read is [Reader.Read]. It waits with those who ask for records before the remote metadata was
// read.
func (t *Tier) Read(log *storage.Log, from int64, maxBytes int, upTo storage.Position, minOne bool) (s storage.Slice, next int64, err error) {
	at := readAt{log.TopicPartition(), from}
	s, next, err = t.Reader.Read(log, from, maxBytes, upTo, minOne)
	if missing := new(MissingError); errors.As(err, &missing) && !t.isLoaded(partitionOf(log), state.NoEpoch) {
		t.hurry()
		t.refusals.note(at, errNotLoaded)
		return s, next, storage.ErrRemote
	}
	if errors.Is(err, storage.ErrRemote) {
		t.refusals.renew(at)
	} else if err == nil || errors.As(err, new(*StoreError)) || errors.As(err, new(*MissingError)) {
		t.refusals.note(at, err)
	}
	return s, next, err
}

var errNotLoaded = errors.New("the list of remote segments is not loaded from " + records.RemoteTopic)

// Size returns the bytes of a partition's records that the object store has.
func (t *Tier) Size(p topicpartition.ByID) int64 { return t.o.RemoteMetadata.size(p) }

// Past returns what a replica needs that is to go on behind offset last, which was written in
// the given leader epoch, and where it goes on. The past is zero if that offset is lost, and a trim
// has passed it. No undeletion crosses such a gap, so the replica need not wait for the grace time.
func (t *Tier) Past(ctx context.Context, log *storage.Log, last int64, epoch int32) (past storage.Past, next int64, err error) {
	p := partitionOf(log)
	if err := t.o.RemoteMetadata.Await(ctx, p); err != nil {
		return past, 0, err
	}
	t.publishStart(log)
	var s *Segment
	var condemned bool
	t.o.RemoteMetadata.view(p, func(p *state.Partition) {
		b, movedIn := p.Bounds()
		s, condemned = p.FindWrittenIn(last, epoch), last < b.Start && epoch <= movedIn
	})
	if s == nil && condemned {
		return past, last + 1, nil
	}
	if s == nil {
		return past, 0, &MissingError{log.TopicPartition().String(), last}
	}
	x, err := readIndexes(ctx, t.o.Store, s)
	if err != nil {
		return past, 0, &StoreError{s.SegmentName, err}
	}
	return storage.Past{Producers: x.Producers, Epochs: x.Epochs}, s.LastOffset + 1, nil
}

var claiming = ofStore("reading from remote storage, but cannot copy segments to it")

// Run looks after all replicas until ctx ends. What was being copied then is copied again later.
func (t *Tier) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	workers := &slots{limit: t.o.AtATime}
	var sweeping atomic.Bool // that takes long after a large topic was deleted
	for ; ctx.Err() == nil; t.wait(ctx) {
		passCtx := t.passes.Begin(ctx)
		var claimed bool
		t.tasks.run(ctx, claiming, func(ctx context.Context) (err error) {
			claimed, err = t.claim.acquire(ctx, t.hasReplicas())
			return err
		})
		pass := newPass(t.o.Barrier, claimed)
		if claimed && sweeping.CompareAndSwap(false, true) {
			pass.add()
			running.Go(func() {
				defer sweeping.Store(false)
				t.tasks.run(ctx, ofStore("remote segments of deleted topics are not deleted yet"), func(ctx context.Context) error { return t.sweep(ctx, pass) })
				t.tasks.run(ctx, ofStore("obsolete records of "+records.RemoteTopic+" are not deleted yet"), t.trimRemoteMetadata)
			})
		}
		here := map[topicpartition.ByID]bool{}
		for r := range t.o.Replicas {
			p := partitionOf(r.Log)
			here[p] = true
			if !t.begin(p) {
				continue
			}
			if workers.acquire(passCtx) != nil {
				return nil
			}
			pass.add()
			running.Go(func() { t.work(ctx, r, pass, workers) })
		}
		pass.done()
		t.forgetOthers(here)
		t.expire()
		t.passes.End(nil)
	}
	return nil
}

func (t *Tier) hasReplicas() bool {
	for range t.o.Replicas {
		return true
	}
	return false
}

// forgetOthers forgets the partitions that have left this broker, or do not serve.
func (t *Tier) forgetOthers(here map[topicpartition.ByID]bool) {
	t.tasks.keep(here)
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.mu.loaded, func(p topicpartition.ByID, _ loadedFor) bool { return !here[p] })
	maps.DeleteFunc(t.mu.settings, func(p topicpartition.ByID, _ string) bool { return !here[p] })
}

// load reads the remote metadata to its end, once for each leader epoch and settings of a replica.
// Another leader may have copied segments, or deleted them while tiered storage was disabled.
func (t *Tier) load(ctx context.Context, r Replica) error {
	if t.isLoadedFor(r) {
		return nil
	}
	p := partitionOf(r.Log)
	if err := t.o.RemoteMetadata.Await(ctx, p); err != nil {
		return err
	}
	t.publishStart(r.Log)
	t.mu.Lock()
	t.mu.loaded[p] = loadedFor{r.LeaderEpoch, r.Config}
	t.mu.Unlock()
	t.Reader.o.Arrived(p)
	return nil
}

// isLoadedFor reports whether load has succeeded for a replica's leader epoch and settings.
func (t *Tier) isLoadedFor(r Replica) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.loaded[partitionOf(r.Log)] == loadedFor{r.LeaderEpoch, r.Config}
}

// isLoaded reports whether load has succeeded for a partition in a leader epoch or a later one.
func (t *Tier) isLoaded(p topicpartition.ByID, epoch int32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	loaded, ok := t.mu.loaded[p]
	return ok && loaded.epoch >= epoch
}

// begin reports whether nobody works on a partition. Then the caller does.
func (t *Tier) begin(p topicpartition.ByID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.busy[p] {
		return false
	}
	t.mu.busy[p] = true
	return true
}

func (t *Tier) end(p topicpartition.ByID) {
	t.mu.Lock()
	delete(t.mu.busy, p)
	t.mu.Unlock()
}

// hurry has the next pass begin soon.
func (t *Tier) hurry() { sleep.Wake(t.hurried) }

// wait returns when the next pass is due.
func (t *Tier) wait(ctx context.Context) {
	select {
	case <-time.After(t.tasks.rest(t.o.Interval)):
	case <-t.hurried:
	case <-ctx.Done():
	}
}
