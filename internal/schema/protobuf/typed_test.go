package protobuf

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
)

// The library writes these payloads.
func TestTypedWellKnownTypes(t *testing.T) {
	const meta = `[(confluent.field_meta) = {params: [{key: "precision", value: "6"}, {key: "scale", value: "2"}]}]`
	for _, test := range []struct{ file, message, options, value, want string }{
		{"google/protobuf/timestamp", "Timestamp", "", "seconds: -1 nanos: 123456789", "timestamptz> = {x: 1969-12-31T23:59:59.123456Z}"},
		{"google/protobuf/timestamp", "Timestamp", "", "seconds: 9223372036854775807", "field x: the time is out of range"},
		{"google/protobuf/duration", "Duration", "", "seconds: -1 nanos: -5000", "long> = {x: -1000005}"},
		{"google/protobuf/wrappers", "Int32Value", "", "", "int> = {x: 0}"},
		{"google/protobuf/wrappers", "UInt64Value", "", "value: 18446744073709551615", "decimal(20, 0)> = {x: 18446744073709551615}"},
		{"google/protobuf/struct", "Struct", "", `fields {key: "a" value {bool_value: true}}`, `string> = {x: "{\"a\":true}"}`},
		{"google/protobuf/empty", "Empty", "", "", `string> = {x: "{}"}`},
		{"google/protobuf/field_mask", "FieldMask", "", `paths: "a"`, `list<string>> = {x: ["a"]}`},
		{"google/protobuf/any", "Any", "", `type_url: "t" value: "a"`, `{x: {type_url: "t", value: 0x61}}`},
		{"google/type/date", "Date", "", "year: 2024 month: 2 day: 29", "date> = {x: 2024-02-29}"},
		{"google/type/date", "Date", "", "", "date> = {x: null}"},
		{"google/type/date", "Date", "", "year: 2024", "field x: 2024-00-00 is not a full date"},
		{"google/type/timeofday", "TimeOfDay", "", "hours: 1 minutes: 1 seconds: 1 nanos: 1000", "long> = {x: 3661000001}"},
		{"google/type/decimal", "Decimal", "", `value: "2.50"`, `string> = {x: "2.50"}`},
		{"confluent/type/decimal", "Decimal", "", `value: "\xfb" scale: 1`, `string> = {x: "-0.5"}`},
		{"confluent/type/decimal", "Decimal", meta, `value: "\xfb" scale: 1`, "decimal(6, 2)> = {x: -0.50}"},
		{"confluent/type/decimal", "Decimal", meta, `value: "\xfb" scale: 3`, "field x: the number does not fit decimal(6, 2)"},
	} {
		name := strings.Join(append(strings.Split(test.file, "/")[:2], test.message), ".")
		text := mustParse(t, fmt.Sprintf(`syntax = "proto3"; import "%s.proto"; message M { %s x = 1 %s; }`, test.file, name, test.options))
		m := dynamicpb.NewMessage(text.file.Messages().Get(0))
		if err := prototext.Unmarshal([]byte("x {"+test.value+"}"), m); err != nil {
			t.Fatal(err)
		}
		data, err := proto.Marshal(m)
		for _, s := range []*Schema{text, mustParse(t, text.Serialized())} {
			if got := typedtest.Describe(s, "\x00"+string(data)); err != nil || !strings.HasSuffix(got, test.want) {
				t.Errorf("%s {%s}: got %s, %v; want %s", name, test.value, got, err, test.want)
			}
		}
	}
}

func TestTypedShapes(t *testing.T) {
	var wide string
	for i := range 500 {
		wide += fmt.Sprintf("optional int32 f%d = %[1]d;", i+1)
	}
	for _, test := range []struct{ schema, payload, want string }{
		{"message A {} message B { optional uint32 n = 1; }", "\x02\x02\x08\x01\x10\x01", "struct<n: long> = {n: 1}"},
		{"message A {}", "\x02\x02", "name no message of the schema"},
		{"message M { optional M m = 1; optional int32 n = 2; }", "\x00\x0a\x02\x10\x01\x0a\x02\x0a\x00", `{m: "{\"m\":{},\"n\":1}", n: null}`},
		{"message M { optional group G = 1 { optional int32 n = 2; } }", "\x00\x0b\x10\x01\x0c", "{g: {n: 1}}"},
		{"message M { extensions 100; } extend M { optional bool e = 100; }", "\x00\xa0\x06\x01", "{e: true}"},
		{"enum E { A = 0; } message M { repeated E e = 1; }", "\x00\x08\x00\x0a\x02\x07\x00", `{e: ["A", "7", "A"]}`},
		{"message M { map<string, N> m = 1; } message N { optional int32 n = 1; }", "\x00\x0a\x00", `{m: {"": {n: null}}}`},
		{"package google.protobuf; message Timestamp { optional string s = 1; }", "\x00", "{s: null}"},
		{"message M { optional string s = 1; }", "\x00\x08\x01", "field s: its type is string, but the value has the wire type VARINT"},
		{"message M { optional string s = 1; }", "\x00\x0a\x01\xff", "field s: the string is not valid UTF-8"},

		// Small payloads that stand for much.
		{"message M { repeated W w = 1; } message W {" + wide + "}", "\x00" + strings.Repeat("\x0a\x00", 1e4), "more than 16 MiB"},
		{"message M { map<int32, W> w = 1; } message W {" + wide + "}", "\x00" + strings.Repeat("\x0a\x00", 1e4), "more than 16 MiB"},
		{"message M { optional M m = 1; }", "\x00" + strings.Repeat("\x0a\x02\x10\x01", 1e5), "more than 16 MiB"},
	} {
		if got := typedtest.Describe(mustParse(t, `syntax = "proto2";`+test.schema), test.payload); !strings.HasSuffix(got, test.want) {
			t.Errorf("%.100s: got %.200s, want %s", test.schema, got, test.want)
		}
	}
}

// sameMessage reports whether a typed value is the one that the library has decoded.
func sameMessage(t typed.Type, v typed.Value, m protoreflect.Message) bool {
	if t.Kind == typed.String { // recursive or empty
		return json.Valid(v.Bytes)
	}
	same := len(v.Items) == m.Descriptor().Fields().Len()
	for f := range each(m.Descriptor().Fields()) {
		i := t.Index(string(f.Name()))
		switch t, v := t.Fields[i].Type, v.Items[i]; {
		case f.IsMap():
			same = same && v.Valid && len(v.Items) == 2*m.Get(f).Map().Len()
			for entry := range slices.Chunk(v.Items, 2) {
				want := m.Get(f).Map().Get(protoreflect.ValueOf(int32(entry[0].Int)).MapKey())
				same = same && sameValue(t.Fields[1].Type, entry[1], want)
			}
		case f.IsList():
			same = same && v.Valid && slices.EqualFunc(v.Items, slices.Collect(each(m.Get(f).List())),
				func(v typed.Value, want protoreflect.Value) bool { return sameValue(t.Fields[0].Type, v, want) })
		case f.HasPresence() && !m.Has(f):
			same = same && !v.Valid
		default:
			same = same && sameValue(t, v, m.Get(f))
		}
	}
	return same
}

func sameValue(t typed.Type, v typed.Value, want protoreflect.Value) bool {
	switch w := want.Interface().(type) {
	case protoreflect.Message:
		return v.Valid && sameMessage(t, v, w)
	case protoreflect.EnumNumber:
		return strings.TrimPrefix(string(v.Bytes), "E") == fmt.Sprint(w)
	case string, []byte:
		return v.Valid && string(v.Bytes) == fmt.Sprintf("%s", w)
	case float32:
		return t.Format(v) == fmt.Sprint(float64(w))
	}
	return t.Format(v) == want.String()
}

// A payload is two messages in a row, which a reader merges. Later rounds change one of its bytes.
func TestTypedAgreesWithLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustParse(t, randomText(randomSyntax.Draw(t, "syntax"), randomSchema.Draw(t, "schema")))
		valid := slices.Concat([]byte{0}, randomData(t, s), randomData(t, s))
		for round := range min(len(valid), 6) {
			payload := slices.Clone(valid)
			if round > 0 {
				payload[rapid.IntRange(1, len(valid)-1).Draw(t, "position")] = rapid.Byte().Draw(t, "byte")
			}
			typ, got, err := typedtest.Decode(s, payload)
			if round > 0 && (err != nil || s.Validate(payload) != nil) {
				continue
			}
			want := dynamicpb.NewMessage(s.file.Messages().Get(0))
			if refused := proto.Unmarshal(payload[1:], want); err != nil || refused != nil || !sameMessage(typ, got, want) {
				t.Fatalf("%q: got %s, %v; want %v, %v", payload, typ.Format(got), err, want, refused)
			}
		}
	})
}
