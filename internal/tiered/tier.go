package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/objects"
	"ottla/internal/storage"
	"ottla/internal/uuid"
)

// A Tier keeps the object store and the logs of a broker in step. It copies the sealed segments of
// the partitions that the broker leads, deletes what their retention no longer keeps, and tells
// each log, also those that follow, up to where it may give up its own segments. What they have
// given up is read through its Reader.
type Tier struct {
	*Reader
	o        Options
	pace     pace
	troubles troubles
	hurry    chan struct{} // one slot: somebody waits for what the next turn does
	// compacting is held by whoever compacts what a partition has in the store. Each round takes
	// much memory.
	compacting sync.Mutex
	mu         struct {
		sync.Mutex
		busy     map[Partition]bool
		settings map[Partition]string // as they were last stored
		copying  map[uuid.UUID]bool   // segments that this broker copies
		known    map[Partition]int32  // the leader epoch in which the Ledger was read to its end
	}
}

// Options say what a Tier works on.
type Options struct {
	Reader *Reader
	Store  objects.Store
	Ledger *Ledger
	// Replicas yields the replicas of this broker that have remote storage.
	Replicas func(yield func(Replica) bool)
	// Deleted reports whether a topic was certainly deleted. It was there at the given time.
	Deleted func(topicID uuid.UUID, at time.Time) bool
	// LedgerLed returns the partitions of __remote_log_metadata that this broker leads. It deletes
	// what is left of deleted topics that these have records about.
	LedgerLed func() []int32
	ClusterID string
	Interval  time.Duration // between two looks at all replicas
	// AtATime is how many partitions are worked on at the same time.
	AtATime int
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
	// OthersBegin returns the largest offset at which one of the partition's other replicas begins
	// on its disk, and whether none of them has anything in remote storage only.
	OthersBegin func(ctx context.Context) (offset int64, wholly bool, err error)
}

// NewTier returns a Tier that reads, and does no more until Run is called.
func NewTier(o Options) *Tier {
	t := &Tier{Reader: o.Reader, o: o, pace: pace{rate: o.Rate}, hurry: make(chan struct{}, 1),
		troubles: troubles{logger: o.Logger, of: map[matter]trouble{}}}
	t.mu.busy, t.mu.known = map[Partition]bool{}, map[Partition]int32{}
	t.mu.settings, t.mu.copying = map[Partition]string{}, map[uuid.UUID]bool{}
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
func (t *Tier) knows(p Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, known := t.mu.known[p]
	return known
}

// Size returns the bytes of a partition's records that the object store has.
func (t *Tier) Size(p Partition) int64 { return t.o.Ledger.Size(p) }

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
	slots := make(chan struct{}, t.o.AtATime)
	var sweeping atomic.Bool // that takes long after a large topic was deleted
	for claimed := false; ctx.Err() == nil; t.wait(ctx) {
		if !claimed {
			err := t.claim(ctx)
			t.troubles.note(ctx, theStore, "remote storage is read, and nothing is copied there", err)
			claimed = err == nil
		}
		if claimed && sweeping.CompareAndSwap(false, true) {
			running.Go(func() {
				defer sweeping.Store(false)
				t.troubles.note(ctx, theStore, "what deleted topics have left in remote storage is still there", t.sweep(ctx))
			})
		}
		here := map[Partition]bool{}
		for r := range t.o.Replicas {
			p := partitionOf(r.Log)
			here[p] = true
			if !t.begin(p) {
				continue
			}
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				return nil
			}
			running.Go(func() {
				t.troubles.note(ctx, p, r.Log.TopicPartition().String()+" and remote storage are not in step", t.tend(ctx, r, claimed))
				t.end(p)
				<-slots
				if r.Leads && r.AllInSync && r.Log.Config().CleanupCompact && !r.ReadOnly && claimed && t.knows(p) {
					t.troubles.note(ctx, p, "what remote storage has of "+r.Log.TopicPartition().String()+" is not compacted", t.compactIfDue(ctx, r.Log, r.LeaderEpoch))
				}
			})
		}
		t.troubles.keep(here)
	}
	return nil
}

// begin reports whether nobody works on a partition. Then the caller does.
func (t *Tier) begin(p Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.busy[p] {
		return false
	}
	t.mu.busy[p] = true
	return true
}

func (t *Tier) end(p Partition) {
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

// tend does what is due for one replica. Before the store is claimed it only learns what is there.
func (t *Tier) tend(ctx context.Context, r Replica, claimed bool) error {
	p := partitionOf(r.Log)
	t.mu.Lock()
	epoch, known := t.mu.known[p]
	t.mu.Unlock()
	if !known || epoch != r.LeaderEpoch { // another leader may have copied segments
		if err := t.o.Ledger.Await(ctx, p); err != nil {
			return err
		}
		t.mu.Lock()
		t.mu.known[p] = r.LeaderEpoch
		t.mu.Unlock()
		t.Reader.o.Arrived(p)
	}
	if t.o.Ledger.Size(p) > 0 {
		if err := r.Log.MarkRemote(); err != nil {
			return err
		}
	}
	if !claimed {
		return nil
	}
	if r.Log.RemoteEnds() {
		err := t.withdraw(ctx, p, r)
		if r.Log.StartOffset() == r.Log.LocalStart() {
			return err // from here on only withdraw deletes, since it waits for the other replicas
		}
		return errors.Join(err, t.keepInStep(ctx, p, r))
	}
	return t.keepInStep(ctx, p, r)
}

// keepInStep tells a log what is copied. For a leader it also copies and deletes what is due.
func (t *Tier) keepInStep(ctx context.Context, p Partition, r Replica) error {
	if r.Log.Config().CleanupCompact {
		r.Log.SetSettled(settledTo(t.o.Ledger.Path(p, r.Log.StartOffset(), r.Log), r.Log))
	}
	if !r.Leads {
		r.Log.SetCopied(t.spareTo(r.Log))
		return nil
	}
	if err := t.correctStart(p, r.Log); err != nil {
		return err
	}
	if err := t.closeGap(ctx, p, r.Log); err != nil {
		return err
	}
	if t.o.Ledger.Size(p) > 0 { // else there is nothing yet that they would belong to
		if err := t.keepSettings(ctx, r.Log, r.LeaderEpoch); err != nil {
			return err
		}
	}
	return errors.Join(t.copyDue(ctx, r), t.expire(ctx, p, r))
}

// withdraw has a log do without remote storage. First it begins where all replicas have it on their
// disks, or another leader would begin later. When all of them begin there, what was copied is
// deleted.
//
// A new replica may have much less on its disk than the local retention keeps. Then all stays in
// remote storage until the local retention has caught up.
func (t *Tier) withdraw(ctx context.Context, p Partition, r Replica) error {
	log, copied := r.Log, t.o.Ledger.Segments(p)
	wholly := log.StartOffset() == log.LocalStart()
	if wholly && len(copied) == 0 {
		return log.RemoteEnded()
	}
	if !r.Leads {
		return nil
	}
	begin, othersWholly, err := r.OthersBegin(ctx)
	if err != nil {
		return fmt.Errorf("ask the other replicas what they have on their disks: %w", err)
	}
	if wholly && othersWholly && begin <= log.StartOffset() {
		return t.deleteAll(ctx, log, copied)
	}
	begin = max(begin, log.LocalStart())
	if needed, err := t.keepsLocally(ctx, log, begin); needed || err != nil {
		return err
	}
	if !log.RemoteEnds() { // it was switched on again, perhaps with another local retention
		return nil
	}
	return t.beginAt(log, begin)
}

// keepsLocally reports whether the local retention keeps anything below an offset, which is on this
// disk. It does not heed what segments there are, as these differ between replicas.
func (t *Tier) keepsLocally(ctx context.Context, log *storage.Log, offset int64) (bool, error) {
	c := log.Config()
	if c.LocalRetentionBytes >= 0 {
		at, err := log.Position(offset)
		if err != nil || log.SizeFrom(at.SegmentBase)-int64(at.Pos) >= c.LocalRetentionBytes {
			return false, err
		}
	}
	if c.LocalRetention < 0 {
		return true, nil
	}
	since := time.Now().Add(-c.LocalRetention).UnixMilli()
	r, _, found, err := t.FindTimestamp(ctx, log, since)
	if err == nil && !found {
		r.Offset, _, _, found, err = log.OffsetForTimestamp(since)
	}
	return found && r.Offset < offset, err
}

// beginAt raises the log start offset, on the disk too, and has the followers told.
func (t *Tier) beginAt(log *storage.Log, start int64) error {
	if _, err := log.DeleteRecordsBefore(start); err != nil {
		return err
	}
	t.Reader.o.Arrived(partitionOf(log))
	return log.SaveStart()
}

// deleteAll deletes all segments of a log, until its remote storage is switched on again. From then
// on replicas give up their own segments for those that count as copied, and this broker may hear
// of it late or never. So first all are given up, which is quick.
func (t *Tier) deleteAll(ctx context.Context, log *storage.Log, segments []*Segment) error {
	for _, s := range segments {
		if !log.RemoteEnds() {
			return nil
		}
		if err := t.giveUp(ctx, s); err != nil {
			return err
		}
	}
	for _, s := range segments {
		if !log.RemoteEnds() { // expire deletes the rest
			return nil
		}
		if err := t.delete(ctx, *s); err != nil {
			return err
		}
	}
	return nil
}

// correctStart raises the log start offset to behind what was deleted from remote storage, if a
// crash has taken it back.
func (t *Tier) correctStart(p Partition, log *storage.Log) error {
	start := min(t.o.Ledger.DeletedTo(p), log.LocalStart())
	if start <= log.StartOffset() || t.o.Ledger.Find(p, log.StartOffset(), log) != nil {
		return nil
	}
	// What was deleted when remote storage was switched off may have been copied again since.
	for _, s := range t.o.Ledger.Segments(p) {
		if s.State == Copied && s.BaseOffset > log.StartOffset() && s.endIn(log) > s.BaseOffset {
			start = min(start, s.BaseOffset)
		}
	}
	return t.beginAt(log, start)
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
			return fmt.Errorf("offset %d of %s was copied, and is no part of the log any more", from, r.Log.TopicPartition())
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
		"if they are lost for good, delete the records before offset %d", from))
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
	if err := t.o.Ledger.Record(ctx, s, Copying); err != nil {
		return err
	}
	err := t.keepSettings(ctx, log, epoch) // the leader epoch must be known before its records are there
	if err == nil {
		err = t.put(ctx, &s, e)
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
	return errors.Join(fmt.Errorf("copy %s: others have deleted it meanwhile", &s), t.delete(ctx, s))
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
	if err := t.o.Store.Put(ctx, s.String()+LogSuffix, pacedReaderAt{e, ctx, &t.pace}, e.Size()); err != nil {
		return err
	}
	if err := t.o.Store.Put(ctx, s.String()+IndexesSuffix, bytes.NewReader(indexes), int64(len(indexes))); err != nil {
		return err
	}
	manifest = seal(manifest)
	return t.o.Store.Put(ctx, s.String()+ManifestSuffix, bytes.NewReader(manifest), int64(len(manifest)))
}

// giveUp records that a segment is about to be deleted, unless that is known.
func (t *Tier) giveUp(ctx context.Context, s *Segment) error {
	if t.o.Ledger.has(s, Deleting) {
		return nil
	}
	return t.o.Ledger.Record(ctx, *s, Deleting)
}

// delete deletes a segment from the store, and says so before and after. The topic's settings go
// with the last one of a partition.
func (t *Tier) delete(ctx context.Context, s Segment) error {
	if err := t.giveUp(ctx, &s); err != nil {
		return err
	}
	names := []string{s.String() + ManifestSuffix, s.String() + IndexesSuffix, s.String() + LogSuffix} // without the first it is none
	if left := t.o.Ledger.Segments(s.partition()); len(left) == 1 && left[0].ID == s.ID {
		names = append(names, s.folder()+settingsObject)
		t.forgetSettings(s.partition())
	}
	for _, name := range names {
		if err := t.metrics.failed("delete", t.o.Store.Delete(ctx, name)); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
	}
	return t.o.Ledger.Record(ctx, s, Deleted)
}

// abandoned is after how long a segment is given up of which only the beginning of its copying is
// recorded. Nobody can be about to record its end by then: that would be read for a moment, and
// enough for a log to give up what is deleted next.
const abandoned = time.Hour

// expire raises the log start offset to behind the copied segments that retention no longer keeps,
// and deletes what lies below it, what compaction has replaced, and what is left of copies that
// failed. This broker leads.
func (t *Tier) expire(ctx context.Context, p Partition, r Replica) error {
	log := r.Log
	path := t.o.Ledger.Path(p, log.StartOffset(), log)
	if start := retained(log, path, time.Now()); start > log.StartOffset() {
		if err := t.beginAt(log, start); err != nil {
			return err
		}
	}
	for _, s := range t.o.Ledger.Segments(p) {
		if s.newestEpoch() > r.LeaderEpoch { // a successor has copied it, of whom this broker has not heard
			continue
		}
		needed := s.State == Copied && !(r.AllInSync && isReplaced(s, path, log)) || s.State == Copying && (time.Since(s.Changed) < abandoned || t.copies(s))
		if needed && s.LastOffset >= log.StartOffset() {
			continue
		}
		if err := t.delete(ctx, *s); err != nil {
			return err
		}
	}
	return nil
}

// retained returns the first offset of a log that its retention keeps, as far as remote storage has
// it, by the path from the log start on. What only the local disk has is up to the log.
func retained(log *storage.Log, path []*Segment, now time.Time) int64 {
	c, start, here := log.Config(), log.StartOffset(), log.LocalStart()
	if !c.CleanupDelete {
		return start
	}
	enough := enoughFrom(log, path, here)
	for _, s := range path {
		if start >= here {
			break
		}
		end := min(s.endIn(log), here)
		newest := s.MaxTimestamp
		if newest < 0 {
			newest = s.Changed.UnixMilli()
		}
		expired := c.Retention >= 0 && now.UnixMilli()-newest > c.Retention.Milliseconds()
		if !expired && end > enough {
			break
		}
		start = end
	}
	return start
}

// enoughFrom returns an offset from which a log has at least retention.bytes, or -1. The log is on
// the disk from offset here on. Segments of different replicas overlap, and it is not recorded by
// how many bytes. So a segment counts only if it lies wholly before what is counted already.
func enoughFrom(log *storage.Log, path []*Segment, here int64) int64 {
	wanted, from, size := log.Config().RetentionBytes, here, log.Size()
	for _, s := range slices.Backward(path) {
		if size < wanted && s.LastOffset < min(from, s.endIn(log)) {
			from, size = s.BaseOffset, size+s.Size
		}
	}
	if wanted < 0 || size < wanted {
		return -1
	}
	return from
}
