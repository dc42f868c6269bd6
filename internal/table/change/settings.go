package change

import (
	"context"

	"ottla/internal/table/rows"
)

// The warnings about a connector's settings. See docs/howto/pipelines.md.
const (
	warnOldRows = "Updates lack their old rows. So the table cannot notice most migrations that change values, and an update may erase a large array. " +
		"In PostgreSQL, run ALTER TABLE … REPLICA IDENTITY FULL."
	warnTruncations = "Debezium sends a TRUNCATE only with skipped.operations=none, and no record shows whether that is set. Without it, truncated rows stay."
	warnPartitions  = "The topic has several partitions, and Canal's records have no position that orders them. So a TRUNCATE or a change of primary keys " +
		"can pause the table, and a key that is reused within a second can be missing. Let Canal write to a topic with one partition."
)

// Warnings returns sentences about the settings that a table's connector is seen to lack.
func (s State) Warnings(isCanal bool, partitions int) (warnings []string) {
	if isCanal && partitions > 1 {
		warnings = append(warnings, warnPartitions)
	}
	if s.OldRows == NoOldRows {
		warnings = append(warnings, warnOldRows)
	}
	return warnings
}

// SampleWarnings is [State.Warnings] for a table that is yet to be created, from some records of
// its topic. It also names the settings that records do not show.
func SampleWarnings(ctx context.Context, f Format, sample []rows.Record, partitions int) []string {
	var e event
	var truncated bool
	for i := range sample {
		e.reset(&sample[i], e.Table, Options{Partitions: partitions})
		_ = f.decode(ctx, &sample[i], &e) // A record that does not decode shows nothing.
		truncated = truncated || e.truncates
	}
	_, isCanal := f.(*canal)
	warnings := e.State.Warnings(isCanal, partitions)
	if _, isDebezium := f.(*debezium); isDebezium && !truncated {
		warnings = append(warnings, warnTruncations)
	}
	return warnings
}
