package format

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/apache/iceberg-go"
)

// maxPreviousVersions bounds the metadata log. It is the default of Iceberg's
// write.metadata.previous-versions-max.
const maxPreviousVersions = 100

// A Commit is an atomic change of a table's metadata, with the requirements under which it is
// valid. [Prepare] and [Expire] make one. Its JSON is the REST specification's CommitTableRequest.
type Commit struct {
	// Requirements.
	uuid         string
	refs         map[string]*int64 // snapshot ids; nil if the reference must not exist
	schemaID     int
	lastColumnID int

	// Updates, all optional.
	schema     *iceberg.Schema
	hasSchema  bool // The table has it already, and it only becomes current.
	snapshot   *Snapshot
	main       Ref  // set together with snapshot
	staged     bool // The snapshot goes to the stage instead, and the schema does not become current.
	unstages   bool // removes the stage
	properties map[string]string
	expired    []int64
	probe      any // an update that only an external catalog gets; see probe.go
}

type object = map[string]any

type setRef struct {
	Action string `json:"action"`
	Name   string `json:"ref-name"`
	Ref
}

func removeRef(name string) object { return object{"action": "remove-snapshot-ref", "ref-name": name} }

// newCommit returns a commit without updates that requires the main branch and schema of base.
func newCommit(base *Metadata) Commit {
	c := Commit{uuid: base.UUID, refs: map[string]*int64{Main: nil}, schemaID: base.CurrentSchemaID, lastColumnID: base.LastColumnID}
	if main, ok := base.Refs[Main]; ok {
		c.refs[Main] = &main.SnapshotID
	}
	return c
}

// Expire returns a commit that only removes snapshots from the metadata. It requires that no
// branch or tag of base has moved. The protocol cannot require that none was added.
func Expire(base *Metadata, snapshotIDs []int64) Commit {
	c := newCommit(base)
	if c.expired = snapshotIDs; len(snapshotIDs) > 0 {
		for name, ref := range base.Refs {
			c.refs[name] = &ref.SnapshotID
		}
	}
	return c
}

// MarshalJSON implements [json.Marshaler].
func (c Commit) MarshalJSON() ([]byte, error) {
	requirements := []object{
		{"type": "assert-table-uuid", "uuid": c.uuid},
		{"type": "assert-current-schema-id", "current-schema-id": c.schemaID},
		{"type": "assert-last-assigned-field-id", "last-assigned-field-id": c.lastColumnID},
	}
	for _, name := range slices.Sorted(maps.Keys(c.refs)) {
		requirements = append(requirements, object{"type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": c.refs[name]})
	}
	updates := []any{}
	if c.hasSchema { // Java's catalogs do not count a schema that they have as the last added one.
		updates = append(updates, object{"action": "set-current-schema", "schema-id": c.schema.ID})
	} else if c.schema != nil {
		const lastAdded = -1
		updates = append(updates,
			object{"action": "add-schema", "schema": c.schema, "last-column-id": max(c.lastColumnID, c.schema.HighestFieldID())})
		if !c.staged {
			updates = append(updates, object{"action": "set-current-schema", "schema-id": lastAdded})
		}
	}
	if c.snapshot != nil {
		updates = append(updates, object{"action": "add-snapshot", "snapshot": c.snapshot}, setRef{"set-snapshot-ref", c.branch(), c.main})
	}
	if c.unstages {
		updates = append(updates, removeRef(stageBranch))
	}
	if c.probe != nil {
		updates = append(updates, c.probe)
	}
	if len(c.properties) > 0 {
		updates = append(updates, object{"action": "set-properties", "updates": c.properties})
	}
	for _, id := range c.expired { // older Java catalogs accept only one id in an update
		updates = append(updates, object{"action": "remove-snapshots", "snapshot-ids": []int64{id}})
	}
	return json.Marshal(object{"requirements": requirements, "updates": updates})
}

// Apply returns the version that follows m by the commit, without a File. If a requirement does
// not hold, the error wraps [ErrConflict].
func (m *Metadata) Apply(c Commit, now time.Time) (*Metadata, error) {
	if err := m.check(c); err != nil {
		return nil, err
	}
	next := *m
	next.File = ""
	next.LastUpdatedMs = max(m.LastUpdatedMs, now.UnixMilli()) // Java refuses logs that go back in time
	next.Properties, next.Refs = maps.Clone(m.Properties), maps.Clone(m.Refs)
	maps.Copy(next.Properties, c.properties)
	if c.schema != nil {
		next.setSchema(c.schema)
	}
	if s := c.snapshot; s != nil {
		next.Snapshots = append(slices.Clip(m.Snapshots), s)
		next.Refs[c.branch()], next.LastSequenceNumber = c.main, s.SequenceNumber
		next.LastUpdatedMs = max(next.LastUpdatedMs, s.TimestampMs)
	}
	if s := c.snapshot; c.staged {
		next.CurrentSchemaID = m.CurrentSchemaID
	} else if s != nil {
		next.CurrentSnapshotID, next.SnapshotLog = s.ID, append(slices.Clip(m.SnapshotLog), SnapshotLogEntry{s.ID, s.TimestampMs})
	}
	if c.unstages {
		delete(next.Refs, stageBranch)
	}
	next.removeSnapshots(c.expired)
	if m.File != "" {
		log := append(slices.Clip(m.MetadataLog), MetadataLogEntry{m.File, m.LastUpdatedMs})
		next.MetadataLog = log[max(0, len(log)-maxPreviousVersions):]
	}
	if err := next.validate(); err != nil {
		return nil, fmt.Errorf("%w: after the commit, %w", ErrConflict, err)
	}
	return &next, nil
}

func (m *Metadata) check(c Commit) error {
	switch {
	case m.UUID != c.uuid:
		return fmt.Errorf("%w: its UUID is %q, not %q", ErrConflict, m.UUID, c.uuid)
	case m.CurrentSchemaID != c.schemaID || m.LastColumnID != c.lastColumnID:
		return fmt.Errorf("%w: it has another schema", ErrConflict)
	case c.snapshot != nil && c.snapshot.SequenceNumber <= m.LastSequenceNumber:
		return fmt.Errorf("%w: sequence number %d is taken", ErrConflict, c.snapshot.SequenceNumber)
	}
	for name, want := range c.refs {
		if ref, exists := m.Refs[name]; exists != (want != nil) || exists && ref.SnapshotID != *want {
			return fmt.Errorf("%w: the reference %q has moved", ErrConflict, name)
		}
	}
	return nil
}

func (m *Metadata) setSchema(s *iceberg.Schema) {
	m.CurrentSchemaID, m.LastColumnID = s.ID, max(m.LastColumnID, s.HighestFieldID())
	if m.currentSchema() == nil {
		m.Schemas = append(slices.Clip(m.Schemas), s)
	}
}

func (m *Metadata) removeSnapshots(ids []int64) {
	m.Snapshots = slices.DeleteFunc(slices.Clone(m.Snapshots), func(s *Snapshot) bool { return slices.Contains(ids, s.ID) })
	// With a gap in the log, time travel would find a snapshot that was not current at the time.
	for i, entry := range slices.Backward(m.SnapshotLog) {
		if slices.Contains(ids, entry.SnapshotID) {
			m.SnapshotLog = m.SnapshotLog[i+1:]
			return
		}
	}
}
