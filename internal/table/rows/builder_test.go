package rows

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"ottla/internal/record"
	"ottla/internal/schema"
	"ottla/internal/schema/formats"
	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
	"ottla/internal/table"
)

// A fakeRegistry numbers its schemas from 1. The last one is that of every subject.
type fakeRegistry struct {
	schemas []schema.Schema
	format  schema.Type // of the last
	err     error
	lookups []string
}

func newRegistry(t testing.TB, sources ...schema.Source) *fakeRegistry {
	r := new(fakeRegistry)
	for _, source := range sources {
		s, err := formats.Parse(source)
		if err != nil {
			t.Fatal(err)
		}
		r.schemas, r.format = append(r.schemas, s), source.Type
	}
	return r
}

func (r *fakeRegistry) Schema(_ context.Context, id schema.ID, subject string) (schema.Schema, error) {
	if r.lookups = append(r.lookups, fmt.Sprint(subject, "/", id)); id.Number < 1 || int(id.Number) > len(r.schemas) {
		return nil, table.ErrNoSchema
	}
	return r.schemas[id.Number-1], r.err
}

func (r *fakeRegistry) Latest(_ context.Context, subject string) (schema.Schema, schema.Type, error) {
	r.lookups = append(r.lookups, subject)
	return r.schemas[len(r.schemas)-1], r.format, r.err
}

func avroRecord(fields string) schema.Source {
	return schema.Source{Type: schema.Avro, Text: `{"type":"record","name":"R","fields":[` + fields + `]}`}
}

func framed(id int32, payload string) []byte { return append(schema.AppendNumber(nil, id), payload...) }

func newBuilder(r table.Schemas, subject string) *Builder {
	columns, lastID := AppendSchema()
	return NewBuilder(NewDecoder(r, "t", subject), columns, lastID)
}

// describeRow prints the columns from a position on, except those that are null.
func describeRow(t *testing.T, b *Builder, r Record, from int) string {
	t.Helper()
	row, evolved, err := b.Row(t.Context(), &r, new(typed.Arena))
	columns, _ := b.Schema()
	if err != nil || !typedtest.Conforms(columns, row) {
		t.Fatalf("%+v is no row of %s: %v", row, columns, err)
	}
	var parts []string
	for i, c := range columns.Fields {
		if i >= from && row.Items[i].Valid {
			parts = append(parts, c.Name+"="+c.Type.Format(row.Items[i]))
		}
	}
	if evolved {
		parts = append(parts, "(evolved)")
	}
	return strings.Join(parts, " ")
}

func TestRecordColumns(t *testing.T) {
	for want, r := range map[string]Record{
		`_kafka_partition=3 _offset=7 _timestamp=1970-01-01T00:00:01.5Z _key=0x _headers=[{key: "�", value: null}] _raw=0x61`: {
			Partition: 3, Offset: 7, Timestamp: 1500, Key: []byte{}, Value: []byte("a"), Headers: []record.RecordHeader{{Key: []byte{0xff}}},
		},
		`_kafka_partition=0 _offset=0 _headers=[]`: {Timestamp: -1},
		`_kafka_partition=0 _offset=1 _headers=[]`: {Offset: 1, Timestamp: 1 << 62},
	} {
		if got := describeRow(t, newBuilder(nil, ""), r, 0); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestValueColumns(t *testing.T) {
	var many []string
	for i := range MaxColumns {
		many = append(many, fmt.Sprintf(`{"name":"f%d","type":"null"}`, i))
	}
	registry := newRegistry(t,
		avroRecord(`{"name":"n","type":"int"},{"name":"_offset","type":"long"}`),
		schema.Source{Type: schema.Protobuf, Text: `syntax = "proto3"; message A { int64 n = 1; } message B { string n = 1; }`},
		schema.Source{Type: schema.Avro, Text: `"string"`},
		avroRecord(strings.Join(many, ",")),
		schema.Source{Type: schema.JSON, Text: `{"properties":{"n":{"type":"integer"}}}`},
	)
	b := newBuilder(registry, "logs")
	for _, step := range []struct {
		value, header []byte
		want          string
	}{
		{framed(1, "\x02\x04"), nil, "n=1 _offset__2=2 (evolved)"},
		{framed(2, "\x00\x08\x03"), nil, "n=3 (evolved)"},
		{[]byte("\x0a\x01a"), framed(2, "\x02\x02"), `n__2="a" (evolved)`},
		{framed(3, "\x02b"), nil, `value="b" (evolved)`},
		{framed(1, "\x02\x04"), nil, "n=1 _offset__2=2"},
		{[]byte(`{"n":4}`), nil, "n=4"},
		{nil, nil, ""},
		{[]byte(`1`), nil, `_raw=0x31 _error="subject \"logs\": the JSON number does not fit the type struct"`},
		{framed(1, ""), nil, `_raw=0x0000000001 _error="schema 1: field n: the int is truncated or out of range"`},
		{framed(4, ""), nil, `_raw=0x0000000004 _error="the table would have more than 2000 columns"`},
		{framed(9, ""), nil, `_raw=0x0000000009 _error="schema 9: no usable schema"`},
		{framed(9, ""), nil, `_raw=0x0000000009 _error="schema 9: no usable schema"`},
	} {
		r := Record{Value: step.value, Headers: []record.RecordHeader{{Key: []byte(schema.ValueHeader), Value: step.header}}}
		if got := describeRow(t, b, r, rawField); got != step.want {
			t.Errorf("%q: got %s, want %s", step.value, got, step.want)
		}
	}
	if key, err := b.decoder.Key(t.Context(), &Record{Key: framed(3, "\x02k")}, new(typed.Arena)); err != nil || string(key.Value.Bytes) != "k" {
		t.Errorf("the key is %+v, %v", key, err)
	}
	if got, want := fmt.Sprint(registry.lookups), "[t-value/1 t-value/2 t-value/3 logs t-value/4 t-value/9 logs/9 t-key/3]"; got != want {
		t.Errorf("the lookups were %s, want %s", got, want)
	}
}

func TestRegistryIsWaitedFor(t *testing.T) {
	for _, test := range []struct {
		value []byte
		cause error
	}{{framed(1, "\x02"), io.EOF}, {[]byte(`{"n":1}`), io.EOF}, {[]byte(`{"n":1}`), table.ErrNoSchema}} {
		registry, r := newRegistry(t, avroRecord(`{"name":"n","type":"int"}`)), Record{Value: test.value}
		registry.err = test.cause
		b := newBuilder(registry, "logs")
		for _, b := range []*Builder{b, newBuilder(nil, "logs")} {
			if _, _, err := b.Row(t.Context(), &r, new(typed.Arena)); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%q: got %v", test.value, err)
			}
		}
		registry.err = nil
		if got := describeRow(t, b, r, rawField); got != "n=1 (evolved)" {
			t.Errorf("%q: got %s", test.value, got)
		}
	}
}

// TestUndeclaredFieldsStayInRaw also covers a recursive message, which becomes JSON.
func TestUndeclaredFieldsStayInRaw(t *testing.T) {
	b := newBuilder(newRegistry(t, schema.Source{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { int64 n = 1; M m = 2; }`}), "")
	var a typed.Arena
	for _, step := range []struct {
		data string
		kept bool
	}{{"\x08\x01\x18\x07", true}, {"\x08\x01", false}, {"\x08\x01\x12\x02\x18\x07", true}, {"\x08\x01\x12\x02\x08\x07", false}} {
		r := Record{Value: framed(1, "\x00"+step.data)}
		row, _, err := b.Row(t.Context(), &r, &a)
		if err != nil {
			t.Fatal(err)
		}
		if kept := string(row.Items[rawField].Bytes) == string(r.Value); kept != step.kept || row.Items[errorField].Valid || row.Items[len(recordFields)].Int != 1 {
			t.Errorf("%q: _raw has the value: %t; the row is %+v", step.data, kept, row)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	b := newBuilder(newRegistry(t), "")
	for id := range int32(1000) {
		describeRow(t, b, Record{Value: framed(id+1, "")}, errorField)
	}
	if n := len(b.decoder.schemas.entries); n > cacheFields/entryFields {
		t.Errorf("%d ids are cached", n)
	}
}

// events returns a registry, and the same event in each format.
func events(t testing.TB) (*fakeRegistry, map[schema.Type]*Record) {
	const event = `{"id":7,"at":"2026-12-24T18:30:05Z","level":"WARN","took":0.25,"price":12.34,"tags":["a","b\n"],"labels":{"k":"v","l":"w"},"user":{"name":"Ada"}}`
	sources := []schema.Source{
		avroRecord(`{"name":"id","type":"long"},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
			{"name":"level","type":{"type":"enum","name":"L","symbols":["INFO","WARN"]}},{"name":"took","type":["null","double"]},
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
			{"name":"tags","type":{"type":"array","items":"string"}},{"name":"labels","type":{"type":"map","values":"string"}},
			{"name":"user","type":{"type":"record","name":"U","fields":[{"name":"name","type":"string"}]}}`),
		{Type: schema.Protobuf, Text: `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
			message E { uint64 id = 1; google.protobuf.Timestamp at = 2; L level = 3; oneof o { double took = 4; }
				confluent.type.Decimal price = 5 [(confluent.field_meta) = {params: {key: "scale", value: "2"}}];
				repeated string tags = 6; map<string, string> labels = 7; U user = 80; }
			message U { string name = 1; } enum L { INFO = 0; WARN = 1; }`},
		{Type: schema.JSON, Text: `{"properties":{"id":{"type":"integer"},"at":{"type":"string","format":"date-time"},"level":{"enum":["INFO","WARN"]},
			"took":{"type":"number"},"price":{"type":"number"},"tags":{"type":"array","items":{"type":"string"}},
			"labels":{"type":"object","additionalProperties":{"type":"string"}},"user":{"properties":{"name":{"type":"string"}}}}}`},
	}
	registry, records := newRegistry(t, sources...), map[schema.Type]*Record{}
	for i, s := range registry.schemas {
		payload, err := s.Encode([]byte(event), "")
		if err != nil {
			t.Fatal(err)
		}
		records[sources[i].Type] = &Record{Value: framed(int32(i+1), string(payload)), Headers: []record.RecordHeader{{Key: []byte("h")}}}
	}
	return registry, records
}

func TestRowsDoNotAllocate(t *testing.T) {
	const want = `id=7 at=2026-12-24T18:30:05Z level="WARN" took=0.25 price=12.34 tags=["a", "b\n"] labels={"k": "v", "l": "w"} user={name: "Ada"} (evolved)`
	registry, records := events(t)
	for format, r := range records {
		// The table has a column already, so the projection is not the identity.
		b, a := NewBuilder(NewDecoder(registry, "t", ""), structOf("old", typed.Int), 1), new(typed.Arena)
		if got := describeRow(t, b, *r, 1+rawField); got != want {
			t.Errorf("%s: got %s, want %s", format, got, want)
		}
		least := 1e9 // under the race detector, a sync.Pool drops items at random
		for range 30 {
			least = min(least, testing.AllocsPerRun(1, func() {
				a.Reset()
				_, _, _ = b.Row(t.Context(), r, a)
			}))
		}
		if least > 0 {
			t.Errorf("%s: %v allocations", format, least)
		}
	}
}

// FuzzRow checks that every value becomes a row of the table's type.
func FuzzRow(f *testing.F) {
	registry, records := events(f)
	for _, r := range records {
		f.Add(r.Value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		describeRow(t, newBuilder(&fakeRegistry{schemas: registry.schemas, format: registry.format}, "logs"), Record{Value: value}, 0)
	})
}

func BenchmarkRow(b *testing.B) {
	registry, records := events(b)
	for format, r := range records {
		b.Run(string(format), func(b *testing.B) {
			builder, a := newBuilder(registry, ""), new(typed.Arena)
			b.SetBytes(int64(len(r.Value)))
			for b.Loop() {
				a.Reset()
				if _, _, err := builder.Row(b.Context(), r, a); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestColumnYieldsNameOfPartitionField(t *testing.T) {
	stored := typed.Type{Kind: typed.Struct, Fields: []typed.Field{{Name: dayField, ID: 1, Type: typed.Type{Kind: typed.Long}}}}
	if got, _ := NewBuilder(nil, stored, 1).Schema(); got.Fields[0].Name != "_ottla_day__2" || got.Fields[0].ID != 1 {
		t.Errorf("the columns are %+v", got.Fields)
	}
}
