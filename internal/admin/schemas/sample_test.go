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

		`{"id":0,"unit":"EUR","state":"PAID","to":{"zip":"","floor":3},"tags":["a"]}`: {Type: schema.Avro, Text: `{"type":"record","name":"R","fields":[{"name":"id","type":"double"},
			{"name":"unit","type":["string","null"],"default":"EUR"},{"name":"state","type":{"type":"enum","name":"S","symbols":["NEW","PAID"]},"default":"PAID"},
			{"name":"to","type":{"type":"record","name":"A","fields":[{"name":"zip","type":"string"},{"name":"floor","type":"int","default":3}]}},
			{"name":"tags","type":{"type":"array","items":"string"},"default":["a"]}]}`},
		`{"n":7,"to":{"state":"PAID","zip":""}}`: {Type: schema.Protobuf, Text: `syntax = "proto2"; message R { optional int32 n = 1 [default = 7]; optional A to = 2; }
			message A { enum S { NEW = 0; PAID = 1; } optional S state = 1 [default = PAID]; optional string zip = 2; }`},
		`{"buyer":{"n":1.5,"unit":"EUR"}}`: {Type: schema.JSON, Text: `{"type":"object","properties":{"buyer":{"$ref":"#/definitions/b"}},
			"definitions":{"b":{"type":"object","properties":{"n":{"type":"number","default":1.5},"unit":{"type":"string","default":"EUR"}}}}}`},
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
