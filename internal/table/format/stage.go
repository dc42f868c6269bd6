package format

import (
	"fmt"
	"slices"
	"time"

	"github.com/apache/iceberg-go"

	"ottla/internal/schema/typed"
)

// The stage is a branch in which a table is rebuilt, unseen by readers. It shares no snapshot
// with the main branch. Of the table's properties, its commits change only the horizon.
const (
	stageBranch = "ottla-rebuild"
	stageMaxAge = time.Minute // of its snapshots, which nobody queries
)

// HasStage reports whether the table has a stage, which shows that its catalog keeps branches.
func (m *Metadata) HasStage() bool {
	_, ok := m.Refs[stageBranch]
	return ok
}

// StageProgress returns the [Change.Progress] of the stage; "" if the table has none.
func (m *Metadata) StageProgress() string {
	if ref, ok := m.Refs[stageBranch]; ok {
		return m.snapshot(ref.SnapshotID).Progress()
	}
	return ""
}

// Stage returns a view of the table whose current snapshot and schema are those of the stage. The
// table must have one. The view is for [Metadata.Schema], [Files] and [Change.Stage].
func (m *Metadata) Stage() (*Metadata, error) {
	head := m.snapshot(m.Refs[stageBranch].SnapshotID)
	if view, ok := m.withSchemaOf(head); ok {
		view.CurrentSnapshotID = head.ID
		return view, nil
	}
	return nil, fmt.Errorf("%w: the branch %s has no schema", ErrUnsupported, stageBranch)
}

// EmptyStage is like [Metadata.Stage] for a new stage with this schema, which replaces any other.
func (m *Metadata) EmptyStage(t typed.Type) (*Metadata, error) {
	schema, err := newSchema(t, nil)
	if err != nil {
		return nil, err
	}
	view := *m
	view.CurrentSnapshotID, view.CurrentSchemaID, view.Schemas = noSnapshot, schema.ID, []*iceberg.Schema{schema}
	return &view, nil
}

func (c Commit) branch() string {
	if c.staged {
		return stageBranch
	}
	return Main
}

// toStage returns c with a snapshot for the stage.
func (c Commit) toStage(base *Metadata, s *Snapshot, schema *iceberg.Schema) Commit {
	c.refs[stageBranch] = nil
	if ref, ok := base.Refs[stageBranch]; ok {
		c.refs[stageBranch] = &ref.SnapshotID
	}
	if s.ParentID == nil {
		c.expireStage(base)
	}
	if !slices.Contains(base.Schemas, schema) {
		c.schema = schema
	}
	c.snapshot, c.staged, c.main = s, true, Ref{SnapshotID: s.ID, Type: Branch, MaxSnapshotAgeMs: stageMaxAge.Milliseconds()}
	return c
}

// unstage has c remove the stage of base, if that has one.
func (c *Commit) unstage(base *Metadata) {
	if ref, ok := base.Refs[stageBranch]; ok {
		c.refs[stageBranch], c.unstages = &ref.SnapshotID, true
		c.expireStage(base)
	}
}

// expireStage spares a snapshot that a user has tagged.
func (c *Commit) expireStage(base *Metadata) {
	stage, ok := base.Refs[stageBranch]
	if !ok {
		return
	}
	tagged := map[int64]bool{}
	for name, ref := range base.Refs {
		tagged[ref.SnapshotID] = tagged[ref.SnapshotID] || name != stageBranch
	}
	for s := range base.Ancestors(stage.SnapshotID) {
		if !tagged[s.ID] && !slices.Contains(c.expired, s.ID) {
			c.expired = append(slices.Clip(c.expired), s.ID)
		}
	}
}
