package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/table"
	"ottla/internal/table/catalog"
	"ottla/internal/table/format"
)

const admitTimeout = 5 * time.Second

// Admit creates the table for real. A staged creation would do less, but AWS's catalogs refuse one.
func (e *engine) Admit(ctx context.Context, d *table.Definition, dryRun bool) error {
	if d.Placement.Catalog == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	t := newTarget(e.newJob(table.Assignment{Definition: d}, newStatus()))
	err := t.load(ctx)
	if err == nil && t.metadata == nil && !dryRun {
		err = t.createEntry(ctx)
		if t.metadata != nil {
			return t.checkCreated(ctx, err)
		}
	}
	switch {
	case t.metadata != nil || errors.Is(err, catalog.ErrConflict):
		return fmt.Errorf("%w: it already has a table %s.%s; drop that there, or choose another --name", table.ErrNotAdmitted, d.Placement.Namespace, d.Spec.Name)
	case errors.Is(err, catalog.ErrRefused) || errors.Is(err, catalog.ErrNotFound) || errors.Is(err, format.ErrUnsupported):
		return fmt.Errorf("%w: %w", table.ErrNotAdmitted, err)
	}
	return err
}

// checkCreated drops a table that the catalog has just created, if no writer could use it.
// openErr is why its location cannot be opened, or nil.
func (t *target) checkCreated(ctx context.Context, openErr error) error {
	if openErr == nil && t.stored().Owner == t.owner() {
		return nil
	}
	unfit := fmt.Errorf("%w: %w", table.ErrNotAdmitted, cmp.Or(openErr, errors.New("it does not keep a table's properties")))
	client, err := t.catalogs.client(t.table.Definition)
	if err == nil {
		err = client.Drop(ctx, t.table.Placement.Namespace, t.table.Spec.Name)
	}
	if err != nil {
		return fmt.Errorf("%w; drop the empty table from the catalog, which ottla could not: %w", unfit, err)
	}
	return unfit
}
