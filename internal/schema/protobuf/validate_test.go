package protobuf

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"ottla/internal/schema"
)

// unmarshal parses data as the first message of a schema, with Go's parser.
func unmarshal(s *Schema, data []byte) (err error) {
	defer func() { // it panics if a map key repeats with another wire type
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return proto.Unmarshal(data, dynamicpb.NewMessage(s.file.Messages().Get(0)))
}

// checkMismatch checks that err is a mismatch that starts with want, or nil if want is "".
func checkMismatch(t *testing.T, name string, err error, want string) {
	t.Helper()
	if err == nil && want == "" {
		return
	}
	if _, ok := errors.AsType[*schema.MismatchError](err); !ok || want == "" || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestValidate(t *testing.T) {
	v3 := mustParse(t, `syntax = "proto3"; message M { string s = 1; repeated M items = 2; repeated fixed32 codes = 3;
		map<string, int32> counts = 4; E e = 5; bool far = 100000; } enum E { Z = 0; }`)
	v2 := mustParse(t, `message M { optional string s = 1; repeated group G = 2 { required int32 id = 1; } repeated E e = 3;
		map<int32, R> byID = 4; extensions 10 to 12; } extend M { optional int32 x = 10; } enum E { A = 1; } message R { required int32 id = 1; }`)
	edition := mustParse(t, `edition = "2023"; message M { string s = 1; string raw = 2 [features.utf8_validation = NONE]; }`)
	var wide, all strings.Builder
	for n := range protowire.Number(70) {
		fmt.Fprintf(&wide, "required bool f%d = %[1]d;", n+1)
		all.Write(append(protowire.AppendTag(nil, n+1, protowire.VarintType), 1))
	}
	required := mustParse(t, "message M {"+wide.String()+"}")
	var deep []byte
	for range maxDepth + 1 {
		deep = protowire.AppendBytes([]byte{0x12}, deep)
	}
	for _, c := range []struct {
		name       string
		schema     *Schema
		data, want string
	}{
		{"empty", v3, "", ""},
		{"packed and not", v3, "\x1a\x04abcd\x1dabcd", ""},
		{"open enum", v3, "\x28\x07", ""},
		{"high number", v3, "\x80\xea\x30\x01", ""},
		{"unknown field", v3, "\x30\x01", "message M has no field with the number 6"},
		{"number 0", v3, "\x00\x00", "a field's tag is truncated or invalid"},
		{"wire type", v3, "\x08\x01", "field s: its type is string, but the value has the wire type VARINT"},
		{"packed single number", v3, "\x2a\x01\x00", "field e: its type is E, but"},
		{"UTF-8", v3, "\x12\x00\x0a\x00\x12\x03\x0a\x01\xff", "field items[1].s: the string is not valid UTF-8"},
		{"map key", v3, "\x22\x03\x0a\x01\xff", "field counts[0].key: the string is not"},
		{"truncated string", v3, "\x0a\x02a", "field s: the value is truncated"},
		{"truncated packed", v3, "\x1a\x05abcde", "field codes: the number is truncated"},
		{"truncated varint", v3, "\x28\x80", "field e: the number is truncated"},
		{"too deep", v3, string(deep), "field items[0].items[0]."},
		{"proto2 string", v2, "\x0a\x01\xff", ""},
		{"group", v2, "\x13\x08\x01\x14\x0a\x00", ""},
		{"required", v2, "\x13\x08\x01\x14\x13\x14", "field g[1].id: it is required, but missing"},
		{"open group", v2, "\x13\x08\x01", "field g[0]: the group has no end tag"},
		{"stray end tag", v2, "\x14", "field g: its type is M.G, but the value has the wire type EGROUP"},
		{"closed enum", v2, "\x1a\x02\x01\x02", "field e: enum E has no value 2"},
		{"map without a value", v2, "\x22\x02\x08\x01", "field byID[0].value: it is required"},
		{"known extension", v2, "\x52\x00", "field [x]: its type is int32"},
		{"unknown extension", v2, "\x5a\x01a", ""},
		{"truncated extension", v2, "\x5a\x01", "the extension with the number 11 is truncated"},
		{"edition checks UTF-8", edition, "\x0a\x01\xff", "field s: the string is not"},
		{"edition does not", edition, "\x12\x01\xff", ""},
		{"70 required", required, all.String(), ""},
		{"69 of 70 required", required, all.String()[:all.Len()-3], "field f70: it is required"},
	} {
		checkMismatch(t, c.name, c.schema.Validate([]byte("\x00"+c.data)), c.want)
	}
}

func TestMessageIndexes(t *testing.T) {
	s := mustParse(t, `syntax = "proto3"; package p; message A {}
		message B { map<string, string> m = 1; message C { int32 n = 1; } message D { string s = 2; } }`)
	for payload, want := range map[string]string{
		"\x00":                 "p.A",
		"\x02\x00":             "p.A",
		"\x02\x02":             "p.B",
		"\x04\x02\x00\x08\x01": "p.B.C",
		"\x04\x02\x02\x12\x00": "p.B.D", // as Java counts
		"\x04\x02\x02\x08\x01": "p.B.C", // as Go counts, with the map entry
		"\x04\x02\x04\x12\x00": "p.B.D",
		"":                     "",
		"\x01":                 "",
		"\x02\x04":             "",
		"\x02\x01":             "",
		"\x04\x02":             "",
	} {
		name, err := s.PayloadName([]byte(payload))
		if name != want {
			t.Errorf("%q names %q, want %q", payload, name, want)
		}
		reason := ""
		if want == "" {
			reason = noMessage().Reason
		}
		checkMismatch(t, "PayloadName", err, reason)
		checkMismatch(t, "Validate", s.Validate([]byte(payload)), reason)
	}
}

// typicalOrder returns a schema, and a payload of about 75 bytes and 45 more for each line.
func typicalOrder(t failer, lines int) (*Schema, []byte) {
	s := mustParse(t, `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message Order { string id = 1; int64 customer = 2; google.protobuf.Timestamp at = 3; repeated Line lines = 4; map<string, string> labels = 5; }
		message Line { string sku = 1; int32 count = 2; double price = 3; repeated int32 shelves = 4; string name = 5; }`)
	const line = `,{"sku":"SKU-1234567","count":3,"price":19.99,"shelves":[1,300],"name":"Green tea"}`
	payload, err := s.Encode([]byte(`{"id":"0b9c6f2e-5d1a-4c57-9a3e-7f1d2c4b8a60","customer":123456789,"at":"2026-01-02T03:04:05.678Z",
		"labels":{"channel":"web"},"lines":[`+strings.Repeat(line, lines)[1:]+`]}`), "")
	if err != nil {
		t.Fatalf("%v", err)
	}
	return s, payload
}

func TestValidateDoesNotAllocate(t *testing.T) {
	s, payload := typicalOrder(t, 3)
	if n := testing.AllocsPerRun(10, func() { checkMismatch(t, "order", s.Validate(payload), "") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkValidate(b *testing.B) {
	for _, lines := range []int{1, 22} {
		s, payload := typicalOrder(b, lines)
		b.Run(fmt.Sprintf("%dB", len(payload)), func(b *testing.B) {
			b.SetBytes(int64(len(payload)))
			b.ReportAllocs()
			for b.Loop() {
				if err := s.Validate(payload); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// A client that counts messages in its descriptor names A by the index that B has in the text.
func TestDecodeTakesTheMessageThatValidates(t *testing.T) {
	s := mustParse(t, `syntax = "proto3"; message M { map<int32, int32> m = 1; message A { string a = 1; } message B { int32 b = 1; } }`)
	payload := []byte("\x04\x00\x02\x0a\x01x")
	checkMismatch(t, "the payload", s.Validate(payload), "")
	if text, name, err := s.Decode(payload); string(text) != `{"a":"x"}` || name != "M.A" || err != nil {
		t.Errorf("got %s as %s, %v", text, name, err)
	}
}
