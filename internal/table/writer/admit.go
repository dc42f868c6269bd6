package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/catalog"
	"ottla/internal/table/change"
	"ottla/internal/table/format"
	"ottla/internal/table/upkeep"
)

// An external catalog may accept a request and do something else. So what a table relies on is
// tried first, in a way that cannot change rows.

const admitTimeout = 5 * time.Second

var errNoBranches = errors.New("it keeps no Iceberg branches, in which a rebuild collects its rows")

// Admit creates the table for real. A staged creation would do less, but AWS's catalogs refuse one.
func (e *engine) Admit(ctx context.Context, d *table.Definition, dryRun bool) (warnings []string, _ error) {
	if d.Placement.Catalog == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	t := newTarget(e.newJob(table.Assignment{Definition: d}, newStatus()))
	err := t.load(ctx)
	exists := t.metadata != nil
	if err == nil && !exists && !dryRun {
		if err = t.createEntry(ctx); err == nil {
			return t.limitations(ctx)
		}
	}
	switch {
	case exists || errors.Is(err, catalog.ErrConflict):
		return nil, fmt.Errorf("%w: it already has a table %s.%s; drop that there, or choose another --name", table.ErrNotAdmitted, d.Placement.Namespace, d.Spec.Name)
	case errors.Is(err, table.ErrNotAdmitted):
	case errors.Is(err, catalog.ErrRefused) || errors.Is(err, catalog.ErrNotFound) || errors.Is(err, format.ErrUnsupported):
		return nil, fmt.Errorf("%w: %w", table.ErrNotAdmitted, err)
	}
	return nil, err
}

// checkCreated drops a table that an external catalog has just created, if no writer could use it.
// openErr is why its location cannot be opened, or nil.
func (t *target) checkCreated(ctx context.Context, openErr error) error {
	unfit := openErr
	if t.stored().Owner != t.owner() {
		unfit = errors.New("it does not keep a table's properties")
	}
	if unfit == nil {
		switch err := t.send(ctx, format.StaleCommit(t.metadata)); {
		case errors.Is(err, catalog.ErrConflict) || errors.Is(err, catalog.ErrRefused):
			return nil
		case err != nil:
			return err
		}
		unfit = errors.New("it accepts a commit on a snapshot that is not the current one, so the table could get records twice")
	}
	client, err := t.catalogs.client(t.table.Definition)
	if err == nil {
		err = client.Drop(ctx, t.table.Placement.Namespace, t.table.Spec.Name)
	}
	if err != nil {
		unfit = fmt.Errorf("%w; drop the empty table from the catalog, which ottla could not: %w", unfit, err)
	}
	return fmt.Errorf("%w: %w", table.ErrNotAdmitted, unfit)
}

// limitations returns sentences about what the catalog does not do for a new table.
func (t *target) limitations(ctx context.Context) (warnings []string, err error) {
	if t.table.Spec.Upkeep && !upkeep.GCEnabled(t.metadata) {
		warnings = append(warnings, fmt.Sprintf("Upkeep will be incomplete: %v.", errNoGC))
	}
	if !t.keyed() || t.table.Level < protocol.OttlaVersion4 { // An older writer could take the probe for a replacement.
		return warnings, nil
	}
	if err = t.checkBranches(ctx); errors.Is(err, errNoBranches) {
		return append(warnings, fmt.Sprintf("The table can never be rebuilt in this catalog: %v.", err)), nil
	}
	return warnings, err
}

func (e *engine) AdmitRebuild(ctx context.Context, d *table.Definition) error {
	if d.Placement.Catalog == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	t := newTarget(e.newJob(table.Assignment{Definition: d}, newStatus()))
	if err := t.load(ctx); err != nil || t.stored().Owner != t.owner() { // Its writer finds that out too.
		return err
	}
	err := t.checkBranches(ctx)
	if errors.Is(err, errNoBranches) {
		return fmt.Errorf("%w: %w", table.ErrNotAdmitted, err)
	}
	return err
}

// checkBranches returns an error that wraps errNoBranches if the table's catalog keeps none. To
// look after a staged commit is too late: Nessie makes any new snapshot the current one.
func (t *target) checkBranches(ctx context.Context) error {
	if t.table.Placement.Catalog == "" || t.metadata.HasStage() {
		return nil
	}
	var kept bool
	var err error
	if t.metadata.Current() == nil {
		kept, err = t.tryStage(ctx)
	} else if err = t.send(ctx, format.AddProbeBranch(t.metadata)); err == nil {
		var removal format.Commit
		if removal, kept = format.RemoveProbeBranch(t.metadata); kept {
			err = t.send(ctx, removal)
		}
	}
	switch {
	case !kept && errors.Is(err, catalog.ErrRefused):
		return fmt.Errorf("%w (%w)", errNoBranches, err)
	case !kept:
		return cmp.Or(err, errNoBranches)
	}
	return err
}

// tryStage gives a table without snapshots an empty stage, which its first commit removes. If that
// snapshot becomes the current one instead, the table is as empty as before.
func (t *target) tryStage(ctx context.Context) (kept bool, _ error) {
	schema, _ := change.NewSchema()
	stage, err := t.metadata.EmptyStage(schema)
	if err != nil {
		return false, err
	}
	commit, err := format.Prepare(ctx, t.dir, t.metadata, format.Change{Stage: stage, Schema: schema})
	if err == nil {
		err = t.send(ctx, commit)
	}
	return t.metadata.HasStage(), err
}
