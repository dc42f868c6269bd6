package schemas

import (
	"testing"

	"ottla/internal/schema"
	"ottla/internal/schema/formats"
)

func TestSampleIsAValue(t *testing.T) {
	for want, source := range map[string]schema.Source{
		`{"id":0,"at":"1970-01-01T00:00:00Z","state":"NEW","note":null}`: {Type: schema.Avro, Text: `{"type":"record","name":"R","fields":[{"name":"id","type":"long"},
			{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"state","type":{"type":"enum","name":"S","symbols":["NEW","PAID"]}},
			{"name":"note","type":["null","string"]}]}`},
		`{"id":0,"tags":[]}`:       {Type: schema.Protobuf, Text: `syntax = "proto3"; message R { int64 id = 1; repeated string tags = 3; }`},
		`{"buyer":{"paid":false}}`: {Type: schema.JSON, Text: `{"type":"object","properties":{"buyer":{"type":"object","properties":{"paid":{"type":"boolean"}}}}}`},
	} {
		parsed, err := formats.Parse(source)
		if err != nil {
			t.Fatal(err)
		}
		e := Encoder{schema: parsed}
		if _, err := e.Encode(e.Sample()); err != nil || string(e.Sample()) != want {
			t.Errorf("the sample is %s, want %s: %v", e.Sample(), want, err)
		}
	}
}
