package schemas

import (
	"encoding/json"

	"ottla/internal/schema/typed"
)

// maxSampleBytes bounds the payload or the text that a sample is made from.
const maxSampleBytes = 4096

// Sample returns JSON with the fields of the schema and empty values, for a person to edit; nil if
// it finds none. Constraints such as the patterns of a JSON Schema may refuse those values.
func (e *Encoder) Sample() []byte {
	// In Avro, zero bytes are zeros, empty strings, and the first of any symbols or branches. Only
	// their number is unknown. In Protobuf, one is the first message with its defaults.
	zeros := make([]byte, maxSampleBytes)
	for n := 1; n <= len(zeros); n++ {
		if e.schema.Validate(zeros[:n]) != nil {
			continue
		}
		if text, _, err := e.schema.Decode(zeros[:n]); err == nil && len(text) > len("{}") {
			return text
		}
		break
	}
	compiler, ok := e.schema.(typed.Compiler)
	if !ok {
		return nil
	}
	decoder, err := compiler.Compile(zeros[:1]) // in Protobuf, the index of the first message
	if err != nil {
		return nil
	}
	return appendSample(nil, decoder.Type())
}

// sampleValues has the kinds whose sample is not the number 0.
var sampleValues = map[typed.Kind]string{
	typed.Bool: "false", typed.String: `""`, typed.Binary: `""`, typed.UUID: `"00000000-0000-0000-0000-000000000000"`, typed.List: "[]", typed.Map: "{}",
	typed.Date: `"1970-01-01"`, typed.Time: `"00:00:00"`, typed.Timestamp: `"1970-01-01T00:00:00"`, typed.TimestampTZ: `"1970-01-01T00:00:00Z"`,
}

func appendSample(text []byte, t typed.Type) []byte {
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
		text = appendSample(append(append(text, name...), ':'), f.Type)
	}
	return append(text, '}')
}
