package format

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/apache/iceberg-go"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// A Change is the contents of one snapshot. All fields are optional.
type Change struct {
	// Added are files that were begun after ottla's last snapshot of the table.
	Added []datafile.File
	// Removed are files of the current snapshot, from [Files]. Their Columns are not needed.
	Removed []datafile.File
	// Compaction says that Added has the same rows as Removed. Incremental readers skip it.
	Compaction bool
	// Schema is the schema of Added, which becomes the current one. New fields have ids above
	// [Metadata.LastColumnID]. The zero Type keeps the schema.
	Schema typed.Type
	// Progress is the writer's position after the change, as UTF-8 text. Each snapshot has a copy,
	// so it should be short. If it is empty, the position stays.
	Progress string
	// Expire has the ids of snapshots to remove in the same commit.
	Expire []int64
	// Stage, if set, is the result of [Metadata.Stage] that the change applies to. The stage moves,
	// and the main branch stays, unless Publish is set: then that gets the stage's rows. The change
	// needs a Schema and a Progress. Any change of the main branch removes the stage.
	Stage   *Metadata
	Publish bool
}

// Prepare writes the manifests and the manifest list of a snapshot that follows the current one of
// base, and returns the commit that adds it to the main branch. Until that succeeds, the new files
// are orphans.
//
// It reads the current manifest list, the manifests that may have removed files, and now and then
// a few small manifests to merge them. To remove files from a table with delete files, it reads all
// current manifests. It reads nothing of older snapshots.
//
// The error wraps [ErrConflict] if a removed file is not in the table or an added one is too old.
func Prepare(ctx context.Context, dir datafile.Dir, base *Metadata, c Change) (Commit, error) {
	now := time.Now()
	horizon, err := base.nextHorizon(c.Added, now)
	if err != nil {
		return Commit{}, err
	}
	if c, err = c.complete(base); err != nil {
		return Commit{}, err
	}
	schema := base.currentSchema()
	if c.Schema.Kind != 0 {
		if schema, err = base.schemaFor(c.Schema); err != nil {
			return Commit{}, err
		}
	}
	s, err := writeSnapshot(ctx, dir, base, c, schema)
	if err != nil {
		return Commit{}, err
	}

	commit := Expire(base, c.Expire)
	commit.properties = map[string]string{horizonKey: decimal(horizon)}
	if c.Stage != nil && !c.Publish {
		return commit.toStage(base, s, schema), nil
	}
	commit.unstage(base)
	if schema.ID != base.CurrentSchemaID {
		commit.schema, commit.hasSchema = schema, slices.Contains(base.Schemas, schema)
	}
	commit.snapshot = s
	commit.main = base.Refs[Main] // with its retention settings
	commit.main.SnapshotID, commit.main.Type = s.ID, Branch
	commit.properties[progressKey], commit.properties[sequenceKey] = c.Progress, decimal(s.SequenceNumber)
	return commit, nil
}

// complete checks the change, and fills in its progress.
func (c Change) complete(base *Metadata) (Change, error) {
	added, _ := sum(c.Added)
	removed, _ := sum(c.Removed)
	hasDeletes := slices.ContainsFunc(c.Removed, func(f datafile.File) bool { return len(f.Deletes) > 0 })
	if c.Compaction && (added > removed || added < removed && !hasDeletes) {
		return c, fmt.Errorf("a compaction would replace %d rows with %d", removed, added)
	}
	if c.Progress == "" {
		p := base.Progress()
		if p.RolledBack() { // the commit would erase the evidence
			return c, fmt.Errorf("%w: it was rolled back", ErrConflict)
		}
		c.Progress = p.Current
	}
	return c, nil
}

func writeSnapshot(ctx context.Context, dir datafile.Dir, base *Metadata, c Change, schema *iceberg.Schema) (*Snapshot, error) {
	parent := cmp.Or(c.Stage, base).Current()
	list, err := readList(ctx, dir, parent)
	if err != nil {
		return nil, err
	}
	dangling, err := danglingDeletes(ctx, dir, list, c.Removed)
	if err != nil {
		return nil, err
	}
	w := manifestWriter{dir: dir, table: base, schema: schema, snapshotID: 1 + rand.Int64N(math.MaxInt64)}
	if list, err = w.apply(ctx, list, c, dangling); err != nil {
		return nil, err
	}
	s := &Snapshot{
		ID:             w.snapshotID,
		SequenceNumber: base.LastSequenceNumber + 1,
		TimestampMs:    max(time.Now().UnixMilli(), base.LastUpdatedMs),
		Summary:        summarize(parent, c, dangling, list),
		SchemaID:       new(schema.ID),
	}
	if c.Publish {
		parent, s.Summary["operation"] = base.Current(), "overwrite"
	}
	if parent != nil {
		s.ParentID = new(parent.ID) // a pointer into parent would keep all ancestors in memory
	}
	var b bytes.Buffer
	if err := iceberg.WriteManifestList(formatVersion, &b, s.ID, s.ParentID, &s.SequenceNumber, 0, list); err != nil {
		return nil, fmt.Errorf("encode a manifest list: %w", err)
	}
	s.ManifestList = dir.NewCheckedLocation("metadata/snap-", ".avro", b.Bytes())
	if err := dir.Put(ctx, s.ManifestList, b.Bytes()); err != nil {
		return nil, fmt.Errorf("write %q: %w", s.ManifestList, err)
	}
	return s, nil
}
