package rows

import (
	"fmt"
	"testing"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
)

const connectRow = `{"schema":{"type":"struct","fields":[{"type":"int32","field":"n"}]},"payload":%s}`

func TestValues(t *testing.T) {
	hex := func(value string) string { return fmt.Sprintf("_raw=0x%x", value) }
	withSchema, long := fmt.Sprintf(connectRow, `{"n":1}`), "\x00\x00\x00\x00\x01\x00\x00\x00"
	for _, test := range []struct {
		values      Values
		value, want string // an empty want is the value's bytes
	}{
		{Registered, withSchema, ""}, // as in a table without a level
		{Connect, withSchema, "n=1 (evolved)"},
		{JSON, withSchema, "n=1 (evolved)"},
		{None, withSchema, ""},
		{None, long, ""},
		{Connect, fmt.Sprintf(connectRow, `{"n":"x","m":1}`), `_extra="{\"n\":\"x\",\"m\":1}" (evolved)`},
		{Connect, `{"schema":{"type":"array","items":{"type":"int8"}},"payload":[1,"x"]}`, `value=[1, null] _extra="[1,\"x\"]" (evolved)`},
		{Connect, `{"n":1}`, ""},
		{Connect, `{"schema":{"type":"object"},"payload":{"n":1}}`, ""},
		{Connect, `{"schema":{"type":"string"},"payload":"a","n":1}`, ""},
		{Connect, `{"schema":{`, ""},
		{JSON, `{"schema":null,"payload":{"n":1}}`, "n=1 (evolved)"},
		{JSON, `{"n":1,"_offset":2,"_EXTRA":3}`, `n=1 _offset__2=2 _extra="{\"_EXTRA\":3}" (evolved)`},
		{JSON, `[1]`, hex("[1]") + ` _error="the text is not a JSON object"`},
	} {
		b := newBuilder(newRegistry(t, avroRecord(`{"name":"n","type":"int"}`)), "")
		if b.decoder.Values = test.values; test.want == "" {
			test.want = hex(test.value)
		}
		if got := describeRow(t, b, Record{Value: []byte(test.value)}, rawField); got != test.want {
			t.Errorf("%d, %s: got %s, want %s", test.values, test.value, got, test.want)
		}
	}
}

// Each record gets a new decoder, as after a restart, which knows only the table's schema.
func TestInferenceContinuesWithTheTable(t *testing.T) {
	columns, lastID := AppendSchema()
	for _, step := range [][2]string{
		{`{"n":0.5,"log.level":"a","ID":"x","id":1,"o":{"a__2":1}}`, `n=0.5 log__level="a" ID="x" id__2=1 o={a__2__2: 1} (evolved)`},
		{`{"n":1,"log.level":"b","id":2,"ID":"y","o":{"a__2":2}}`, `n=1 log__level="b" ID="y" id__2=2 o={a__2__2: 2}`},
		{`{"n":"x","id":"3","new":true}`, `_extra="{\"n\":\"x\",\"id\":\"3\"}" new=true (evolved)`},
	} {
		d := NewDecoder(nil, "t", "")
		d.Values, d.Table = JSON, columns
		b := NewBuilder(d, columns, lastID)
		if got := describeRow(t, b, Record{Value: []byte(step[0])}, rawField); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
		columns, lastID = b.Schema()
	}
}

func TestSubjectLosesNoValue(t *testing.T) {
	for _, source := range []schema.Source{
		{Type: schema.JSON, Text: `{"properties":{"page":{"type":"string"},"n":{"type":"integer"}}}`},
		{Type: schema.Protobuf, Text: `syntax = "proto3"; message A { string page = 1; int64 n = 2; }`},
		avroRecord(`{"name":"page","type":"string"},{"name":"n","type":"long"}`),
	} {
		b := newBuilder(newRegistry(t, source), "clicks")
		for _, step := range [][2]string{
			{`{"page":"/","n":1}`, `page="/" n=1 (evolved)`},
			{`{"page":"/","n":2,"campaign":"spring"}`, `page="/" n=2 _extra="{\"campaign\":\"spring\"}" (evolved)`},
			{`{"page":"/","n":true}`, `page="/" _extra="{\"n\":true}"`},
		} {
			if got := describeRow(t, b, Record{Value: []byte(step[0])}, rawField); got != step[1] {
				t.Errorf("%s, %s: got %s, want %s", source.Type, step[0], got, step[1])
			}
		}
	}
}

func TestJSONRowsDoNotAllocate(t *testing.T) {
	for _, value := range []string{`{"n":1,"f":0.1234567890123456,"s":"a","l":[{"b":true}]}`, fmt.Sprintf(connectRow, `{"n":1}`)} {
		b, a, r := newBuilder(nil, ""), new(typed.Arena), &Record{Value: []byte(value)}
		b.decoder.Values = JSON
		if n := testing.AllocsPerRun(10, func() {
			a.Reset()
			_, _, _ = b.Row(t.Context(), r, a)
		}); n > 0 {
			t.Errorf("%s: %v allocations", value, n)
		}
	}
}

func FuzzJSON(f *testing.F) {
	f.Add(`{"a":[{"b":1}],"c.d":0.5}`, `{"a":[{"b":"x"},2],"c__d":{}}`)
	f.Add(fmt.Sprintf(connectRow, `{"n":1}`), `{"n":1.5}`)
	f.Fuzz(func(t *testing.T, first, second string) {
		b := newBuilder(nil, "")
		b.decoder.Values, b.decoder.Untyped = JSON, true
		describeRow(t, b, Record{Value: []byte(first)}, 0)
		describeRow(t, b, Record{Value: []byte(second)}, 0)
	})
}
