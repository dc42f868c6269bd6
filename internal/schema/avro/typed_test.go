package avro

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	twmb "github.com/twmb/avro"
	"pgregory.net/rapid"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
)

// The library writes these payloads.
func TestTypedLogicalTypes(t *testing.T) {
	logical := func(base, name string) string { return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, base, name) }
	at := time.Date(1969, 7, 20, 20, 17, 40, 123456789, time.UTC)
	for _, test := range []struct {
		schema string
		value  any
		want   string
	}{
		{logical("int", "date"), at, "date = 1969-07-20"},
		{logical("int", "time-millis"), time.Second, "long = 1000000"},
		{logical("long", "time-micros"), time.Second, "long = 1000000"},
		{logical("long", "timestamp-millis"), at, "timestamptz = 1969-07-20T20:17:40.123Z"},
		{logical("long", "timestamp-micros"), at, "timestamptz = 1969-07-20T20:17:40.123456Z"},
		{logical("long", "timestamp-nanos"), at, fmt.Sprint("long = ", at.UnixNano())},
		{logical("long", "local-timestamp-millis"), at, "timestamp = 1969-07-20T20:17:40.123"},
		{logical("long", "local-timestamp-micros"), at, "timestamp = 1969-07-20T20:17:40.123456"},
		{logical("string", "date"), "soon", `string = "soon"`},
		{price, big.NewRat(-5, 100), "decimal(10, 2) = -0.05"},
		{`{"type":"fixed","name":"P","size":30,"logicalType":"decimal","precision":9,"scale":2}`, big.NewRat(-1, 2), "decimal(9, 2) = -0.50"},
		{with(logical("bytes", "decimal"), `"precision":39,"scale":1`), big.NewRat(1, 2), `string = "0.5"`},
		{bigDecimal, big.NewRat(-1, 8), `string = "-0.125"`},
		{fixedUUID, []byte("0123456789abcdef"), `string = "30313233-3435-3637-3839-616263646566"`},
		{duration, []byte("\x01\x00\x00\x00\x02\x00\x00\x00\xff\xff\xff\xff"), "struct<months: long, days: long, milliseconds: long> = {months: 1, days: 2, milliseconds: 4294967295}"},
		{`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`, 1, "timestamp = 1970-01-01T00:00:00.000001"},
		{`["null",` + with(logical("bytes", "decimal"), `"precision":64,"scale":0,"connect.name":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"0"}`) + `]`,
			new(big.Rat).SetUint64(1<<64 - 1), "decimal(38, 0) = 18446744073709551615"},
		{record("io.debezium.data.VariableScaleDecimal", `scale:"int"`, `value:"bytes"`), map[string]any{"scale": 3, "value": []byte{12}}, `string = "0.012"`},
	} {
		payload, err := twmb.MustParse(test.schema).Encode(test.value)
		if got := typedtest.Describe(mustParse(t, test.schema), string(payload)); err != nil || got != test.want {
			t.Errorf("%s: got %s, %v; want %s", test.schema, got, err, test.want)
		}
	}
}

func TestTypedShapes(t *testing.T) {
	count := func(n int64) string { return string(binary.AppendVarint(nil, n)) }
	list := record("L", `n:"int"`, `next:["null","L"]`)
	for _, test := range []struct{ schema, payload, want string }{
		{`"bytes"`, "ab", "binary = 0x6162"},
		{`["int","null","string"]`, "\x04\x02a", `struct<int: int, string: string> = {int: null, string: "a"}`},
		{`["int","null","string"]`, "\x02", " = null"},
		{`["int"]`, "\x00\x02", "int = 1"},
		{"[" + record("a.E") + "," + record("b.E") + "," + record("b.F") + "]", "\x02", `{a.E: null, b.E: "{}", F: null}`},
		{list, "\x02\x02\x04\x00", `struct<n: int, next: string> = {n: 1, next: "{\"n\":2,\"next\":null}"}`},
		{mapOf(`"int"`), "\x01\x06\x02k\x02\x02\x02k\x04\x00", `map<string, int> = {"k": 2}`},
		{record("R", "a:"+array(`"string"`)), "\x04\x00\x02\xff\x00", "field a[1]: the string is not valid UTF-8"},
		{`"int"`, "\x02\x02", "the value ends after 1 of 2 bytes"},

		// Small payloads that stand for much.
		{array(`"null"`), count(1e9) + "\x00", "more than 16 MiB"},
		{array(`"int"`), count(1e5) + "\x00", "the count of items is truncated or out of range"},
		{array(array(`"null"`)), count(100) + strings.Repeat(count(1e5)+"\x00", 100) + "\x00", "more than 16 MiB"},
		{array(doubling(9, `"null"`, "")), count(1e5) + "\x00", "more than 16 MiB"},
		{doubling(60, `"int"`, ""), "\x00", "the int is truncated or out of range"},
		{list, strings.Repeat("\x02", 1e4), "nested more than 1000 deep"},
	} {
		if got := typedtest.Describe(mustParse(t, test.schema), test.payload); !strings.HasSuffix(got, test.want) {
			t.Errorf("%s: got %s, want %s", clip(test.schema), got, test.want)
		}
	}
}

// sameAsLibrary reports whether a typed value is the one that the library has decoded.
func sameAsLibrary(n *node, t typed.Type, v typed.Value, want any) bool {
	if want == nil || !v.Valid {
		return want == nil && !v.Valid
	}
	if n.kind == kindUnion {
		branches := slices.DeleteFunc(slices.Clone(n.branches), func(b *node) bool { return b.kind == kindNull })
		if len(branches) == 1 {
			return sameAsLibrary(branches[0], t, v, want)
		}
		i := slices.IndexFunc(v.Items, func(v typed.Value) bool { return v.Valid })
		return sameAsLibrary(branches[i], t.Fields[i].Type, v.Items[i], want)
	}
	members, _ := want.(map[string]any)
	same := true
	switch {
	case n.kind == kindRecord && t.Kind == typed.String: // recursive or empty
		var printed map[string]any
		return json.Unmarshal(v.Bytes, &printed) == nil && len(printed) == len(members)
	case n.kind == kindRecord:
		for i, f := range t.Fields {
			same = same && sameAsLibrary(n.fields[i].typ, f.Type, v.Items[i], members[f.Name])
		}
		return same && len(members) == len(v.Items)
	case n.kind == kindMap:
		for entry := range slices.Chunk(v.Items, 2) {
			same = same && sameAsLibrary(n.items, t.Fields[1].Type, entry[1], members[string(entry[0].Bytes)])
		}
		return same && 2*len(members) == len(v.Items)
	case n.kind == kindArray:
		return slices.EqualFunc(v.Items, want.([]any), func(v typed.Value, w any) bool { return sameAsLibrary(n.items, t.Fields[0].Type, v, w) })
	case t.Kind == typed.String || t.Kind == typed.Binary:
		return string(v.Bytes) == fmt.Sprintf("%s", want)
	case t.Kind == typed.Float:
		want = float64(want.(float32))
	}
	return t.Format(v) == fmt.Sprint(want)
}

// The first payload of each round is valid. The others have a byte changed, added or removed.
func TestTypedAgreesWithLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := &generator{T: t}
		text, _ := g.schemas()
		s, library := mustParse(t, text), twmb.MustParse(text)
		valid := g.payload(s)
		for round, payload := 0, valid; round < 6; round++ {
			typ, got, err := typedtest.Decode(s, payload)
			var want any
			_, refused := library.Decode(payload, &want)
			if refused == nil && (err != nil && s.Validate(payload) == nil || err == nil && !sameAsLibrary(s.(*parsed).root, typ, got, want)) {
				t.Fatalf("%x of %s: got %s, %v; want %v", payload, text, typ.Format(got), err, want)
			}
			if refused != nil && (round == 0 || err == nil && s.Validate(payload) != nil) {
				t.Fatalf("%x of %s: got %s, but the library says %v", payload, text, typ.Format(got), refused)
			}
			at := g.intn(len(valid) + 1)
			payload = slices.Concat(valid[:at], rapid.SliceOfN(rapid.Byte(), 0, 1).Draw(t, "byte"), valid[min(at+g.intn(2), len(valid)):])
		}
	})
}
