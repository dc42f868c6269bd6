// Package format reads and writes the metadata of an Apache Iceberg table of format version 2: the
// table metadata, manifest lists and manifests. Source: the Iceberg table specification.
//
// A writer loads [Metadata] from a catalog, continues at [Metadata.Progress], writes data files,
// and passes them to [Prepare]. That returns a [Commit] for the catalog. A commit applies only to
// the snapshot that it was prepared for: after any error the writer loads the table again.
//
// The package starts no goroutines and deletes no files.
package format

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/iceberg-go"
)

// Errors that this package wraps. Other errors come from the store, or from invalid arguments.
var (
	// ErrConflict means that the table has changed. Load it again, and redo the work.
	ErrConflict = errors.New("the table has changed")
	// ErrCorrupt means that a metadata file does not parse, or contradicts another. A download
	// that is cut off can look the same, so a retry may succeed.
	ErrCorrupt = errors.New("corrupt or incomplete table metadata")
	// ErrUnsupported means that another engine has given the table a feature that ottla lacks.
	ErrUnsupported = errors.New("unsupported Iceberg feature")
)

const (
	formatVersion = 2
	// Main is the branch that readers see by default, and that ottla commits to.
	Main = "main"
	// Branch is the type of a [Ref] that is no tag.
	Branch = "branch"
)

// Metadata is one version of a table. It is not modified once it is built, so goroutines may share
// it. Statistics files are left out: ottla rewrites only metadata that no other engine commits to.
type Metadata struct {
	File string `json:"-"` // the location of the metadata file

	FormatVersion      int                     `json:"format-version"`
	UUID               string                  `json:"table-uuid"`
	Location           string                  `json:"location"`
	LastSequenceNumber int64                   `json:"last-sequence-number"`
	LastUpdatedMs      int64                   `json:"last-updated-ms"`
	LastColumnID       int                     `json:"last-column-id"`
	Schemas            []*iceberg.Schema       `json:"schemas"`
	CurrentSchemaID    int                     `json:"current-schema-id"`
	Specs              []iceberg.PartitionSpec `json:"partition-specs"`
	DefaultSpecID      int                     `json:"default-spec-id"`
	LastPartitionID    int                     `json:"last-partition-id"`
	SortOrders         json.RawMessage         `json:"sort-orders"`
	DefaultSortOrderID int                     `json:"default-sort-order-id"`
	Properties         map[string]string       `json:"properties"`
	CurrentSnapshotID  int64                   `json:"current-snapshot-id"` // -1 if there is none
	Refs               map[string]Ref          `json:"refs"`
	Snapshots          []*Snapshot             `json:"snapshots"`
	SnapshotLog        []SnapshotLogEntry      `json:"snapshot-log"`
	MetadataLog        []MetadataLogEntry      `json:"metadata-log"`
}

const noSnapshot = -1

// A Snapshot is the set of a table's files at one time.
type Snapshot struct {
	ID             int64             `json:"snapshot-id"`
	ParentID       *int64            `json:"parent-snapshot-id,omitempty"`
	SequenceNumber int64             `json:"sequence-number"`
	TimestampMs    int64             `json:"timestamp-ms"`
	ManifestList   string            `json:"manifest-list"`
	Summary        map[string]string `json:"summary"`
	SchemaID       *int              `json:"schema-id,omitempty"`
}

// A Ref is a branch or a tag. Retention settings that it does not have are 0.
type Ref struct {
	SnapshotID         int64  `json:"snapshot-id"`
	Type               string `json:"type"`
	MinSnapshotsToKeep int64  `json:"min-snapshots-to-keep,omitempty"`
	MaxSnapshotAgeMs   int64  `json:"max-snapshot-age-ms,omitempty"`
	MaxRefAgeMs        int64  `json:"max-ref-age-ms,omitempty"`
}

// A SnapshotLogEntry records when a snapshot became the current one.
type SnapshotLogEntry struct {
	SnapshotID  int64 `json:"snapshot-id"`
	TimestampMs int64 `json:"timestamp-ms"`
}

// A MetadataLogEntry names a previous metadata file.
type MetadataLogEntry struct {
	File        string `json:"metadata-file"`
	TimestampMs int64  `json:"timestamp-ms"`
}

// Parse decodes the contents of the metadata file at a location. Its errors wrap [ErrCorrupt] or
// [ErrUnsupported].
func Parse(location string, data []byte) (*Metadata, error) {
	m := &Metadata{File: location, CurrentSnapshotID: noSnapshot}
	err := json.Unmarshal(data, m)
	if m.FormatVersion != 0 && m.FormatVersion != formatVersion {
		return nil, fmt.Errorf("%w: %q has format version %d, and ottla writes only version %d", ErrUnsupported, location, m.FormatVersion, formatVersion)
	}
	if err != nil {
		return nil, corrupt(location, err)
	}
	if m.Properties == nil {
		m.Properties = map[string]string{}
	}
	if m.Refs == nil {
		m.Refs = map[string]Ref{}
	}
	if _, ok := m.Refs[Main]; !ok && m.CurrentSnapshotID != noSnapshot {
		m.Refs[Main] = Ref{SnapshotID: m.CurrentSnapshotID, Type: Branch}
	}
	if err := m.validate(); err != nil {
		return nil, corrupt(location, err)
	}
	return m, nil
}

func corrupt(location string, cause error) error {
	return fmt.Errorf("%w: %q: %w", ErrCorrupt, location, cause)
}

func (m *Metadata) validate() error {
	switch {
	case m.FormatVersion == 0 || m.UUID == "" || m.Location == "":
		return errors.New("format-version, table-uuid or location is missing")
	case slices.Contains(m.Schemas, nil) || slices.Contains(m.Snapshots, nil):
		return errors.New("a schema or a snapshot is null")
	case m.currentSchema() == nil:
		return fmt.Errorf("the current schema, %d, is missing", m.CurrentSchemaID)
	}
	if main, ok := m.Refs[Main]; ok && main.SnapshotID != m.CurrentSnapshotID {
		return fmt.Errorf("the current snapshot is %d, but the main branch is at %d", m.CurrentSnapshotID, main.SnapshotID)
	}
	for name, ref := range m.Refs {
		if m.snapshot(ref.SnapshotID) == nil {
			return fmt.Errorf("snapshot %d of the reference %q is missing", ref.SnapshotID, name)
		}
	}
	return nil
}

// Current returns the head of the main branch, or nil if there is none.
func (m *Metadata) Current() *Snapshot { return m.snapshot(m.CurrentSnapshotID) }

func (m *Metadata) snapshot(id int64) *Snapshot {
	for _, s := range slices.Backward(m.Snapshots) {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Ancestors yields the snapshot with this id, its parent, and so on until one has expired.
func (m *Metadata) Ancestors(id int64) iter.Seq[*Snapshot] {
	return func(yield func(*Snapshot) bool) {
		unvisited := make(map[int64]*Snapshot, len(m.Snapshots))
		for _, s := range m.Snapshots {
			unvisited[s.ID] = s
		}
		for s := unvisited[id]; s != nil && yield(s) && s.ParentID != nil; s = unvisited[*s.ParentID] {
			delete(unvisited, s.ID) // corrupt metadata may have a cycle
		}
	}
}

// FileVersion returns V for the name or location of a metadata file, V-UNIQUE.metadata.json.
func FileVersion(name string) (version int64, ok bool) {
	digits, _, _ := strings.Cut(path.Base(name), "-")
	version, err := strconv.ParseInt(digits, 10, 64)
	return version, err == nil
}
