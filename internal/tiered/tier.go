package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/storage"
)

// A Tier keeps the object store and the logs of a broker in step. It copies the sealed segments of
// the partitions that the broker leads, deletes what their retention no longer keeps, and tells
// each log, also those that follow, up to where it may give up its own segments. What they have
// given up is read through its Reader.
type Tier struct {
	*Reader
	o        Options
	claim    *claim
	limiter  *ratelimit.Limiter // of o.Rate
	troubles troubles
	hurry    chan struct{} // one slot: somebody waits for what the next turn does
	// compacting is held by whoever compacts what a partition has in the store. Each round takes
	// much memory.
	compacting sync.Mutex
	mu         struct {
		sync.Mutex
		busy     map[topicpartition.ByID]bool
		settings map[topicpartition.ByID]string             // as they were last stored
		copying  map[uuid.UUID]bool                         // segments that this broker copies
		known    map[topicpartition.ByID]int32              // the leader epoch in which the Ledger was read to its end
		knownBy  map[topicpartition.ByID]*storage.LogConfig // the log's settings then
	}
}

// Options say what a Tier works on.
type Options struct {
	Reader *Reader
	Store  objstore.Store
	Ledger *Ledger
	// Replicas yields the replicas of this broker that have remote storage.
	Replicas func(yield func(Replica) bool)
	// Barrier is that of a [storage.Confirmer]. Nothing is deleted or compacted without it.
	Barrier func(context.Context) error
	// MarksWithdrawn reports whether all brokers know [Segment].Withdrawn.
	MarksWithdrawn func() bool
	// Deleted reports whether a topic was certainly deleted. It was there at the given time.
	Deleted func(topicID uuid.UUID, at time.Time) bool
	// LedgerLed returns the partitions of __remote_log_metadata that this broker leads. It deletes
	// what is left of deleted topics that these have records about.
	LedgerLed func() []int32
	Claim     ClaimOptions
	Interval  time.Duration // between two looks at all replicas
	// AtATime returns how many partitions are worked on at the same time.
	AtATime func() int
	Rate    func() int64 // most bytes a second that are copied; math.MaxInt64: as many as can be
	// Settings returns those of a topic, without partitions if there is no such topic.
	Settings func(topicID uuid.UUID) TopicSettings
	// CompactionMemory is how many bytes the keys of a compacted topic may take.
	CompactionMemory func() int64
	Logger           *slog.Logger
}

// A Replica is what a Tier needs to know of one.
type Replica struct {
	Log         *storage.Log
	Leads       bool
	LeaderEpoch int32
	LastStable  int64 // last stable offset; what is above may still change
	AllInSync   bool  // of a leader: every replica has the records below LastStable
	ReadOnly    bool  // no more segments are to be copied
	// Unchanged reports whether the log's settings, and the partition's leader epoch, replicas and
	// ISR, are still those from before the other fields were read.
	Unchanged func() bool
	// OthersBegin returns the largest offset at which one of the partition's other replicas begins
	// on its disk, and whether none of them has anything in remote storage only.
	OthersBegin func(ctx context.Context) (offset int64, wholly bool, err error)
}

// NewTier returns a Tier that reads, and does no more until Run is called.
func NewTier(o Options) *Tier {
	t := &Tier{Reader: o.Reader, o: o, claim: &claim{ClaimOptions: o.Claim, store: o.Store}, limiter: ratelimit.New(o.Rate), hurry: make(chan struct{}, 1),
		troubles: troubles{logger: o.Logger, of: map[matter]trouble{}}}
	t.mu.busy, t.mu.known = map[topicpartition.ByID]bool{}, map[topicpartition.ByID]int32{}
	t.mu.knownBy = map[topicpartition.ByID]*storage.LogConfig{}
	t.mu.settings, t.mu.copying = map[topicpartition.ByID]string{}, map[uuid.UUID]bool{}
	return t
}

// Read is [Reader.Read]. It waits with those who ask for records before the Ledger was read.
func (t *Tier) Read(log *storage.Log, from int64, maxBytes int, upTo storage.Position, minOne bool) (s storage.Slice, next int64, err error) {
	s, next, err = t.Reader.Read(log, from, maxBytes, upTo, minOne)
	if missing := new(MissingError); errors.As(err, &missing) && !t.knows(partitionOf(log)) {
		select {
		case t.hurry <- struct{}{}:
		default:
		}
		err = storage.ErrRemote
	}
	return s, next, err
}

// knows reports whether the Ledger was read to its end once for a partition.
func (t *Tier) knows(p topicpartition.ByID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.mu.known[p]
	return known
}

// Size returns the bytes of a partition's records that the object store has.
func (t *Tier) Size(p topicpartition.ByID) int64 { return t.o.Ledger.Size(p) }

// Past returns what a replica needs that is to go on behind offset last, which was written in
// the given leader epoch, and where it goes on.
func (t *Tier) Past(ctx context.Context, log *storage.Log, last int64, epoch int32) (past storage.Past, next int64, err error) {
	p := partitionOf(log)
	if err := t.o.Ledger.Await(ctx, p); err != nil {
		return past, 0, err
	}
	s := t.o.Ledger.FindWrittenIn(p, last, epoch)
	if s == nil {
		return past, 0, &MissingError{log.TopicPartition().String(), last}
	}
	x, err := readIndexes(ctx, t.o.Store, s)
	if err != nil {
		return past, 0, &StoreError{s.SegmentName, err}
	}
	return storage.Past{Producers: x.Producers, Epochs: x.Epochs}, s.LastOffset + 1, nil
}

// Run looks after all replicas until ctx ends. What was being copied then is copied again later.
func (t *Tier) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	workers := &slots{limit: t.o.AtATime}
	var sweeping atomic.Bool // that takes long after a large topic was deleted
	for ; ctx.Err() == nil; t.wait(ctx) {
		claimed, err := t.claim.acquire(ctx, t.hasReplicas())
		t.troubles.note(ctx, theStore, "reading from remote storage, but cannot copy segments to it", err)
		pass := newPass(t.o.Barrier, claimed)
		if claimed && sweeping.CompareAndSwap(false, true) {
			pass.add()
			running.Go(func() {
				defer sweeping.Store(false)
				t.troubles.note(ctx, theStore, "remote segments of deleted topics are not deleted yet", t.sweep(ctx, pass))
			})
		}
		here := map[topicpartition.ByID]bool{}
		for r := range t.o.Replicas {
			p := partitionOf(r.Log)
			here[p] = true
			if !t.begin(p) {
				continue
			}
			if workers.acquire(ctx) != nil {
				return nil
			}
			pass.add()
			running.Go(func() { t.work(ctx, r, pass, workers) })
		}
		pass.done()
		t.troubles.keep(here)
	}
	return nil
}

func (t *Tier) hasReplicas() bool {
	for range t.o.Replicas {
		return true
	}
	return false
}

// work is the part of one replica in a pass. The caller has begun the partition and taken a slot.
// The slot is free during the barrier, so that the other replicas of the pass can choose.
func (t *Tier) work(ctx context.Context, r Replica, pass *pass, workers *slots) {
	p, name := partitionOf(r.Log), r.Log.TopicPartition().String()
	var d deletion
	err := t.tend(ctx, r, pass.claimed, &d)
	workers.release()
	if pass.confirm(ctx, !d.empty()) && workers.acquire(ctx) == nil {
		err = errors.Join(err, t.carryOut(ctx, r, &d))
		workers.release()
	}
	t.troubles.note(ctx, p, name+" and remote storage are out of sync", err)
	t.end(p)
	if r.Leads && r.Log.Config().CleanupCompact && !r.ReadOnly && pass.claimed && t.knows(p) {
		t.troubles.note(ctx, p, "the remote log of "+name+" is not compacted", t.compactIfDue(ctx, r))
	}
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

// wait returns when the next turn is due.
func (t *Tier) wait(ctx context.Context) {
	timer := time.NewTimer(t.o.Interval)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.hurry:
	case <-ctx.Done():
	}
}

// tend copies what is due for one replica, and adds to d what is to be deleted. Before the store is
// claimed it only learns what is there.
func (t *Tier) tend(ctx context.Context, r Replica, claimed bool, d *deletion) error {
	p := partitionOf(r.Log)
	t.mu.Lock()
	epoch, known := t.mu.known[p]
	config, knownBy := r.Log.Config(), t.mu.knownBy[p]
	t.mu.Unlock()
	// Another leader may have copied segments, or withdrawn them while remote storage was off.
	if !known || epoch != r.LeaderEpoch || config != knownBy {
		if err := t.o.Ledger.Await(ctx, p); err != nil {
			return err
		}
		t.mu.Lock()
		t.mu.known[p], t.mu.knownBy[p] = r.LeaderEpoch, config
		t.mu.Unlock()
		t.Reader.o.Arrived(p)
	}
	if t.o.Ledger.Size(p) > 0 {
		if err := r.Log.MarkRemote(); err != nil {
			return err
		}
	}
	if r.Log.LacksRemoteProducers() {
		// A copy made now would have an incomplete snapshot.
		if err := t.restoreProducers(ctx, r.Log); err != nil || r.Log.LacksRemoteProducers() {
			return err
		}
	}
	if !claimed {
		return nil
	}
	if r.Log.RemoteEnds() {
		err := t.withdraw(ctx, p, r, d)
		if d.startOf(r.Log) >= r.Log.LocalStart() {
			return err // from here on only withdraw deletes, since it waits for the other replicas
		}
		return errors.Join(err, t.keepInStep(ctx, p, r, d))
	}
	return t.keepInStep(ctx, p, r, d)
}

// keepInStep tells a log what is copied. For a leader it also copies what is due, and chooses what
// to delete.
func (t *Tier) keepInStep(ctx context.Context, p topicpartition.ByID, r Replica, d *deletion) error {
	if r.Log.Config().CleanupCompact {
		r.Log.SetSettled(settledTo(t.o.Ledger.Path(p, r.Log.StartOffset(), r.Log), r.Log))
	}
	if !r.Leads {
		r.Log.SetCopied(t.spareTo(r.Log))
		return nil
	}
	t.correctStart(p, r.Log, d)
	if err := t.closeGap(ctx, p, r.Log, d); err != nil {
		return err
	}
	if t.o.Ledger.Size(p) > 0 { // else there is nothing yet that they would belong to
		if err := t.keepSettings(ctx, r.Log, r.LeaderEpoch); err != nil {
			return err
		}
	}
	err := t.copyDue(ctx, r)
	t.expire(p, r, d)
	return err
}

// copyDue copies the sealed segments that can change no more and are not copied yet. Those of a
// compacted topic are compacted first.
func (t *Tier) copyDue(ctx context.Context, r Replica) error {
	for {
		from := t.spareTo(r.Log)
		r.Log.SetCopied(from)
		if r.ReadOnly {
			return nil
		}
		if s := t.o.Ledger.Find(partitionOf(r.Log), from, r.Log); s != nil && s.newestEpoch() > r.LeaderEpoch {
			return nil // a successor has compacted these records, and would delete another copy
		}
		upTo, compactedTo := r.LastStable, int64(0)
		if r.Log.Config().CleanupCompact {
			compactedTo = r.Log.CompactedTo()
			upTo = min(upTo, compactedTo)
		}
		e, err := r.Log.Export(from, upTo)
		if err != nil || e == nil {
			return err
		}
		due := isDue(r.Log, e, time.Now())
		if due {
			err = t.checkStore(ctx, r.Log, from)
		}
		if due && err == nil {
			err = t.copy(ctx, r.Log, r.LeaderEpoch, e, compactedTo)
		}
		if e.Release(); err != nil || !due {
			return err
		}
		if t.spareTo(r.Log) <= from {
			return fmt.Errorf("offset %d of %s was copied, and is no longer part of the log", from, r.Log.TopicPartition())
		}
	}
}

// checkStore fails if the records before an offset were copied, and the store has no segment of
// their partition. Then it may be the wrong store, such as a directory where nothing is mounted.
// Segments copied there would be missing when the right one is back.
func (t *Tier) checkStore(ctx context.Context, log *storage.Log, from int64) error {
	if from <= log.StartOffset() {
		return nil
	}
	before := t.o.Ledger.Find(partitionOf(log), from-1, log)
	if before == nil {
		return nil
	}
	for o, err := range t.o.Store.List(ctx, before.folder()) {
		if _, _, ok := ParseSegmentName(o.Name); ok || err != nil {
			return t.metrics.failed("copy", err)
		}
	}
	return t.metrics.failed("copy", fmt.Errorf("the store has none of the segments that were copied: mount it, or correct ottla.remote.url; "+
		"if they are lost permanently, delete the records before offset %d", from))
}

// isDue reports whether a segment need not wait any longer before it is copied. Source: KIP-1241.
func isDue(log *storage.Log, e *storage.Export, now time.Time) bool {
	c := log.Config()
	return c.CopyLag == 0 || c.CopyLagBytes == 0 ||
		c.CopyLag > 0 && now.UnixMilli()-e.MaxTimestamp >= c.CopyLag.Milliseconds() ||
		c.CopyLagBytes > 0 && log.SizeFrom(e.Next) >= c.CopyLagBytes
}

// copy copies a segment of a log that this broker leads in the given epoch; for compactedTo see
// [Segment]. If that fails, nothing stays of it.
func (t *Tier) copy(ctx context.Context, log *storage.Log, epoch int32, e *storage.Export, compactedTo int64) error {
	s := Segment{
		SegmentName: SegmentName{Topic: log.Topic(), TopicID: log.TopicID(), Partition: log.Partition(), BaseOffset: e.Base, ID: uuid.Random()},
		LastOffset:  e.Next - 1, Size: e.Size(), MaxTimestamp: e.MaxTimestamp, Epochs: e.Epochs, NoneAborted: len(e.Indexes.Aborted) == 0,
		Broker: t.o.Ledger.broker, Changed: time.Now(),
	}
	if compactedTo > 0 {
		s.CompactedTo, s.CompactedIn, s.CompactedBy = compactedTo, epoch, log.EpochAt(compactedTo-1)
	}
	t.mu.Lock()
	t.mu.copying[s.ID] = true
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		delete(t.mu.copying, s.ID)
		t.mu.Unlock()
	}()
	if err := t.metrics.failed("copy", t.claim.verify(ctx)); err != nil {
		return err
	}
	if err := t.o.Ledger.Record(ctx, s, Copying); err != nil {
		return err
	}
	err := t.keepSettings(ctx, log, epoch) // the leader epoch must be known before its records are there
	if err == nil {
		err = t.put(ctx, &s, e)
	}
	if err == nil {
		err = t.claim.verifyStored(ctx, &s)
	}
	if err := t.metrics.failed("copy", err); err != nil {
		err = fmt.Errorf("copy %s: %w", &s, err)
		if ctx.Err() == nil { // else a later leader finds what is left
			err = errors.Join(err, t.delete(ctx, s))
		}
		return err
	}
	t.metrics.copied.Add(float64(s.Size))
	// From here on nothing may be deleted, whatever the error is: others may have read that the
	// segment is there, and have given up theirs.
	if err := t.o.Ledger.Record(ctx, s, Copied); err != nil || t.o.Ledger.has(&s, Copied) {
		return err
	}
	return errors.Join(fmt.Errorf("copy %s: it was deleted meanwhile", &s), t.delete(ctx, s))
}

// copies reports whether this broker is about to copy a segment.
func (t *Tier) copies(s *Segment) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.copying[s.ID]
}

func (t *Tier) put(ctx context.Context, s *Segment, e *storage.Export) error {
	manifest, indexes, err := newManifest(s, &e.Indexes)
	if err != nil {
		return err
	}
	c, err := newContents(s, &e.Indexes)
	if err == nil {
		indexes, err = appendSums(indexes, c, e)
	}
	if err != nil {
		return err
	}
	if err := t.o.Store.Put(ctx, s.String()+LogSuffix, pacedReaderAt{e, ctx, t.limiter}, e.Size()); err != nil {
		return err
	}
	if err := t.o.Store.Put(ctx, s.String()+IndexesSuffix, bytes.NewReader(indexes), int64(len(indexes))); err != nil {
		return err
	}
	manifest = seal(manifest)
	return t.o.Store.Put(ctx, s.String()+ManifestSuffix, bytes.NewReader(manifest), int64(len(manifest)))
}
