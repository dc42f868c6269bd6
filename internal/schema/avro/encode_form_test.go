package avro

import (
	"bytes"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"

	twmb "github.com/twmb/avro"
	"pgregory.net/rapid"

	"ottla/internal/schema"
)

const (
	price      = `{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}`
	bigDecimal = `{"type":"bytes","logicalType":"big-decimal"}`
	fixedUUID  = `{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`
	duration   = `{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`
)

func encodeForm(s schema.Schema, text string, f schema.Form) ([]byte, error) {
	return s.(schema.FormEncoder).EncodeForm([]byte(text), "", f)
}

func TestForms(t *testing.T) {
	const refused, ambiguous = "refused", "ambiguous"
	upload := record("R", `x:"bytes"`, `note:["null","string"]`)
	events := "[" + record("Created", `id:"float"`) + "," + record("Deleted", `id:"float"`) + "]"
	for _, test := range []struct{ schema, text, unnamed, plain, standard string }{
		{price, `12.5`, "\x04\x04\xe2", "\x04\x04\xe2", "\x04\x04\xe2"},
		{price, `"\u0004â"`, "\x04\x04\xe2", refused, "\x04\x04\xe2"},
		{price, `"0"`, ambiguous, refused, "\x020"},
		{price, `"n/a"`, ambiguous, refused, "\x06n/a"},
		{price, `"BOI="`, ambiguous, refused, "\x08BOI="},
		{price, `"£5\n"`, ambiguous, refused, "\x06\xa35\n"},
		{price, `"12,50"`, refused, refused, refused}, // as bytes it exceeds the precision
		{price, `""`, refused, refused, refused},
		{record("R", `x:["null",`+price+`]`), `{"x":"5"}`, ambiguous + " x", refused + " x", "\x02\x025"},
		{`["null",` + price + `]`, `{"bytes":"5"}`, ambiguous, refused, "\x02\x025"},
		{`[` + price + `,"string"]`, `"5"`, "\x02\x025", "\x02\x025", "\x02\x025"},
		{bigDecimal, `"1250"`, refused, refused, refused},
		{bigDecimal, `"AgUC"`, "\x06\x02\x05\x02", "\x06\x02\x05\x02", refused},
		{fixedUUID, `"0123456789abcdef"`, ambiguous, refused, "0123456789abcdef"},
		{duration, `"P1Y2M3DT4H5M"`, ambiguous, refused, "P1Y2M3DT4H5M"},
		{duration, `"P1Y2M10DT2H30M5S"`, refused, refused, refused},
		{`{"type":"int","logicalType":"date"}`, `"24-03-2026"`, refused, refused, refused},
		{timestamp, `"2026-03-24T18:30:00"`, refused, refused, refused},
		{upload, `{"x":"test","note":null}`, ambiguous + " x", "\x06\xb5\xeb\x2d\x00", "\x08test\x00"},
		{upload, `{"x":"test","note":{"string":"a"}}`, "\x08test\x02\x02a", refused + " note", "\x08test\x02\x02a"},
		{upload, `{"x":"","note":null}`, "\x00\x00", "\x00\x00", "\x00\x00"},
		{`"string"`, `"id"`, ambiguous, "\x08\"id\"", "\x04id"},
		{`"string"`, `7`, "\x027", "\x027", refused},
		{`"bytes"`, `"ÿ"`, ambiguous, `"ÿ"`, "\xff"},
		{`["bytes","string"]`, `"abcd"`, ambiguous, "\x02\x08abcd", "\x02\x08abcd"},
		{array(`["int",` + mapOf(`"int"`) + `]`), `[{"int":1}]`, ambiguous + " [0]", "\x02\x02\x02\x06int\x02\x00\x00", "\x02\x00\x02\x00"},
		{events, `{"id":2}`, ambiguous, "\x00\x00\x00\x00\x40", "\x00\x00\x00\x00\x40"},
		{events, `{"id":16777217}`, ambiguous, "\x00\x00\x00\x80\x4b", "\x00\x00\x00\x80\x4b"},
		{events, `{"Deleted":{"id":2}}`, "\x02\x00\x00\x00\x40", refused + " Deleted", "\x02\x00\x00\x00\x40"},
	} {
		for f, want := range map[schema.Form]string{schema.AnyForm: test.unnamed, schema.PlainForm: test.plain, schema.StandardForm: test.standard} {
			payload, err := encodeForm(mustParse(t, test.schema), test.text, f)
			got := string(payload)
			if m, ok := errors.AsType[*schema.MismatchError](err); ok {
				got = strings.TrimSpace(map[bool]string{false: refused, true: ambiguous}[m.Ambiguous] + " " + m.Field)
			}
			if got != want {
				t.Errorf("%s of %s in the form %q: %q, %v; want %q", test.text, test.schema, f, got, err, want)
			}
		}
	}
}

// A leafType is a type with a generator of the values that the library takes for it.
type leafType struct {
	schema string
	values *rapid.Generator[any]
}

// leafTypes returns each primitive and logical type of the specification.
func leafTypes() []leafType {
	blob := func(least, most int) *rapid.Generator[any] { // often text, or base64 by chance
		return rapid.OneOf(rapid.SliceOfN(rapid.Byte(), least, most), rapid.SliceOfN(rapid.ByteRange('0', '9'), least, most)).AsAny()
	}
	cents := rapid.Map(rapid.Int64Range(-1e10+1, 1e10-1), func(n int64) any { return big.NewRat(n, 100) })
	types := []leafType{
		{`"boolean"`, rapid.Bool().AsAny()}, {`"int"`, rapid.Int32().AsAny()}, {`"long"`, rapid.Int64().AsAny()},
		{`"float"`, rapid.Float32().AsAny()}, {`"double"`, rapid.Float64().AsAny()}, {`"string"`, rapid.String().AsAny()},
		{`"bytes"`, blob(0, 8)}, {fixed2, blob(2, 2)}, {enumAB, rapid.SampledFrom([]any{"A", "B"})},
		{price, cents}, {bigDecimal, cents}, {fixedUUID, blob(16, 16)}, {duration, blob(12, 12)},
		{`{"type":"fixed","name":"P","size":5,"logicalType":"decimal","precision":10,"scale":2}`, cents},
		{`{"type":"string","logicalType":"uuid"}`, rapid.StringMatching(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`).AsAny()},
		{`{"type":"int","logicalType":"date"}`, rapid.Int32().AsAny()},
		{`{"type":"int","logicalType":"time-millis"}`, rapid.Int32Range(0, 86_399_999).AsAny()},
		{`{"type":"long","logicalType":"time-micros"}`, rapid.Int64Range(0, 86_399_999_999).AsAny()},
	}
	for _, unit := range []string{"millis", "micros", "nanos"} {
		for _, zone := range []string{"", "local-"} {
			types = append(types, leafType{fmt.Sprintf(`{"type":"long","logicalType":"%stimestamp-%s"}`, zone, unit), rapid.Int64().AsAny()})
		}
	}
	return types
}

// What Decode prints, and the library's JSON, both become the library's bytes. Without the name of
// the form they may be refused as ambiguous, but never become other bytes.
func TestFormsAgreeWithLibrary(t *testing.T) {
	for _, leaf := range leafTypes() {
		rapid.Check(t, func(t *rapid.T) {
			text, v := leaf.schema, leaf.values.Draw(t, "value")
			switch rapid.IntRange(0, 3).Draw(t, "container") {
			case 1:
				text = `["null",` + text + `]`
			case 2:
				text, v = array(text), []any{v, leaf.values.Draw(t, "second")}
			case 3:
				text, v = mapOf(text), map[string]any{"k": v}
			}
			if text == `"bytes"` || rapid.Bool().Draw(t, "in a record") { // serializers omit the length of bare bytes
				text = record("R", "x:"+text, `note:["null","string"]`)
				v = map[string]any{"x": v, "note": rapid.SampledFrom([]any{nil, "a"}).Draw(t, "note")}
			}
			s, library := mustParse(t, text), twmb.MustParse(text)
			want, errBinary := library.Encode(v)
			standard, errJSON := library.EncodeJSON(v, twmb.TaggedUnions())
			plain, _, errDecode := s.Decode(want)
			if err := errors.Join(errBinary, errJSON, errDecode); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			for f, input := range map[schema.Form][]byte{schema.PlainForm: plain, schema.StandardForm: standard} {
				if got, err := encodeForm(s, string(input), f); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%s of %s in the form %s: %x, %v; want %x", input, text, f, got, err, want)
				}
				got, err := s.Encode(input, "")
				if m, ok := errors.AsType[*schema.MismatchError](err); (!ok || !m.Ambiguous) && !bytes.Equal(got, want) {
					t.Fatalf("%s of %s: %x, %v; want %x", input, text, got, err, want)
				}
			}
		})
	}
}
