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

// A cycle adds at most one snapshot to a table. It drives a [state.Cycle].
type cycle struct {
	*target
	boundsAt time.Time // when the bounds were requested
	rotation int32     // the partition to read first; afterwards, that of the next cycle

	publishes bool // it ends a rebuild

	// These are results.
	committed bool
	behind    bool  // reading ended at a limit
	sound     bool  // the target is current and not to be paused, so upkeep may follow
	key       []int // the field ids of a current-state table's key
}

// run writes the records below the bounds, or pauses the table. It returns what is to be waited
// for.
func (c *cycle) run(ctx context.Context, bounds []table.Bounds) error {
	err := c.write(ctx, bounds)
	incident := asIncident(err)
	if incident == nil {
		return err
	}
	c.sound, c.behind = false, false
	seen := c.stored()
	if err := c.load(ctx); err != nil && asIncident(err) == nil {
		return err
	}
	p, confirmed := incident.Pause(seen, c.stored())
	if !confirmed {
		return catalog.ErrConflict
	}
	return pause(ctx, c.job, p)
}

// asIncident returns nil for an error that may pass with time.
func asIncident(err error) *state.Incident {
	if incident, ok := errors.AsType[*state.Incident](err); ok {
		return incident
	}
	if errors.Is(err, change.ErrDiffers) {
		return state.Incidentf(protocol.TableBadRecord, "%v", err)
	}
	for _, lasting := range []error{format.ErrUnsupported, table.ErrNotAdmitted, errNoBranches, change.ErrCannotApply, datafile.ErrInvalidRow} {
		if errors.Is(err, lasting) {
			return state.Incidentf(protocol.TableUnsupported, "%v", err)
		}
	}
	return nil
}

func (c *cycle) write(ctx context.Context, bounds []table.Bounds) error {
	machine, err := c.begin(ctx, bounds)
	if err != nil {
		return err
	}
	if c.stored().Rebuilt(c.table.Definition) {
		return endRebuild(ctx, c.job)
	}
	if err := c.openStage(ctx); err != nil {
		return err
	}
	sink, err := newSink(ctx, c.target, machine.Changes(), len(bounds))
	if err != nil {
		return err
	}
	defer sink.abort(ctx)

	r := newReader(c.target, machine, sink)
	stopped := c.pacer.compute(ctx, func() error { return r.read(ctx, bounds, c.rotation) })
	if len(r.queue) > 0 {
		c.behind, c.rotation = stopped == nil, r.queue[0].partition
	}
	c.behind = c.behind || r.parked && stopped == nil
	if stopped == nil && r.skipped == nil && !c.behind {
		sink.drained()
		if c.publishes = c.hasAllRows(machine.Changes()); c.publishes {
			machine.Publish()
		}
	}
	// The records before an incident or an outage are committed all the same.
	if machine.Commits() {
		if err := c.finish(ctx, machine, sink); err != nil {
			return err
		}
		c.committed = true
	}
	if c.stage != nil {
		return c.afterStaging(ctx, cmp.Or(stopped, r.skipped))
	}
	c.sound, c.key = true, sink.key()
	return cmp.Or(stopped, r.skipped)
}

func (c *cycle) begin(ctx context.Context, bounds []table.Bounds) (*state.Cycle, error) {
	err := c.load(ctx)
	if err == nil && c.metadata == nil {
		err = c.create(ctx)
	}
	if err != nil {
		return nil, err
	}
	c.publishStatus()
	return state.Begin(c.host.ClusterID, c.table, c.stored(), bounds, c.boundsAt)
}

func (c *cycle) finish(ctx context.Context, machine *state.Cycle, sink sink) error {
	var commit format.Change
	var changes []byte
	rewritten := c.timeRewrite()
	err := c.pacer.compute(ctx, func() (err error) {
		commit, changes, err = sink.finish(ctx)
		return err
	})
	rewritten(commit.Removed)
	if err == nil {
		err = c.markCompacted(ctx, machine.Missed())
	}
	if err != nil {
		return err
	}
	commit.Progress, commit.Stage, commit.Publish = machine.Progress(changes), c.stage, c.publishes
	return c.addSnapshot(ctx, commit)
}

// markCompacted precedes the commit, after which no cycle would meet the gap again.
func (c *cycle) markCompacted(ctx context.Context, missed protocol.TableCompacted) error {
	if missed.IsZero() || !c.table.Compacted.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.host.Controller.MarkCompacted(ctx, c.table.Definition, missed)
}
