package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
	"ottla/internal/tiered/state"
)

// A recoveryKey names a partition and the leader epoch that begins with its recovery.
type recoveryKey struct {
	partition topicpartition.ByID
	epoch     int32
	fenceOnly bool // see [Tier.Fence]
}

// A recovery is what the object store has of a log, for one that goes on behind it.
type recovery struct {
	past storage.Past
	next int64 // 0: the log lacks none of it
}

// Recover fences the predecessors of a leader that may lack committed records. If the store has
// some of those, it returns what the log needs to continue after the store's end, and that offset;
// else 0. The error is storage.ErrRemote while that is looked up. The log must not change
// meanwhile. mirrored says that the leader epoch may be high because a mirror's source has raised
// it.
func (t *Tier) Recover(log *storage.Log, epoch int32, mirrored bool) (past storage.Past, next int64, err error) {
	if !isEmpty(log) && !t.o.Fencing() { // other brokers write second histories, so waiting gains nothing
		return past, 0, nil
	}
	found := t.recoveries.get(recoveryKey{partition: partitionOf(log), epoch: epoch}, 1, func(ctx context.Context) (recovery, error) {
		r, err := t.recover(ctx, log, epoch, mirrored)
		return r, t.metrics.failed("recover", err)
	}, func() {})
	r, err := t.recoveries.take(found)
	return r.past, r.next, err
}

// Fence fences the predecessors of a leader that is to truncate committed records, and returns the
// offset after the last record that they have copied. No copy of theirs can be completed later. The
// error is storage.ErrRemote while that is recorded.
func (t *Tier) Fence(log *storage.Log, epoch int32) (storedTo int64, err error) {
	key := partitionOf(log)
	found := t.recoveries.get(recoveryKey{partition: key, epoch: epoch, fenceOnly: true}, 1, func(ctx context.Context) (recovery, error) {
		err := t.fence(ctx, log, epoch)
		return recovery{next: query(t.o.RemoteMetadata.Catalog, key, (*state.Partition).StoredTo)}, err
	}, func() {})
	r, err := t.recoveries.take(found)
	return r.next, err
}

// fence reads the remote metadata to its end, and records a leader that does not serve yet.
func (t *Tier) fence(ctx context.Context, log *storage.Log, epoch int32) error {
	if err := t.o.RemoteMetadata.Await(ctx, partitionOf(log)); err != nil {
		return err
	}
	return t.writerOf(log, epoch).lead(ctx, false)
}

func isEmpty(log *storage.Log) bool { return log.End().Offset == log.StartOffset() }

// recover does the work of Recover. It can be interrupted and begun again at any time: after the
// Lead record no segment is deleted until this leader serves.
func (t *Tier) recover(ctx context.Context, log *storage.Log, epoch int32, mirrored bool) (r recovery, err error) {
	key, w := partitionOf(log), t.writerOf(log, epoch)
	if err := t.fence(ctx, log, epoch); err != nil {
		return r, err
	}
	defer t.publishStart(log)
	lacks := func(p *state.Partition) bool {
		return isEmpty(log) || p.IsAheadOf(log.Epochs(), log.StartOffset(), log.End().Offset, log.Epochs().Latest())
	}
	// The remote metadata may have lost records too, so the store has the last word. But a log that
	// lacks nothing according to the remote metadata does not wait for a store that is down: each
	// crash would be an outage.
	if query(t.o.RemoteMetadata.Catalog, key, lacks) || t.claim.isReachable(ctx) {
		if err := t.recordStored(ctx, log, w, isEmpty(log)); err != nil {
			return r, err
		}
	}
	var newest *Segment
	var floor int64
	t.o.RemoteMetadata.view(key, func(p *state.Partition) {
		if floor = p.BoundsIn(log.Epochs()).Floor; lacks(p) {
			newest = p.Newest()
		}
	})
	if newest != nil {
		r, err = t.storedLog(ctx, log, w, newest)
	} else if isEmpty(log) && !mirrored {
		err = t.checkRestored(ctx, log, epoch)
	}
	switch {
	case err != nil:
		return r, err
	case floor > cmp.Or(r.next, log.End().Offset): // the store may have had these offsets
		return recovery{storage.Past{Start: floor}, floor}, nil
	case r.next > 0:
		err = t.recordStoredStart(ctx, w, func(int32) int64 { return r.next })
	}
	return r, err
}

// storedLog returns the history of a log that its newest stored segment belongs to, with the gaps
// bridged.
func (t *Tier) storedLog(ctx context.Context, log *storage.Log, w writer, newest *Segment) (r recovery, err error) {
	key := partitionOf(log)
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
	var start int64
	t.o.RemoteMetadata.view(key, func(p *state.Partition) {
		start = max(p.BoundsIn(lineage).Floor, cmp.Or(p.After(-1, lineage), newest).BaseOffset)
	})
	for {
		path, next := t.o.RemoteMetadata.path(key, min(start, newest.BaseOffset), lineage)
		if next <= newest.LastOffset {
			if err := t.bridge(ctx, log, w, path, next, lineage); err != nil {
				return r, err
			}
			continue
		}
		last := path[len(path)-1]
		if !isEmpty(log) && last.IsIn(log.Epochs(), log.End().Offset) { // what it lacks lies after a gap
			return r, nil
		}
		if x, err = readIndexes(ctx, t.o.Store, last); err != nil {
			return r, &StoreError{last.SegmentName, err}
		}
		return recovery{storage.Past{Start: min(start, next), Producers: x.Producers, Epochs: x.Epochs}, next}, nil
	}
}

// earlyEpochs are the leader epochs of a log up to the end of a segment. The log may have had any
// later one: the newest segment need not be the last if a round of compaction was interrupted.
type earlyEpochs struct{ leaderepoch.Cache }

func (e earlyEpochs) Skips(epoch int32) bool { return epoch < e.Latest() && e.Cache.Skips(epoch) }

// checkRestored fails if the store has nothing at all of a topic that is being restored. Then it is
// the wrong store, such as a directory where nothing is mounted. A log that began empty would take
// other records at the offsets of the stored ones.
//
// The leader epochs of a restored topic begin at laterEpochs. A partition that came so far by
// elections, or whose restore is over, differs in that a leader has served it.
func (t *Tier) checkRestored(ctx context.Context, log *storage.Log, epoch int32) error {
	if epoch < laterEpochs || query(t.o.RemoteMetadata.Catalog, partitionOf(log), (*state.Partition).HasServed) {
		return nil
	}
	of := SegmentName{Topic: log.Topic(), TopicID: log.TopicID()}
	for _, err := range segmentObjects(ctx, t.o.Store, of.TopicFolder()) {
		return err
	}
	return fmt.Errorf("the store has nothing of topic %s: mount it, or correct ottla.remote.url; "+
		"if the records are lost permanently, disable remote storage for the topic", log.Topic())
}

// bridge copies a segment without records to the store for the offsets from one on, where a path
// ends and the store has none. Readers pass over it, as where compaction has left nothing. It
// aborts the transactions whose markers may have been there: nobody knows if they were committed.
func (t *Tier) bridge(ctx context.Context, log *storage.Log, w writer, path []*Segment, from int64, lineage state.Lineage) error {
	behind := query(t.o.RemoteMetadata.Catalog, partitionOf(log), func(p *state.Partition) *Segment { return p.After(from, lineage) })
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
	w.fencing = false // else the bridge would count as the newest segment
	return t.copy(ctx, log, w, e, 0)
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
	open, err := producerstate.OpenTxns(x.Producers)
	stillOpen, err2 := producerstate.OpenTxns(later)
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
