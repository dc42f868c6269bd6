package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// A recoveryKey names a partition and the leader epoch that begins with its recovery.
type recoveryKey struct {
	partition topicpartition.ByID
	epoch     int32
}

// A recovery is what the object store has of a log, for one that goes on behind it.
type recovery struct {
	past storage.Past
	next int64 // 0: it has nothing
}

// Recover returns what the store has of a log that is lost here, and the offset at which it goes
// on; 0 if there is nothing. The error is storage.ErrRemote while that is looked up. It is looked
// up again for each leader epoch, as other leaders may have copied more since.
func (t *Tier) Recover(log *storage.Log, epoch int32) (past storage.Past, next int64, err error) {
	found := t.recoveries.get(recoveryKey{partitionOf(log), epoch}, 1, func(ctx context.Context) (recovery, error) {
		r, err := t.recover(ctx, log, epoch)
		return r, t.metrics.failed("recover", err)
	}, func() {})
	r, ready, err := t.recoveries.take(found)
	if !ready {
		err = storage.ErrRemote
	}
	return r.past, r.next, err
}

// recover has the Ledger know all segments that the store has of a log. It can be interrupted and
// begun again at any time: nobody deletes a segment before the partition is led.
func (t *Tier) recover(ctx context.Context, log *storage.Log, epoch int32) (r recovery, err error) {
	p := partitionOf(log)
	if err := t.o.Ledger.Await(ctx, p); err != nil {
		return r, err
	}
	if err := t.recordStored(ctx, log, Copied); err != nil {
		return r, err
	}
	newest := t.o.Ledger.newest(p)
	if newest == nil {
		return r, t.checkRestored(ctx, log, epoch)
	}
	x, err := readIndexes(ctx, t.o.Store, newest)
	if err != nil {
		return r, &StoreError{newest.SegmentName, err}
	}
	// After an unclean election there may be other records of the same offsets. Those of the newest
	// segment's leader epochs count.
	epochs, err := storage.ReadEpochs(x.Epochs)
	if err != nil {
		return r, &StoreError{newest.SegmentName, err}
	}
	lineage := earlyEpochs{epochs}
	start := newest.BaseOffset
	for _, s := range t.o.Ledger.Segments(p) {
		if s.State < Deleting {
			start = min(start, s.BaseOffset)
		}
	}
	for {
		path := t.o.Ledger.Path(p, start, lineage)
		r.next = start
		if len(path) > 0 {
			r.next = path[len(path)-1].endIn(lineage)
		}
		if r.next > newest.LastOffset {
			last := path[len(path)-1]
			if x, err = readIndexes(ctx, t.o.Store, last); err != nil {
				return r, &StoreError{last.SegmentName, err}
			}
			r.past = storage.Past{Start: start, Producers: x.Producers, Epochs: x.Epochs}
			return r, nil
		}
		if err := t.bridge(ctx, log, path, r.next, lineage); err != nil {
			return r, err
		}
	}
}

// earlyEpochs are the leader epochs of a log up to the end of a segment. The log may have had any
// later one: the newest segment need not be the last if a round of compaction was interrupted.
type earlyEpochs struct{ *storage.EpochCache }

func (e earlyEpochs) Skips(epoch int32) bool { return epoch < e.Latest() && e.EpochCache.Skips(epoch) }

// checkRestored fails if the store has nothing at all of a topic that is being restored. Then it is
// the wrong store, such as a directory where nothing is mounted. A log that began empty would take
// other records at the offsets of the stored ones.
//
// The leader epochs of a restored topic begin at laterEpochs. A partition that came so far by
// elections differs in that the Ledger knows where its segments went.
func (t *Tier) checkRestored(ctx context.Context, log *storage.Log, epoch int32) error {
	if epoch < laterEpochs || t.o.Ledger.DeletedTo(partitionOf(log)) > 0 {
		return nil
	}
	of := SegmentName{Topic: log.Topic(), TopicID: log.TopicID()}
	for _, err := range t.o.Store.List(ctx, of.topicFolder()) {
		return err
	}
	return fmt.Errorf("the store has nothing of topic %s: mount it, or correct ottla.remote.url; "+
		"if the records are lost permanently, disable remote storage for the topic", log.Topic())
}

// bridge copies a segment without records to the store for the offsets from one on, where a path
// ends and the store has none. Readers pass over it, as where compaction has left nothing. It
// aborts the transactions whose markers may have been there: nobody knows if they were committed.
func (t *Tier) bridge(ctx context.Context, log *storage.Log, path []*Segment, from int64, lineage Lineage) error {
	var behind *Segment
	for _, s := range t.o.Ledger.Segments(partitionOf(log)) {
		if s.State == Copied && s.BaseOffset > from && s.endIn(lineage) > s.BaseOffset {
			behind = s
			break
		}
	}
	if behind == nil {
		return fmt.Errorf("%s: no segment in remote storage continues at offset %d", log.TopicPartition(), from)
	}
	x, err := readIndexes(ctx, t.o.Store, behind)
	if err != nil {
		return &StoreError{behind.SegmentName, err}
	}
	orphans, err := t.orphans(ctx, path, from, x.Producers)
	if err != nil {
		return err
	}
	orphans = orphans[:min(int64(len(orphans)), behind.BaseOffset-from)] // a marker takes an offset
	e, err := log.Compile(from, 0, func(a *segment.Active) error { return abort(a, orphans, behind.Epochs[0].Epoch) })
	if err != nil {
		return err
	}
	defer e.Release()
	t.o.Logger.Warn("remote storage lacks records of a partition that is restored", "topic", log.Topic(), "partition", log.Partition(), "from", from, "upTo", behind.BaseOffset,
		"abortedTransactions", len(orphans))
	e.Next, e.Indexes.Producers, e.Indexes.Epochs = behind.BaseOffset, x.Producers, x.Epochs
	e.Epochs = []storage.EpochStart{{Epoch: behind.Epochs[0].Epoch, Offset: from}}
	return t.copy(ctx, log, behind.Epochs[0].Epoch, e, 0)
}

// orphans returns the producers whose transactions are open where a path ends, at an offset, and no
// longer in a later snapshot of the producers.
func (t *Tier) orphans(ctx context.Context, path []*Segment, end int64, later []byte) ([]storage.ProducerState, error) {
	if len(path) == 0 {
		return nil, nil
	}
	last := path[len(path)-1]
	x, err := readIndexes(ctx, t.o.Store, last)
	if err != nil {
		return nil, &StoreError{last.SegmentName, err}
	}
	open, err := storage.OpenTxns(x.Producers)
	stillOpen, err2 := storage.OpenTxns(later)
	return slices.DeleteFunc(open, func(p storage.ProducerState) bool {
		same := func(q storage.ProducerState) bool { return q.CurrentTxnStartOffset == p.CurrentTxnStartOffset }
		return p.CurrentTxnStartOffset >= end || slices.ContainsFunc(stillOpen, same)
	}), errors.Join(err, err2)
}

// abort appends to an empty segment the markers that abort the transactions of producers.
func abort(a *segment.Active, producers []storage.ProducerState, epoch int32) error {
	for i, p := range producers {
		offset, marker := a.Base+int64(i), record.EndTxnMarker{CoordinatorEpoch: max(p.CoordinatorEpoch, 0)}
		batch := record.AppendEndTxnBatch(nil, p.ProducerID, p.ProducerEpoch, marker, p.LastTimestamp)
		record.SetBaseOffset(batch, offset)
		record.SetLeaderEpoch(batch, epoch)
		h, err := record.ParseHeader(batch)
		if err == nil {
			_, err = a.Append(batch, h)
		}
		if err != nil {
			return err
		}
		// A last stable offset that is too low only has readers look further.
		a.AddAborted(storage.AbortedTxn{ProducerID: p.ProducerID, FirstOffset: p.CurrentTxnStartOffset, LastOffset: offset})
	}
	return nil
}

// newest returns the segment of a partition that can be read and was written in the latest leader
// epoch, and of these the last; nil if there is none.
func (c *Catalog) newest(p topicpartition.ByID) (newest *Segment) {
	for _, s := range c.Segments(p) {
		if s.State == Copied && (newest == nil || cmp.Or(cmp.Compare(s.newestEpoch(), newest.newestEpoch()), cmp.Compare(s.LastOffset, newest.LastOffset)) > 0) {
			newest = s
		}
	}
	return newest
}

// readAgain reads something from the store. If that is damaged, it reads twice more: it may have
// been on the way.
func readAgain[T any](ctx context.Context, read func() (T, error)) (v T, err error) {
	for range 3 {
		if v, err = read(); !errors.Is(err, errDamaged) || sleep.For(ctx, time.Second) != nil {
			break
		}
	}
	return v, err
}

// closeGap looks in the store for records of a log that are neither on the disk nor recorded as
// copied: __remote_log_metadata may have lost something. If they are not there and remote storage
// is switched off, the log is to begin on the disk. Apache Kafka does not save such a log start.
func (t *Tier) closeGap(ctx context.Context, p topicpartition.ByID, log *storage.Log, d *deletion) error {
	here := log.LocalStart()
	if t.o.Ledger.CopiedTo(p, d.startOf(log), log) >= here {
		return nil
	}
	if err := t.recordStored(ctx, log, Copying); err != nil {
		return err
	}
	if log.RemoteEnds() && t.o.Ledger.Size(p) == 0 {
		d.raiseStart(here)
	}
	return nil
}

// recordStored writes down which segments of a log the store has, but for those that are recorded
// in this state or a later one.
func (t *Tier) recordStored(ctx context.Context, log *storage.Log, but State) error {
	known := map[uuid.UUID]State{}
	for _, s := range t.o.Ledger.Segments(partitionOf(log)) {
		known[s.ID] = s.State
	}
	type whole struct {
		*Segment
		indexes int64 // least bytes of the object with them
	}
	var found []whole
	sizes, of := map[string]int64{}, SegmentName{Topic: log.Topic(), TopicID: log.TopicID(), Partition: log.Partition()}
	for o, err := range t.o.Store.List(ctx, of.folder()) {
		if err != nil {
			return err
		}
		name, suffix, ok := ParseSegmentName(o.Name)
		if !ok {
			continue
		}
		sizes[o.Name] = o.Size
		if state, recorded := known[name.ID]; suffix != ManifestSuffix || recorded && state >= but {
			continue
		}
		var s *Segment
		m, err := readAgain(ctx, func() (*manifest, error) { return readManifest(ctx, t.o.Store, name) })
		if err == nil {
			s, err = m.segment(name)
		}
		if errors.Is(err, errDamaged) {
			t.o.Logger.Warn("a segment in remote storage is corrupt, and is skipped", "segment", name.String(), "error", err.Error())
			continue
		}
		if err != nil {
			return &StoreError{name, err}
		}
		found = append(found, whole{s, m.Indexes.size()})
	}
	slices.SortFunc(found, func(a, b whole) int { return a.Changed.Compare(b.Changed) }) // as they were recorded once
	for _, s := range found {
		size, there := sizes[s.String()+LogSuffix]
		indexes, indexed := sizes[s.String()+IndexesSuffix]
		if !there || size != s.Size || !indexed || indexes < s.indexes {
			t.o.Logger.Warn("a segment in remote storage is incomplete, and is skipped", "segment", s.String(), "bytes", size, "of", s.Size,
				"indexBytes", indexes, "ofAtLeast", s.indexes)
			continue
		}
		// The log goes on by the indexes of its last segment, and others may have them from there.
		if _, err := readAgain(ctx, func() (*storedIndexes, error) { return readIndexes(ctx, t.o.Store, s.Segment) }); errors.Is(err, errDamaged) {
			t.o.Logger.Warn("a segment in remote storage is corrupt, and is skipped", "segment", s.String(), "error", err.Error())
			continue
		} else if err != nil {
			return &StoreError{s.SegmentName, err}
		}
		if _, recorded := known[s.ID]; !recorded {
			if err := t.o.Ledger.Record(ctx, *s.Segment, Copying); err != nil {
				return err
			}
		}
		if err := t.o.Ledger.Record(ctx, *s.Segment, Copied); err != nil {
			return err
		}
	}
	return nil
}
