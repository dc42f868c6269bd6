package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// A Replica is what a Tier needs to know of one.
type Replica struct {
	Log           *storage.Log
	Config        *storage.LogConfig
	Leads         bool
	LeaderEpoch   int32
	HighWatermark int64
	LastStable    int64 // no transaction is open below it, whether its records are condemned or not
	// Hold is that of the log's [storage.Basis].
	Hold storage.Hold
	// Unchanged reports whether the log's settings, the leader epoch and the grace time are still
	// those from before the other fields were read.
	Unchanged func() bool
}

// grace returns how long condemned records are kept. A broker that knows no grace time would show
// them to clients, or delete them at once.
func (t *Tier) grace() time.Duration {
	if !t.o.Fencing() {
		return 0
	}
	return t.o.Grace()
}

// snapshot describes a replica to its state machine, without the segments.
func (t *Tier) snapshot(r Replica) *state.Replica {
	log, c, marks := r.Log, cmp.Or(r.Config, r.Log.Config()), r.Log.Compaction().Marks()
	s := &state.Replica{
		Lineage: log.Epochs(), Leads: r.Leads, Epoch: r.LeaderEpoch, HighWatermark: r.HighWatermark,
		Decided: log.VerifiedStart(), First: log.StartOffset(), LocalStart: log.LocalStart(), End: log.End().Offset,
		Damaged: len(log.Integrity().Ranges) > 0, CompactedTo: log.Compaction().CompactedTo(), Rewritten: marks.Compacted, Purged: marks.Purged,
		Settings: state.Settings{
			Enabled: c.Remote, CopyDisabled: c.CopyDisabled, Delete: c.CleanupDelete, Compact: c.CleanupCompact, Grace: t.grace(),
			Total: state.Retention{Bytes: c.RetentionBytes, Age: c.Retention}, Local: state.Retention{Bytes: c.LocalRetentionBytes, Age: c.LocalRetention},
			MinDirtyRatio: c.MinDirtyRatio, MinCompactionLag: c.MinCompactionLag, MaxCompactionLag: c.MaxCompactionLag, CountsArrival: c.CountsArrival,
		},
	}
	_, s.RequestedTo = log.RequestedCompaction()
	s.Total.Hold = state.Hold{IsSet: true, From: r.Hold.Limit()}
	return s
}

// fullSnapshot is snapshot with the segments of a leader. Errors are those of the disk.
func (t *Tier) fullSnapshot(r Replica) (*state.Replica, error) {
	s := t.snapshot(r)
	if !r.Leads {
		return s, nil
	}
	base, segments, err := r.Log.ListSegments()
	s.LocalStart = max(s.First, base) // local retention may have run meanwhile
	for _, local := range segments {
		s.Segments = append(s.Segments, state.LocalSegment(local))
	}
	return s, err
}

// plan asks a replica's state machine what is due now.
func (t *Tier) plan(r Replica) (state.Plan, error) {
	s, err := t.fullSnapshot(r)
	if err != nil {
		return state.Plan{}, err
	}
	plan := query(t.o.RemoteMetadata.Catalog, partitionOf(r.Log), func(p *state.Partition) state.Plan { return p.Next(s, time.Now().UnixMilli()) })
	t.noteHeldBack(r, s, &plan)
	return plan, nil
}

// work is the part of one replica in a pass. The caller has begun the partition and taken a slot.
// The slot is free during the barrier, so that the other replicas of the pass can choose.
func (t *Tier) work(ctx context.Context, r Replica, pass *pass, workers *slots) {
	p := partitionOf(r.Log)
	about := func(what string) matter { return matter{p, r.Log.TopicPartition().String(), what} }
	var plan state.Plan
	t.tasks.run(ctx, about("the log and remote storage are out of sync"), func(ctx context.Context) (err error) {
		plan, err = t.prepare(ctx, r, pass.claimed)
		if err == nil && pass.claimed {
			plan, err = t.syncOwed(ctx, r, plan)
		}
		return err
	})
	workers.release()
	t.tasks.run(ctx, about("remote segments are not deleted"), func(ctx context.Context) error {
		return t.deleteConfirmed(ctx, r, plan.Deletion, pass, workers)
	})
	t.end(p)
	if now, ok := t.o.Replica(p); ok && (now.LeaderEpoch != r.LeaderEpoch || now.Config != r.Config) {
		t.hurry() // the pass that the change began has skipped this partition
	}
	compaction := about("the remote log is not compacted")
	if len(plan.Compact) > 0 && pass.claimed {
		t.compactInTurn(ctx, compaction)
	} else {
		t.tasks.forget(compaction)
	}
}

// errUnconfirmed says that a barrier has failed.
var errUnconfirmed = errors.New("the controller has not confirmed that this broker's settings are current")

// deleteConfirmed ends a replica's choosing in a pass, and carries out its deletion after the
// barrier.
func (t *Tier) deleteConfirmed(ctx context.Context, r Replica, d state.Deletion, pass *pass, workers *slots) error {
	d.Segments = slices.DeleteFunc(d.Segments, func(s *Segment) bool {
		_, uploading := t.copying.Load(s.ID)
		return uploading || !pass.claimed
	})
	confirmed := pass.confirm(ctx, !d.IsEmpty())
	if d.IsEmpty() {
		return nil
	}
	if !confirmed {
		return errUnconfirmed
	}
	if err := workers.acquire(ctx); err != nil {
		return err
	}
	defer workers.release()
	return errors.Join(t.carryOut(ctx, t.writerOf(r.Log, r.LeaderEpoch), d, r.Unchanged), t.followBounds(r))
}

// syncOwed is syncStore, which leaves a segment for later for several reasons that are no errors.
// Each should pass soon, so here it is an error if a copy was due and none was made.
func (t *Tier) syncOwed(ctx context.Context, r Replica, plan state.Plan) (state.Plan, error) {
	from := plan.CopiedTo
	owed := r.Leads && !plan.Release && !plan.CompactDisk && r.Log.IsExportable(from, r.LastStable) && isDue(r.Log, from, time.Now())
	plan, err := t.syncStore(ctx, r, plan)
	if !owed || err != nil && !errors.Is(err, state.ErrFenced) || t.copiedTo(r.Log) > from || !r.Unchanged() {
		return plan, err
	}
	if next, err := t.plan(r); err != nil || next.CompactDisk { // the copy has shown that the disk comes first
		return plan, err
	}
	return plan, fmt.Errorf("the segment at offset %d is due, and was not copied: it waits for a repair, or another leader has written to the store", from)
}

// prepare brings a replica in line with its state machine, and returns what is left to do. After an
// error nothing is to be copied.
func (t *Tier) prepare(ctx context.Context, r Replica, claimed bool) (state.Plan, error) {
	if err := t.load(ctx, r); err != nil {
		return state.Plan{}, err
	}
	plan, err := t.plan(r)
	if err != nil {
		return plan, err
	}
	if plan.Release {
		return plan, r.Log.ReleaseRemote(r.Config)
	}
	if err := errors.Join(r.Log.Remote().Mark(), t.followBounds(r), saveStart(r.Log), t.forgetEpochs(r)); err != nil {
		return plan, err
	}
	limits := storage.RemoteLimits{MayCompact: plan.CompactDisk, CompactTo: plan.CompactTo}
	if isSnapshotDue(r.Log) {
		err = t.restoreProducers(ctx, r.Log)
	} else if claimed { // else this broker may be unable to read what it has deleted
		limits.CopiedTo = plan.CopiedTo
	}
	if r.Log.Remote().SetLimits(r.Config, limits); !plan.Lead {
		return plan, err
	}
	if err := t.writerOf(r.Log, r.LeaderEpoch).lead(ctx, true); err != nil {
		return plan, err
	}
	plan, planErr := t.plan(r)
	return plan, errors.Join(err, planErr)
}

// syncStore looks for the records of a gap, and copies what is due. It returns the plan as of then.
// Retention goes on after an error.
func (t *Tier) syncStore(ctx context.Context, r Replica, plan state.Plan) (_ state.Plan, err error) {
	log, w := r.Log, t.writerOf(r.Log, r.LeaderEpoch)
	if !r.Leads || plan.Release || w.check() != nil {
		return plan, nil
	}
	if !plan.Gap.IsEmpty() {
		endOf := func(epoch int32) int64 { return min(log.Epochs().FirstAbove(epoch), log.End().Offset) }
		if err := errors.Join(t.recordStoredStart(ctx, w, endOf), t.recordStored(ctx, log, w, false)); err != nil {
			return plan, err
		}
		if plan, err = t.plan(r); err != nil {
			return plan, err
		}
	}
	if t.o.RemoteMetadata.size(partitionOf(log)) > 0 { // else there is nothing yet that they would belong to
		err = t.keepSettings(ctx, log, r.LeaderEpoch)
	}
	if err == nil && plan.Copy && !log.Producers().NeedsSnapshot() { // a copy would have an incomplete snapshot
		err = t.copyDue(ctx, r, plan.CopiedTo)
	}
	if plan.Deletion.Move != nil { // a trim during the copying would void it, pass after pass
		var planErr error
		plan, planErr = t.plan(r)
		err = errors.Join(err, planErr)
	}
	if gap := plan.Gap; !gap.IsEmpty() {
		err = errors.Join(err, fmt.Errorf("offsets %d to %d of %s are neither on the leader's disk nor in the store: elect a replica that has them; "+
			"if they are lost permanently, delete the records before offset %d", gap.From, gap.To-1, log.TopicPartition(), gap.To))
	}
	return plan, err
}
