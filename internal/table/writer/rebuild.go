package writer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"ottla/internal/table/change"
	"ottla/internal/table/format"
	"ottla/internal/table/state"
)

// The cycles of a rebuild commit to the table's stage, which readers do not see. One that has read
// a topic with all rows to its end commits them to the main branch. Then the controllers are told.

// base returns the version of the table whose rows and schema a cycle builds on.
func (t *target) base() *format.Metadata {
	switch {
	case t.stage != nil:
		return t.stage
	case t.keyed(): // Migrations and rebuilds replace columns.
		return t.metadata.AsOfProgress()
	}
	return t.metadata
}

// openStage sets t.stage if the table is being rebuilt.
func (t *target) openStage(ctx context.Context) (err error) {
	switch {
	case t.stored().Continues(t.table.Definition):
		t.stage, err = t.metadata.Stage()
	case t.table.IsRebuilding():
		if err := t.checkBranches(ctx); err != nil { // An older broker may have begun the rebuild.
			return fmt.Errorf("the catalog cannot begin the rebuild, which --cancel ends: %w", err)
		}
		schema, _ := change.NewSchema()
		t.stage, err = t.metadata.EmptyStage(schema)
	}
	return err
}

// hasAllRows reports whether the topic had all rows of a rebuild before the cycle that continues
// changes. Only bounds that were requested after that include them.
//
// The end of a snapshot says nothing of a topic's other source tables. The old rows know of these
// before the new ones do.
func (t *target) hasAllRows(changes []byte) bool {
	if !t.table.IsRebuilding() || t.table.Rebuild.Confirmed {
		return t.table.IsRebuilding()
	}
	var old, s change.State
	_ = json.Unmarshal(state.Changes(t.stored().Committed), &old) // A rebuild also repairs that.
	return json.Unmarshal(changes, &s) == nil && s.Snapshot.Ended() && !s.Merged && !old.Merged
}

// afterStaging ends a cycle of a rebuild, whose reading has ended with err.
func (c *cycle) afterStaging(ctx context.Context, err error) error {
	stored := c.stored()
	if stored.Rebuilt(c.table.Definition) {
		return errors.Join(err, endRebuild(ctx, c.job))
	}
	c.behind = c.behind || err == nil && c.hasAllRows(state.Changes(stored.Staged))
	return err
}

func endRebuild(ctx context.Context, j *job) error {
	j.logger.Info("table was rebuilt") // The report ends ctx, as a pause does.
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return j.host.Controller.EndRebuild(ctx, j.table.Definition)
}
