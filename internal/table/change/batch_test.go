package change

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/schema"
	"ottla/internal/schema/avro"
	"ottla/internal/schema/protobuf"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/datafile"
	"ottla/internal/table/rows"
)

// A harness does what the writer of a table does.
type harness struct {
	t       *testing.T
	format  Format
	dir     datafile.Dir
	files   []datafile.File
	table   Table
	batch   *Batch
	offset  int64
	sentMs  int64
	options Options
	records []rows.Record // the topic
}

func newHarness(t *testing.T, format Format) *harness {
	return newHarnessWith(t, format, Options{Partitions: 3})
}

func newHarnessWith(t *testing.T, format Format, o Options) *harness {
	h := &harness{t: t, format: format, options: o, dir: datafile.Dir{Location: "s3://b/t", Store: objstore.NewDirectory(vfs.NewMem(), "/store")}}
	h.table.Schema, h.table.LastID = NewSchema()
	h.begin()
	return h
}

// produce adds a record to the topic. An empty key or value is null.
func (h *harness) produce(partition int, key, value string) rows.Record {
	h.offset++
	r := rows.Record{Partition: int32(partition), Offset: h.offset, Timestamp: h.sentMs, Key: append([]byte(nil), key...), Value: append([]byte(nil), value...)}
	h.records = append(h.records, r)
	return r
}

func (h *harness) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *harness) begin() {
	var err error
	h.batch, err = NewBatch(h.format, h.table, h.options)
	h.check(err)
}

// try adds a record, and then overwrites it.
func (h *harness) try(partition int, key, value string) error {
	r := h.produce(partition, key, value)
	r.Key, r.Value = slices.Clone(r.Key), slices.Clone(r.Value)
	defer clear(r.Key)
	defer clear(r.Value)
	return h.feed((*Batch).Add, &r)
}

// feed commits first if the record needs that.
func (h *harness) feed(add func(*Batch, context.Context, *rows.Record) error, r *rows.Record) error {
	err := add(h.batch, h.t.Context(), r)
	if errors.Is(err, ErrCommitFirst) {
		h.commit()
		err = add(h.batch, h.t.Context(), r)
	}
	return err
}

func (h *harness) add(key, value string) {
	h.t.Helper()
	h.check(h.try(0, key, value))
}

func (h *harness) refuses(key, value, cause string) {
	h.t.Helper()
	if err := h.try(0, key, value); !errors.Is(err, ErrCannotApply) || !strings.Contains(err.Error(), cause) {
		h.t.Errorf("%s: got %v, want %q", value, err, cause)
	}
}

func (h *harness) apply() (Result, error) {
	return h.batch.Apply(h.t.Context(), h.dir, h.files, datafile.Options{})
}

// differs expects the commit to fail.
func (h *harness) differs(cause string) {
	h.t.Helper()
	if _, err := h.apply(); !errors.Is(err, ErrDiffers) || !strings.Contains(err.Error(), cause) {
		h.t.Fatalf("got %v, want %q", err, cause)
	}
}

func (h *harness) commit() {
	h.t.Helper()
	result, err := h.apply()
	h.check(err)
	h.adopt(result)
}

func (h *harness) adopt(result Result) {
	h.t.Helper()
	for _, f := range result.Removed {
		h.files = slices.DeleteFunc(h.files, func(g datafile.File) bool { return g.Location == f.Location })
	}
	h.files, h.table = append(h.files, result.Added...), Table{Schema: result.Table.Schema, LastID: result.Table.LastID}
	state, err := json.Marshal(result.Table.State)
	h.check(errors.Join(err, json.Unmarshal(state, &h.table.State)))
	h.begin()
}

// expect commits, and compares the rows without recordFields and positionField.
func (h *harness) expect(want ...string) {
	h.t.Helper()
	h.commit()
	var got []string
	columns := structOf(slices.DeleteFunc(slices.Clone(h.table.Schema.Fields[len(recordFields):]), isPosition)...)
	for _, f := range h.files {
		h.check(datafile.Scan(h.t.Context(), h.dir, f, columns, func(row typed.Value) error {
			got = append(got, columns.Format(row))
			return nil
		}))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		h.t.Fatalf("the table has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A registry has schemas of Avro or Protobuf, with ids from 1.
type registry struct {
	table.Schemas
	texts []string
}

func (r registry) Schema(_ context.Context, id schema.ID, _ string) (schema.Schema, error) {
	if int(id.Number) > len(r.texts) {
		return nil, errors.New("the registry is loading")
	}
	source := schema.Source{Text: r.texts[id.Number-1]}
	if strings.HasPrefix(source.Text, "syntax") {
		return protobuf.Parse(source)
	}
	return avro.Parse(source)
}

func decoder(texts ...string) *rows.Decoder {
	return rows.NewDecoder(registry{texts: texts}, "topic", "")
}

func framed(id byte, payload string) string { return string([]byte{0, 0, 0, 0, id}) + payload }

func TestLastValue(t *testing.T) {
	h := newHarness(t, LastValue(decoder(`{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`, `"string"`)))
	h.expect()
	h.add("a", "x")
	h.add("b", "x")
	h.add("a", "y")
	h.expect("{_key: 0x61, _raw: 0x79}", "{_key: 0x62, _raw: 0x78}")
	h.add("b", "")
	h.add("a", framed(1, "\x0e"))
	h.add("c", framed(2, "\x02z"))
	h.refuses("", "x", "offset 7 of partition 0: the record has no key")
	h.refuses("a", framed(1, "\xff"), "schema 1")
	if err := h.try(0, "a", framed(3, "")); !errors.Is(err, rows.ErrUnavailable) || errors.Is(err, ErrCannotApply) {
		t.Errorf("without the registry: %v", err)
	}
	h.expect("{_key: 0x61, _raw: null, n: 7, value: null}", `{_key: 0x63, _raw: null, n: null, value: "z"}`)
}

func TestNoRecordLosesItsBytes(t *testing.T) {
	const message, day = `syntax = "proto3"; message M { int32 n = 1; }`, `{"type":"int","logicalType":"date"}`
	declared, undeclared := framed(1, "\x00\x08\x07"), framed(1, "\x00\x08\x07\x10\x01")
	h := newHarness(t, LastValue(decoder(message, day)))
	h.add("a", undeclared)
	h.add("b", declared)
	h.add("c", framed(2, "\x80\x80\x80\x08"))
	h.expect("{_key: 0x61, _raw: 0x00000000010008071001, n: 7, value: null}", "{_key: 0x62, _raw: null, n: 7, value: null}",
		"{_key: 0x63, _raw: 0x000000000280808008, n: null, value: 9999-12-31}")

	h = newHarness(t, Debezium(decoder(message)))
	h.refuses(idKey(1), undeclared, "does not declare")
	h.refuses(undeclared, declared, "does not declare")
	h.add(idKey(1), declared)
	h.expect("{n: 7, id: 1}")
}

func TestDamagedTable(t *testing.T) {
	h := newHarness(t, LastValue(decoder()))
	h.add("a", "x")
	h.commit()
	h.check(h.dir.Put(t.Context(), h.files[0].Location, make([]byte, h.files[0].Bytes)))
	h.add("a", "y")
	if _, err := h.apply(); !errors.Is(err, ErrCannotApply) {
		t.Errorf("a corrupt file: %v", err)
	}
	h.table.Schema, _ = NewSchema()
	if _, err := NewBatch(h.format, h.table, h.options); !errors.Is(err, ErrCannotApply) {
		t.Errorf("a dropped key column: %v", err)
	}
}

// FuzzAdd checks that every record which Add accepts can be written and read.
func FuzzAdd(f *testing.F) {
	for _, c := range connectCases {
		f.Add(idKey(1), envelope("c", idField+`,{"field":"v",`+c.schema+`}`, `{"id":1,"v":`+c.json+`}`))
	}
	for _, c := range mysqlCases {
		f.Add("", flat("UPDATE", 1, c.declaration, `[{"id":"1","v":"`+c.text+`"}]`, `[{"id":"2"}]`))
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		for _, format := range []Format{Debezium(decoder()), Canal("")} {
			h := newHarness(t, format)
			h.options.Inexact = true
			h.begin()
			_ = h.try(0, key, value)
			h.commit()
			_ = h.try(0, key, value)
			h.commit()
		}
	})
}
