package format

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
	"uuid"

	"github.com/apache/iceberg-go"

	"ottla/internal/schema/typed"
)

const (
	// ownSpecID is the partition spec that the table was created with. ottla keeps writing with
	// it if another engine changes the default spec.
	ownSpecID = 0
	// dayFieldName must not be the name of a column, so package rows reserves it.
	dayFieldName = "_ottla_day"
	dayFieldID   = 1000
)

// A Definition describes a table to create.
type Definition struct {
	// Schema is a struct. Its ids are ignored: take them from [Metadata.Schema] of the new table.
	Schema typed.Type
	// DayColumn names the top-level timestamp whose day partitions the table. If it is empty, the
	// table is unpartitioned.
	DayColumn string
	// Location is the table's URL. If it is empty, the catalog chooses one.
	Location   string
	Properties map[string]string
}

// New returns the first version of a table, without snapshots.
func New(d Definition, now time.Time) (*Metadata, error) {
	var lastID int
	t := withFreshIDs(d.Schema, &lastID)
	schema, err := newSchema(t, nil)
	if err != nil {
		return nil, err
	}
	spec, err := newSpec(t, d.DayColumn)
	if err != nil {
		return nil, err
	}
	properties := map[string]string{
		createdKey:                                   decimal(now.UnixMilli()),
		"write.parquet.compression-codec":            "zstd",
		"write.metadata.delete-after-commit.enabled": "true",
	}
	maps.Copy(properties, d.Properties)
	return &Metadata{
		FormatVersion:     formatVersion,
		UUID:              uuid.New().String(),
		Location:          strings.TrimSuffix(d.Location, "/"),
		LastUpdatedMs:     now.UnixMilli(),
		LastColumnID:      lastID,
		Schemas:           []*iceberg.Schema{schema},
		Specs:             []iceberg.PartitionSpec{spec},
		LastPartitionID:   spec.LastAssignedFieldID(),
		SortOrders:        json.RawMessage(`[{"order-id":0,"fields":[]}]`),
		Properties:        properties,
		CurrentSnapshotID: noSnapshot,
		Refs:              map[string]Ref{},
		Snapshots:         []*Snapshot{},
		SnapshotLog:       []SnapshotLogEntry{},
		MetadataLog:       []MetadataLogEntry{},
	}, nil
}

func newSpec(t typed.Type, dayColumn string) (iceberg.PartitionSpec, error) {
	if dayColumn == "" {
		return iceberg.NewPartitionSpecID(ownSpecID), nil
	}
	i := t.Index(dayColumn)
	if i < 0 || t.Fields[i].Type.Kind != typed.Timestamp && t.Fields[i].Type.Kind != typed.TimestampTZ {
		return iceberg.PartitionSpec{}, fmt.Errorf("the schema has no timestamp %q to partition by", dayColumn)
	}
	return iceberg.NewPartitionSpecID(ownSpecID, iceberg.PartitionField{
		SourceIDs: []int{t.Fields[i].ID}, FieldID: dayFieldID, Name: dayFieldName, Transform: iceberg.DayTransform{},
	}), nil
}

// DayColumn returns the current name of the column whose day partitions ottla's files, or "" if
// they are unpartitioned. For any other partitioning the error wraps [ErrUnsupported].
func (m *Metadata) DayColumn() (string, error) {
	_, column, err := m.ownSpec()
	return column, err
}

func (m *Metadata) ownSpec() (spec iceberg.PartitionSpec, dayColumn string, err error) {
	if spec, err = m.spec(ownSpecID); err != nil || spec.NumFields() == 0 {
		return spec, "", err
	}
	f := spec.Field(0)
	if _, byDay := f.Transform.(iceberg.DayTransform); byDay && spec.NumFields() == 1 && len(f.SourceIDs) == 1 {
		if column, ok := m.currentSchema().FindColumnName(f.SourceIDs[0]); ok {
			return spec, column, nil
		}
	}
	return spec, "", fmt.Errorf("%w: the table's first partition spec is not by the day of one column", ErrUnsupported)
}

func (m *Metadata) spec(id int) (iceberg.PartitionSpec, error) {
	for _, spec := range m.Specs {
		if spec.ID() == id {
			return spec, nil
		}
	}
	return iceberg.PartitionSpec{}, fmt.Errorf("%w: the table's partition spec %d is missing", ErrUnsupported, id)
}
