package schemas

import (
	"encoding/json"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
)

// maxSampleBytes bounds the payload or the text that a sample is made from.
const maxSampleBytes = 4096

// Sample returns JSON with the fields of the schema, for a person to edit; nil if it finds none. A
// field has its default, or else an empty value. Constraints such as the patterns of a JSON Schema
// may refuse those values.
func (e *Encoder) Sample() []byte {
	if s, ok := e.schema.(schema.Sampler); ok {
		if payload, ok := s.SamplePayload(maxSampleBytes); ok {
			if text, _, err := e.schema.Decode(payload); err == nil {
				return text
			}
		}
	}
	compiler, ok := e.schema.(typed.Compiler)
	if !ok {
		return nil
	}
	decoder, err := compiler.Compile([]byte{0}) // in Protobuf, the index of the first message
	if err != nil {
		return nil
	}
	return e.appendSample(nil, decoder.Type(), nil)
}

// sampleValues has the kinds whose sample is not the number 0.
var sampleValues = map[typed.Kind]string{
	typed.Bool: "false", typed.String: `""`, typed.Binary: `""`, typed.UUID: `"00000000-0000-0000-0000-000000000000"`, typed.List: "[]", typed.Map: "{}",
	typed.Date: `"1970-01-01"`, typed.Time: `"00:00:00"`, typed.Timestamp: `"1970-01-01T00:00:00"`, typed.TimestampTZ: `"1970-01-01T00:00:00Z"`,
}

// appendSample appends the sample of the field at a path, whose type is t.
func (e *Encoder) appendSample(text []byte, t typed.Type, path []string) []byte {
	if s, ok := e.schema.(schema.Defaulter); ok {
		if v, ok := s.Default(path); ok {
			if value, err := json.Marshal(v); err == nil { // NaN has no JSON
				return append(text, value...)
			}
		}
	}
	if value, ok := sampleValues[t.Kind]; ok {
		return append(text, value...)
	}
	if t.Kind != typed.Struct {
		return append(text, '0')
	}
	text = append(text, '{')
	for i, f := range t.Fields {
		if len(text) > maxSampleBytes {
			break
		}
		if i > 0 {
			text = append(text, ',')
		}
		name, _ := json.Marshal(f.Name) // a string always encodes
		text = e.appendSample(append(append(text, name...), ':'), f.Type, append(path, f.Name))
	}
	return append(text, '}')
}
