package writer

import (
	"cmp"
	"context"
	"errors"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/catalog"
	"ottla/internal/table/change"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/state"
)

// A turn adds at most one snapshot to a table. It drives a [state.Turn].
type turn struct {
	*target
	boundsAt time.Time // when the bounds were requested
	rotation int32     // the partition to read first; afterwards, that of the next turn

	publishes bool // it ends a rebuild

	// These are results.
	committed bool
	behind    bool  // reading ended at a limit
	sound     bool  // the target is current and not to be paused, so upkeep may follow
	key       []int // the field ids of a current-state table's key
}

// run writes the records below the bounds, or pauses the table. It returns what is to be waited
// for.
func (t *turn) run(ctx context.Context, bounds []table.Bounds) error {
	err := t.write(ctx, bounds)
	incident := asIncident(err)
	if incident == nil {
		return err
	}
	t.sound, t.behind = false, false
	seen := t.stored()
	if err := t.load(ctx); err != nil && asIncident(err) == nil {
		return err
	}
	p, confirmed := incident.Pause(seen, t.stored())
	if !confirmed {
		return catalog.ErrConflict
	}
	return pause(ctx, t.job, p)
}

// asIncident returns nil for an error that may pass with time.
func asIncident(err error) *state.Incident {
	if incident, ok := errors.AsType[*state.Incident](err); ok {
		return incident
	}
	if errors.Is(err, change.ErrDiffers) {
		return state.Incidentf(protocol.TableBadRecord, "%v", err)
	}
	for _, lasting := range []error{format.ErrUnsupported, format.ErrDeleteFiles, change.ErrCannotApply, datafile.ErrInvalidRow} {
		if errors.Is(err, lasting) {
			return state.Incidentf(protocol.TableUnsupported, "%v", err)
		}
	}
	return nil
}

func (t *turn) write(ctx context.Context, bounds []table.Bounds) error {
	machine, err := t.begin(ctx, bounds)
	if err != nil {
		return err
	}
	if t.stored().Rebuilt(t.table.Definition) {
		return endRebuild(ctx, t.job)
	}
	if err := t.openStage(); err != nil {
		return err
	}
	sink, err := newSink(ctx, t.target, machine.Changes(), len(bounds))
	if err != nil {
		return err
	}
	defer sink.abort(ctx)

	r := newReader(t.target, machine, sink)
	stopped := t.pacer.compute(ctx, func() error { return r.read(ctx, bounds, t.rotation) })
	if len(r.queue) > 0 {
		t.behind, t.rotation = stopped == nil, r.queue[0].partition
	}
	t.behind = t.behind || r.parked && stopped == nil
	if stopped == nil && r.skipped == nil && !t.behind {
		sink.drained()
		if t.publishes = t.hasAllRows(machine.Changes()); t.publishes {
			machine.Publish()
		}
	}
	// The records before an incident or an outage are committed all the same.
	if machine.Commits() {
		if err := t.finish(ctx, machine, sink); err != nil {
			return err
		}
		t.committed = true
	}
	if t.stage != nil {
		return t.afterStaging(ctx, cmp.Or(stopped, r.skipped))
	}
	t.sound, t.key = true, sink.key()
	return cmp.Or(stopped, r.skipped)
}

func (t *turn) begin(ctx context.Context, bounds []table.Bounds) (*state.Turn, error) {
	err := t.load(ctx)
	if err == nil && t.metadata == nil {
		err = t.create(ctx)
	}
	if err != nil {
		return nil, err
	}
	t.publishStatus()
	return state.Begin(t.host.ClusterID, t.table, t.stored(), bounds, t.boundsAt)
}

func (t *turn) finish(ctx context.Context, machine *state.Turn, sink sink) error {
	var c format.Change
	var changes []byte
	rewritten := t.timeRewrite()
	err := t.pacer.compute(ctx, func() (err error) {
		c, changes, err = sink.finish(ctx)
		return err
	})
	rewritten(c.Removed)
	if err == nil {
		err = t.markCompacted(ctx, machine.Missed())
	}
	if err != nil {
		return err
	}
	c.Progress, c.Stage, c.Publish = machine.Progress(changes), t.stage, t.publishes
	return t.addSnapshot(ctx, c)
}

// markCompacted precedes the commit, after which no turn would meet the gap again.
func (t *turn) markCompacted(ctx context.Context, missed protocol.TableCompacted) error {
	if missed.IsZero() || !t.table.Compacted.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return t.host.Controller.MarkCompacted(ctx, t.table.Definition, missed)
}
