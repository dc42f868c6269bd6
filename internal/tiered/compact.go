package tiered

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/compaction"
	"ottla/internal/storage/segment"
	"ottla/internal/tiered/state"
)

func bytesOf(segments []*Segment) (n int64) {
	for _, s := range segments {
		n += s.Size
	}
	return n
}

// A round compacts once what the object store has of a log.
type round struct {
	*Tier
	ctx      context.Context
	log      *storage.Log
	writer   writer
	floor    int64     // batches below it are dropped
	chosen   time.Time // before the barrier
	path     []*Segment
	parts    []compaction.Part // of path
	compacts compaction.Filter
}

// compactInTurn calls compact after the partitions that have come before, unless this one is among
// them.
func (t *Tier) compactInTurn(ctx context.Context, m matter) {
	if _, queued := t.toCompact.LoadOrStore(m.partition, nil); queued {
		return
	}
	defer t.toCompact.Delete(m.partition)
	select {
	case t.compacting <- struct{}{}:
		defer func() { <-t.compacting }()
	case <-ctx.Done():
		return
	}
	if r, ok := t.o.Replica(m.partition); ok && t.isLoadedFor(r) { // else it has changed during the wait
		t.tasks.run(ctx, m, func(ctx context.Context) error { return t.compact(ctx, r) })
	}
}

// compact runs a round of compaction, if a plan asks for one.
func (t *Tier) compact(ctx context.Context, replica Replica) error {
	log := replica.Log
	plan, err := t.plan(replica)
	if err != nil || len(plan.Compact) == 0 {
		return err
	}
	path, err := t.withoutOpenTxns(ctx, log, slices.Clone(plan.Compact))
	copyTo, storeTo := log.RequestedCompaction()
	if err == nil && len(path) < len(plan.Compact) && state.CleanTo(plan.Compact, log.Epochs()) < storeTo && copyTo <= plan.CopiedTo {
		_, err = log.RequestCompaction(replica.HighWatermark, false, false) // so that the missing markers are copied
	}
	from := state.CleanTo(path, log.Epochs())
	if err != nil || len(path) == 0 || from >= path[len(path)-1].EndIn(log.Epochs()) {
		return err
	}
	r := round{Tier: t, ctx: ctx, log: log, writer: t.writerOf(log, replica.LeaderEpoch), path: path, chosen: time.Now()}
	r.floor = query(t.o.RemoteMetadata.Catalog, partitionOf(log), func(p *state.Partition) int64 { return p.BoundsIn(log.Epochs()).Floor })
	if t.o.Barrier(ctx) != nil { // readers get a compacted copy as soon as it is recorded
		return errUnconfirmed
	}
	if !replica.Unchanged() {
		return nil
	}
	begun := time.Now()
	if err := r.run(from); err != nil {
		return err
	}
	t.o.Logger.Info("compacted remote segments", "topic", log.Topic(), "partition", log.Partition(), "bytes", bytesOf(path), "upTo", r.compacts.Keys.Next(),
		"duration", time.Since(begun).String())
	return nil
}

// forgetEpochs has a compacted log forget the old leader epochs that no stored segment is told by.
// A broker that knows no fencing may compare any of them.
func (t *Tier) forgetEpochs(r Replica) error {
	if !r.Log.Epochs().HasOld() || !t.o.Fencing() {
		return nil
	}
	s := t.snapshot(r)
	return r.Log.ForgetRemoteEpochs(query(t.o.RemoteMetadata.Catalog, partitionOf(r.Log), func(p *state.Partition) int64 { return p.EpochsNeededFrom(s) }))
}

// withoutOpenTxns returns the first segments of a path, as far as all their transactions end in the
// store. An unclean election would abort the others, after they had replaced values.
func (t *Tier) withoutOpenTxns(ctx context.Context, log *storage.Log, path []*Segment) ([]*Segment, error) {
	rest, _ := t.o.RemoteMetadata.path(partitionOf(log), path[len(path)-1].EndIn(log.Epochs())-1, log.Epochs())
	if len(rest) == 0 { // deleted meanwhile
		return nil, nil
	}
	last, err := t.contentsNow(ctx, rest[len(rest)-1])
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(path, func(s *Segment) bool { return s.EndIn(log.Epochs()) > last.open }), nil
}

// run replaces the segments by compacted ones, some at a time. from is up to where all are
// compacted. After an error those that are done stay.
func (r *round) run(from int64) error {
	aborted, err := r.aborted()
	if err != nil {
		return err
	}
	next := int64(0) // not the log start, which may lie within a batch
	for _, s := range r.path {
		begin := max(next, s.BaseOffset) // the segment before may reach into this one
		next = s.EndIn(r.log.Epochs())
		p := compaction.Part{Base: begin, Next: next, Size: s.Size}
		p.Each = func(f func(*record.Header, []byte) error) error { return r.each(s, p.Base, p.Next, f) }
		r.parts = append(r.parts, p)
	}
	memory := r.o.CompactionMemory()
	keys := compaction.NewKeys(memory)
	if err := keys.LearnParts(r.parts, from, aborted); err != nil {
		return err
	}
	if keys.Next() <= from {
		return fmt.Errorf("one batch has more keys than fit into log.cleaner.dedupe.buffer.size, %d bytes: raise that", memory)
	}
	r.compacts = compaction.Filter{
		Keys: keys, Transactions: compaction.NewTransactions(aborted), Now: r.chosen,
		DeleteRetention: compaction.RetentionSince(r.chosen, time.Now(), r.log.Config().DeleteRetention),
		Last:            r.log.Producers().LastBatches(), // a replica that is repaired from here replays these batches
		Settled:         from,
	}
	for i := 0; i < len(r.parts) && r.parts[i].Base < keys.Next(); {
		j := i + r.countMerged(i)
		if slices.ContainsFunc(r.path[i:j], func(s *Segment) bool { return s.CompactedFor(r.log.Epochs()) < keys.Next() }) { // else an earlier round came so far
			if err := r.replace(i, j); err != nil {
				return err
			}
		}
		i = j
	}
	return nil
}

// countMerged returns how many segments from index i on become one.
func (r *round) countMerged(i int) int {
	c := r.log.Config()
	fit, first := compaction.Fit(r.parts[i:], c.SegmentBytes), r.path[i].RetentionTime(c.CountsArrival)
	if n := slices.IndexFunc(r.path[i:i+fit], func(s *Segment) bool { return !c.ExpireTogether(first, s.RetentionTime(c.CountsArrival)) }); n > 0 {
		return n
	}
	return fit
}

// aborted returns all aborted transactions that have, or had, records in the segments.
func (r *round) aborted() (all []storage.AbortedTxn, err error) {
	for _, s := range r.path {
		if s.NoneAborted {
			continue
		}
		c, err := r.contentsNow(r.ctx, s)
		if err != nil {
			return nil, err
		}
		all = append(all, c.aborted...)
	}
	// The segments may end between a transaction and its marker.
	end := r.path[len(r.path)-1].EndIn(r.log.Epochs())
	later, err := r.abortedBy(func(s *Segment) (*contents, error) { return r.contentsNow(r.ctx, s) }, r.log, end, end)
	return append(all, later...), err
}

// each calls f with the batches of a segment at offsets [from, to).
func (r *round) each(s *Segment, from, to int64, f func(*record.Header, []byte) error) error {
	c, err := r.contentsNow(r.ctx, s)
	if err != nil {
		return err
	}
	return r.eachIntact(r.ctx, c, func(h *record.Header, batch []byte) error {
		if from <= h.BaseOffset && h.BaseOffset < to && h.LastOffset() >= r.floor {
			return f(h, batch)
		}
		return nil
	})
}

// replace copies to the store what is left of the segments [i, j), as one. The next pass
// condemns them.
func (r *round) replace(i, j int) error {
	first, last := r.parts[i], r.path[j-1]
	x, err := readIndexes(r.ctx, r.o.Store, last)
	if err != nil {
		return &StoreError{last.SegmentName, err}
	}
	e, err := r.log.Compile(first.Base, bytesOf(r.path[i:j]), func(a *segment.Active) error {
		r.compacts.Aborted = a.AddAborted
		return r.compacts.Rewrite(r.parts[i:j], func(b []byte, headers []record.Header) error {
			_, err := a.Append(b, headers...)
			return err
		})
	})
	if err != nil {
		return err
	}
	defer e.Release()
	e.Next, e.Indexes.Producers, e.Indexes.Epochs = r.parts[j-1].Next, x.Producers, x.Epochs
	for k, s := range r.path[i:j] {
		e.Arrived = max(e.Arrived, s.ArrivedBy())
		for _, began := range s.Epochs {
			if began.Offset >= r.parts[i+k].Next { // the log has other records from there on
				break
			}
			if n := len(e.Epochs); n == 0 || e.Epochs[n-1].Epoch < began.Epoch && !r.log.Epochs().HasForgotten(began.Epoch) {
				e.Epochs = append(e.Epochs, storage.EpochStart(began))
			}
		}
	}
	e.Epochs[0].Offset = e.Base
	return r.copy(r.ctx, r.log, r.writer, e, r.compacts.Keys.Next())
}
