package protobuf

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"

	"ottla/internal/schema"
	_ "ottla/test/rapidseed"
)

// A randomField is a field of a random schema. Its number is its position.
type randomField struct{ shape, kind string }

var randomFields = rapid.Custom(func(t *rapid.T) randomField {
	return randomField{
		rapid.SampledFrom([]string{"optional", "absent", "plain", "required", "repeated", "map", "oneof a", "oneof b"}).Draw(t, "shape"),
		rapid.SampledFrom(strings.Fields("int32 string N M E int64 uint32 uint64 bool sint32 sint64 bytes fixed32 sfixed32 fixed64 sfixed64 float double")).Draw(t, "kind"),
	}
})

// randomText returns a schema whose messages M and N have half of the fields each.
func randomText(syntax string, fields []randomField) string {
	text := fmt.Sprintf("syntax = %q; enum E { E0 = 0; E1 = 1; }", syntax)
	for i, half := range [][]randomField{fields[:len(fields)/2], fields[len(fields)/2:]} {
		text += fmt.Sprintf("message %c {", "MN"[i])
		oneofs := map[string]string{}
		for n, f := range half {
			rest := fmt.Sprintf(" f_%d = %[1]d;", n+1)
			switch {
			case f.shape == "absent":
			case f.shape == "map":
				text += "map<int32, " + f.kind + ">" + rest
			case strings.HasPrefix(f.shape, "oneof"):
				oneofs[f.shape] += f.kind + rest
			case syntax == "proto3" && (f.shape == "plain" || f.shape == "required"):
				text += f.kind + rest
			case f.shape == "plain" || f.shape == "required" && (f.kind == "M" || f.kind == "N"): // values must end
				text += "optional " + f.kind + rest
			default:
				text += f.shape + " " + f.kind + rest
			}
		}
		for _, name := range []string{"oneof a", "oneof b"} {
			if oneofs[name] != "" {
				text += name + "{" + oneofs[name] + "}"
			}
		}
		text += "}"
	}
	return text
}

// randomMessage returns a value whose bytes fields are valid UTF-8.
func randomMessage(t *rapid.T, d protoreflect.MessageDescriptor, depth int) protoreflect.Message {
	m := dynamicpb.NewMessage(d)
	for f := range each(d.Fields()) {
		if f.Cardinality() != protoreflect.Required && (depth > 2 || !rapid.Bool().Draw(t, "set")) {
			continue
		}
		switch {
		case f.IsMap():
			m.Mutable(f).Map().Set(randomValue(t, f.MapKey(), depth).MapKey(), randomValue(t, f.MapValue(), depth))
		case f.IsList():
			for range rapid.IntRange(1, 2).Draw(t, "items") {
				m.Mutable(f).List().Append(randomValue(t, f, depth))
			}
		default:
			m.Set(f, randomValue(t, f, depth))
		}
	}
	return m
}

func randomValue(t *rapid.T, f protoreflect.FieldDescriptor, depth int) protoreflect.Value {
	n := rapid.Int64().Draw(t, "number")
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protoreflect.ValueOf(randomMessage(t, f.Message(), depth+1))
	case protoreflect.StringKind:
		return protoreflect.ValueOf(rapid.String().Draw(t, "string"))
	case protoreflect.BytesKind:
		return protoreflect.ValueOf([]byte(rapid.String().Draw(t, "bytes")))
	case protoreflect.BoolKind:
		return protoreflect.ValueOf(n&1 == 1)
	case protoreflect.EnumKind:
		return protoreflect.ValueOf(protoreflect.EnumNumber(n & 1))
	case protoreflect.FloatKind:
		return protoreflect.ValueOf(float32(n) / 7)
	case protoreflect.DoubleKind:
		return protoreflect.ValueOf(float64(n) / 7)
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return protoreflect.ValueOf(int32(n))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return protoreflect.ValueOf(uint32(n))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOf(uint64(n))
	}
	return protoreflect.ValueOf(n)
}

func randomData(t *rapid.T, s *Schema) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(randomMessage(t, s.file.Messages().Get(0), 0).Interface())
	if err != nil {
		t.Fatal(err)
	}
	return data
}

var (
	randomSyntax = rapid.SampledFrom([]string{"proto2", "proto3"})
	randomSchema = rapid.SliceOfN(randomFields, 8, 8)
)

// TestCompatibleSchemasReadEachOther avoids the exceptions that TestReadsExceptions shows: its
// bytes are valid UTF-8, and it skips a pair in which a string or unlabeled field becomes required.
func TestCompatibleSchemasReadEachOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		syntax, old := randomSyntax.Draw(t, "syntax"), randomSchema.Draw(t, "writer")
		changed := slices.Clone(old)
		for range rapid.IntRange(1, 2).Draw(t, "changes") {
			i, f := rapid.IntRange(0, len(old)-1).Draw(t, "field"), randomFields.Draw(t, "replacement")
			changed[i] = rapid.SampledFrom([]randomField{{f.shape, old[i].kind}, {old[i].shape, f.kind}, f}).Draw(t, "change")
		}
		writer, reader := mustParse(t, randomText(syntax, old)), mustParse(t, randomText(syntax, changed))
		if reader.Reads(writer, schema.Comparison{}) != nil {
			return
		}
		for i, f := range changed {
			unlabeled := strings.HasPrefix(old[i].shape, "oneof")
			if f.shape == "required" && old[i].shape != "required" && (unlabeled || f.kind == "string" || f.kind == "bytes") {
				return
			}
		}
		for range 3 {
			if data := randomData(t, writer); unmarshal(reader, data) != nil {
				t.Fatalf("%q: %v", data, unmarshal(reader, data))
			}
		}
	})
}

// TestRandomValues checks that Validate accepts what Go's library writes, that Encode inverts
// Decode, and that Validate agrees with Go's parser after a byte is changed.
func TestRandomValues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustParse(t, randomText(randomSyntax.Draw(t, "syntax"), randomSchema.Draw(t, "schema")))
		payload := append([]byte{0}, randomData(t, s)...)
		if err := s.Validate(payload); err != nil {
			t.Fatalf("%q: %v", payload, err)
		}
		text, _, err := s.Decode(payload)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := s.Encode(text, ""); err != nil || !bytes.Equal(again, payload) {
			t.Fatalf("%q became %s, and then %q, %v", payload, text, again, err)
		}
		for range min(len(payload)-1, 10) {
			data := slices.Clone(payload[1:])
			data[rapid.IntRange(0, len(data)-1).Draw(t, "position")] = rapid.Byte().Draw(t, "byte")
			ours, theirs := s.Validate(append([]byte{0}, data...)), unmarshal(s, data)
			if ours == nil && theirs != nil || ours != nil && theirs == nil && !stricter(ours) {
				t.Fatalf("%q: Validate returns %v, and Unmarshal %v", data, ours, theirs)
			}
		}
	})
}

// TestDecodeMerges: concatenated messages are one message. Of a oneof the last field counts, and
// the occurrences of a message field are merged.
func TestDecodeMerges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fields := randomSchema.Draw(t, "schema")
		for i := range fields {
			if fields[i].shape == "map" { // Decode prints the entries as they come
				fields[i] = randomField{"optional", "N"}
			}
		}
		s := mustParse(t, randomText(randomSyntax.Draw(t, "syntax"), fields))
		data, m := slices.Concat(randomData(t, s), randomData(t, s), randomData(t, s)), dynamicpb.NewMessage(s.file.Messages().Get(0))
		if err := proto.Unmarshal(data, m); err != nil {
			t.Fatal(err)
		}
		merged, errMarshal := proto.Marshal(m)
		want, _, errMerged := s.Decode(append([]byte{0}, merged...))
		got, _, errParts := s.Decode(append([]byte{0}, data...))
		if err := errors.Join(errMarshal, errMerged, errParts); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%q is %s, not %s: %v", data, got, want, err)
		}
	})
}

// stricter reports whether a mismatch is of a kind that parsers may overlook. They check required
// fields only in the values that remain after later ones have replaced earlier ones.
func stricter(err error) bool {
	return slices.ContainsFunc([]string{"has no field", "wire type", "has no value", "is required"}, func(s string) bool { return strings.Contains(err.Error(), s) })
}

func TestRandomSchemasPrint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustParse(t, randomText(randomSyntax.Draw(t, "syntax"), randomSchema.Draw(t, "schema")))
		text := mustParse(t, s.Serialized()).Text(false)
		if got, want := mustParse(t, text).Text(true), s.Text(true); got != want {
			t.Fatalf("got\n%s\nwant\n%s", got, want)
		}
	})
}

// FuzzSchema checks that no method panics, and that a text prints as one that means the same.
func FuzzSchema(f *testing.F) {
	for _, text := range samples(f) {
		f.Add(text, []byte("\x00\x08\x01"))
		f.Add(asDescriptor(f, text), []byte(`{"id":1}`))
	}
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		parsed, err := Parse(schema.Source{Text: text})
		if err != nil {
			return
		}
		s := parsed.(*Schema)
		if reasons := s.Reads(s, schema.Comparison{}); reasons != nil {
			t.Errorf("the schema cannot read itself: %v", reasons)
		}
		printed, normalized, _ := s.Text(false), s.Text(true), s.Serialized()
		if s.text != "" && mustParse(t, printed).Text(false) != printed {
			t.Errorf("printing is not idempotent:\n%s\nnormalized:\n%s", printed, normalized)
		}
		if encoded, err := s.Encode(payload, ""); err == nil {
			payload = encoded
		}
		_, _, _ = s.Decode(payload)
		if _, err := s.PayloadName(payload); s.Validate(payload) == nil && err != nil {
			t.Errorf("a valid payload has no name: %v", err)
		}
	})
}
