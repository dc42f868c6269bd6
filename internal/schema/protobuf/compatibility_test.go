package protobuf

import (
	"strings"
	"testing"

	"ottla/internal/schema"
)

func kinds(reasons []schema.Incompatibility) string {
	var all []string
	for _, r := range reasons {
		all = append(all, r.Kind)
	}
	return strings.Join(all, " ")
}

func TestReads(t *testing.T) {
	proto3 := func(body string) string {
		return `syntax = "proto3"; message M { ` + body + ` } message N { M m = 1; } enum E { Z = 0; }`
	}
	proto2 := func(body string) string { return "message M { " + body + " }" }
	for _, c := range []struct{ name, writer, reader, want string }{
		{"field added, removed and renamed", proto3("int32 a = 1; N b = 2; optional bool d = 4;"), proto3("int32 x = 1; M c = 3;"), ""},
		{"within a group of types", proto3("int32 a = 1; sint32 b = 2; string c = 3; uint32 d = 4; int32 e = 5; bool f = 6;"),
			proto3("E a = 1; sint64 b = 2; bytes c = 3; int64 d = 4; int64 e = 5; uint64 f = 6;"), ""},
		{"messages added and moved", "message A {} message B {} enum E { Z = 0; }", "message C {} message B {} message A {}", ""},
		{"map removed", proto3("map<string, N> a = 1;"), proto3(""), ""},
		{"map renamed", proto3("map<string, N> a = 1;"), proto3("map<string, N> b = 1;"), ""},
		{"recursive", proto3("M a = 1; N b = 2;"), proto3("M a = 1; N b = 2;"), ""},
		{"number without a label", proto3("int32 a = 1;"), proto3("repeated int32 a = 1;"), ""},
		{"label of a string", proto2("optional string a = 1;"), proto2("repeated string a = 1;"), ""},
		{"one field into a new oneof", proto3("int32 a = 1;"), proto3("oneof o { int32 a = 1; int32 b = 2; }"), ""},
		{"oneof dissolved", proto3("oneof o { int32 a = 1; int32 b = 2; }"), proto3("int32 a = 1; int32 b = 2;"), ""},
		{"oneof removed", proto3("oneof o { int32 a = 1; int32 b = 2; }"), proto3(""), ""},
		{"group removed", proto2("optional group G = 1 {}"), proto2(""), ""},

		{"package", "package a; message M { optional M m = 1; }", "package b; message M { optional M m = 1; }", "PACKAGE_CHANGED"},
		{"nested message removed", proto3("message I {}"), proto3(""), "MESSAGE_REMOVED"},
		{"scalar", proto3("int32 a = 1; float b = 2;"), proto3("sint32 a = 1; double b = 2;"), "FIELD_SCALAR_KIND_CHANGED FIELD_SCALAR_KIND_CHANGED"},
		{"fewer bits", proto3("int64 a = 1; int32 b = 2;"), proto3("int32 a = 1; bool b = 2;"), "FIELD_RANGE_NARROWED FIELD_RANGE_NARROWED"},
		{"another sign", proto3("int32 a = 1; fixed64 b = 2;"), proto3("uint64 a = 1; sfixed64 b = 2;"), "FIELD_RANGE_NARROWED FIELD_RANGE_NARROWED"},
		{"scalar to message", proto3("bytes a = 1;"), proto3("N a = 1;"), "FIELD_KIND_CHANGED"},
		{"map to list", proto3("map<string, N> a = 1;"), proto3("repeated N a = 1;"), "FIELD_KIND_CHANGED"},
		{"map types", proto3("map<string, N> a = 1;"), proto3("map<int32, M> a = 1;"), "FIELD_SCALAR_KIND_CHANGED FIELD_NAMED_TYPE_CHANGED"},
		{"group to message", proto2("optional group G = 1 {}"), proto2("optional G g = 1; message G {}"), "FIELD_KIND_CHANGED"},
		{"within a group", proto2("optional group G = 1 {}"), proto2("optional group G = 1 { required int32 a = 1; }"), "REQUIRED_FIELD_ADDED"},
		{"label of a number", proto3("optional int32 a = 1;"), proto3("repeated int32 a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED"},
		{"required", proto2("required int32 a = 1;"), proto2("required int32 b = 2;"), "REQUIRED_FIELD_REMOVED REQUIRED_FIELD_ADDED"},
		{"oneof loses a field", proto3("oneof o { int32 a = 1; int32 b = 2; }"), proto3("oneof p { int32 a = 1; }"), "ONEOF_FIELD_REMOVED"},
		{"two fields into a oneof", proto3("int32 a = 1; optional int32 b = 2;"), proto3("oneof o { int32 a = 1; int32 b = 2; }"), "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{"into an existing oneof", proto3("int32 a = 1; oneof o { int32 b = 2; }"), proto3("oneof o { int32 a = 1; int32 b = 2; }"), "FIELD_MOVED_TO_EXISTING_ONEOF"},
	} {
		for _, reader := range []string{c.reader, asDescriptor(t, c.reader)} {
			if got := mustParse(t, reader).Reads(mustParse(t, c.writer), schema.Comparison{}); kinds(got) != c.want {
				t.Errorf("%s: got %v, want %q", c.name, got, c.want)
			}
		}
	}
}

func TestReadsComparesImports(t *testing.T) {
	with := func(cents string) *Schema {
		return mustParse(t, `import "money.proto"; message Order { optional Money price = 1; optional Money tax = 2; }`,
			schema.Import{Name: "money.proto", Text: "message Money { optional Money part = 1; optional " + cents + " cents = 2; }"})
	}
	names := schema.Comparison{Reader: "the new schema", Writer: "version 3"}
	if got := with("int64").Reads(with("int32"), names); got != nil {
		t.Errorf("a wider number: %v", got)
	}
	got := with("string").Reads(with("int32"), names)
	const want = "field Money.cents (number 2) is string in the new schema, but int32 in version 3"
	if kinds(got) != "FIELD_SCALAR_KIND_CHANGED FIELD_NAMED_TYPE_CHANGED" || got[0].Reason != want {
		t.Errorf("got %v, want %q", got, want)
	}
}

// TestReadsExceptions shows the changes that the comment of Reads lists: allowed, but not safe.
func TestReadsExceptions(t *testing.T) {
	for _, c := range []struct{ writer, reader, data string }{
		{`syntax = "proto3"; message M { bytes a = 1; }`, `syntax = "proto3"; message M { string a = 1; }`, "\x0a\x01\xff"},
		{`message M { optional string a = 1; }`, `message M { required string a = 1; }`, ""},
		{`syntax = "proto3"; message M { int32 a = 1; }`, `message M { required int32 a = 1; }`, ""},
	} {
		writer, reader := mustParse(t, c.writer), mustParse(t, c.reader)
		if reasons := reader.Reads(writer, schema.Comparison{}); reasons != nil {
			t.Errorf("%s: %v", c.reader, reasons)
		}
		if unmarshal(writer, []byte(c.data)) != nil || unmarshal(reader, []byte(c.data)) == nil {
			t.Errorf("%s: %q is no example", c.reader, c.data)
		}
	}
}
