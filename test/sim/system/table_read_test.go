//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table/catalog"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
	"ottla/internal/table/rows"
	tablestate "ottla/internal/table/state"
)

// A tableReading is one version of a table, as its files in the object store have it.
type tableReading struct {
	*protocol.Table
	at      time.Time
	offsets tableOffsets
	commits []tableCommit // that have not expired, oldest first
	rows    []sighting    // those of a last-value table have no offset
}

type tableCommit struct {
	at      time.Time
	offsets tableOffsets
}

// tableOffsets say where a table continues in each partition.
type tableOffsets []int64

func (o tableOffsets) of(p *partition) int64 {
	if int(p.index) >= len(o) {
		return 0
	}
	return o[p.index]
}

// feeds reports whether a partition belongs to the topic of a table.
func (p *partition) feeds(t *protocol.Table) bool { return uuid.UUID(p.topicID).String() == t.TopicID }

// An unchangedStore drops writes, so that the test completes no commit for the writer.
type unchangedStore struct{ objstore.Store }

func (unchangedStore) Put(context.Context, string, io.ReaderAt, int64) error { return nil }

type fixedPointer string

func (p fixedPointer) Load(context.Context) (string, error)     { return string(p), nil }
func (fixedPointer) Swap(context.Context, string, string) error { return errors.ErrUnsupported }

// readTable reads the version that a table's pointer names. No fault affects it.
func (r *run) readTable(t *protocol.Table) (*tableReading, error) {
	reading := &tableReading{Table: t, at: time.Now()}
	if t.Pointer == "" {
		return reading, nil
	}
	dir, m, err := r.loadTable(t)
	if err != nil {
		return nil, err
	}
	reading.offsets = tablestate.Offsets(m.Progress().Current)
	for s := range m.Ancestors(m.CurrentSnapshotID) {
		if offsets := tablestate.Offsets(s.Progress()); offsets != nil {
			reading.commits = append(reading.commits, tableCommit{time.UnixMilli(s.TimestampMs + 1), offsets})
		}
	}
	slices.Reverse(reading.commits)
	reading.rows, err = r.readRows(t, dir, m)
	return reading, err
}

// readTableOffsets is readTable for the offsets alone.
func (r *run) readTableOffsets(t *protocol.Table) (tableOffsets, error) {
	if t.Pointer == "" {
		return nil, nil
	}
	_, m, err := r.loadTable(t)
	if err != nil {
		return nil, err
	}
	return tablestate.Offsets(m.Progress().Current), nil
}

func (r *run) loadTable(t *protocol.Table) (datafile.Dir, *format.Metadata, error) {
	root, err := url.Parse(t.Placement.Store)
	must(err)
	_, prefix, _ := strings.Cut(t.Placement.Location, root.Host+root.Path+"/")
	dir := datafile.Dir{Location: t.Placement.Location, Store: unchangedStore{r.store.get()}, Prefix: prefix}
	m, err := catalog.Builtin{Dir: dir, Pointer: fixedPointer(t.Pointer)}.Load(r.ctx)
	return dir, m, err
}

func (r *run) readRows(t *protocol.Table, dir datafile.Dir, m *format.Metadata) (all []sighting, _ error) {
	schema, err := m.Schema()
	if err != nil {
		return nil, err
	}
	add := func(row typed.Value) error {
		s, err := r.identifyRow(t, func(name string) typed.Value { return row.Items[schema.Index(name)] })
		if err != nil {
			r.fail("table-altered", "table %s: %v", t.Spec.Name, err)
		}
		all = append(all, s)
		return err
	}
	for file, err := range format.Files(r.ctx, dir, m) {
		if err == nil {
			err = datafile.Scan(r.ctx, dir, file, schema, add)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// identifyRow returns the entry of a row, or an error if no producer has sent such a record.
func (r *run) identifyRow(t *protocol.Table, column func(name string) typed.Value) (sighting, error) {
	key, value, isAppend := column(rows.KeyColumn), column(rows.RawColumn), t.Spec.Mode == protocol.TableAppend
	id := value.Bytes
	if isAppend && len(column(rows.HeadersColumn).Items) > 0 {
		id = column(rows.HeadersColumn).Items[0].Items[1].Bytes
	}
	n, err := strconv.Atoi(string(id))
	e := r.history.entry(n)
	if err != nil || e == nil || !e.partition.feeds(t) || e.key != string(key.Bytes) || e.tombstone == value.Valid || string(e.record().Value) != string(value.Bytes) {
		return sighting{}, fmt.Errorf("no producer sent the row with key %q and value %.200q", key.Bytes, value.Bytes)
	}
	if !isAppend {
		return sighting{entry: e, at: -1}, nil
	}
	index, micros := column(rows.PartitionColumn).Int, column(rows.TimestampColumn).Int
	if index != int64(e.partition.index) || micros%1000 != 0 || !e.mayHaveTimestamp(micros/1000) {
		return sighting{}, fmt.Errorf("the row of record %d has partition %d and timestamp %d", e.id, index, micros)
	}
	return sighting{entry: e, at: column(rows.OffsetColumn).Int}, nil
}
