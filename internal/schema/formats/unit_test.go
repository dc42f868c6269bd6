package formats_test

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/schema"
	"ottla/internal/schema/avro"
	"ottla/internal/schema/jsonschema"
	"ottla/internal/schema/protobuf"
)

// TestUnits changes the unit of a field f in each format. The annotations are those that
// Confluent's converters for Kafka Connect write.
func TestUnits(t *testing.T) {
	const connectDecimal, debezium = "org.apache.kafka.connect.data.Decimal", "io.debezium.time."
	inAvro := func(format string, args ...any) schema.Schema {
		return parsedBy(t, avro.Parse, `{"type":"record","name":"R","fields":[{"name":"f","type":["null",{`+fmt.Sprintf(format, args...)+`}]}]}`)
	}
	decimal := func(precision, scale int) schema.Schema {
		return inAvro(`"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d`, precision, scale)
	}
	fixed := func(scale int) schema.Schema {
		return inAvro(`"type":"fixed","name":"D","size":8,"logicalType":"decimal","precision":12,"scale":%d`, scale)
	}
	logical := func(kind, name string) schema.Schema { return inAvro(`"type":%q,"logicalType":%q`, kind, name) }
	connect := func(name string) schema.Schema { return inAvro(`"type":"long","connect.name":%q`, name) }
	connectScale := func(scale string) schema.Schema {
		return inAvro(`"type":"bytes","connect.name":%q,"connect.parameters":{"scale":%q}`, connectDecimal, scale)
	}
	inJSON := func(title, scale string) schema.Schema {
		return parsedBy(t, jsonschema.Parse, fmt.Sprintf(`{"type":"object","properties":{"next":{"$ref":"#"},"f":{"oneOf":[{"type":"null"},
			{"type":"number","title":%q,"connect.parameters":{"scale":%q}}]}}}`, title, scale))
	}
	inProtobuf := func(precision, scale int) schema.Schema {
		return parsedBy(t, protobuf.Parse, fmt.Sprintf(`syntax = "proto3"; import "confluent/meta.proto"; import "confluent/type/decimal.proto";
			message R { confluent.type.Decimal f = 1 [(confluent.field_meta) = {params: [{key: "precision", value: "%d"}, {key: "scale", value: "%d"}]}]; }`, precision, scale))
	}
	for name, c := range map[string]struct {
		writer, reader schema.Schema
		want           string // in the only reason; empty if they are compatible
	}{
		"scale":                 {decimal(12, 2), decimal(12, 4), "field f is a decimal with the scale 2 in the writer's schema, but a decimal with the scale 4 in"},
		"scale of a fixed":      {fixed(2), fixed(0), "the scale 0"},
		"precision":             {decimal(12, 2), decimal(20, 2), ""},
		"big-decimal":           {decimal(12, 2), logical("bytes", "big-decimal"), "big-decimal"},
		"timestamp":             {logical("long", "timestamp-millis"), logical("long", "timestamp-micros"), "microseconds since 1970"},
		"promoted time":         {logical("int", "time-millis"), logical("long", "time-micros"), "microseconds since midnight"},
		"date to timestamp":     {logical("int", "date"), logical("long", "timestamp-millis"), "days since 1970"},
		"zone":                  {logical("long", "timestamp-millis"), logical("long", "local-timestamp-millis"), ""},
		"added unit":            {inAvro(`"type":"long"`), logical("long", "timestamp-millis"), ""},
		"Debezium":              {connect(debezium + "Timestamp"), connect(debezium + "MicroTimestamp"), "microseconds"},
		"Debezium to Avro":      {connect(debezium + "NanoTimestamp"), logical("long", "timestamp-millis"), "nanoseconds"},
		"same unit, other name": {connect(debezium + "Timestamp"), logical("long", "timestamp-millis"), ""},
		"Connect's scale":       {connectScale("2"), connectScale("4"), "the scale 4"},
		"JSON scale":            {inJSON(connectDecimal, "2"), inJSON(connectDecimal, "4"), "field f is a decimal with the scale 2"},
		"JSON time":             {inJSON(debezium+"Time", ""), inJSON(debezium+"MicroTime", ""), "microseconds since midnight"},
		"JSON unchanged":        {inJSON(connectDecimal, "2"), inJSON(connectDecimal, "2"), ""},
		"Protobuf scale":        {inProtobuf(12, 2), inProtobuf(12, 4), "the scale 4"},
		"Protobuf precision":    {inProtobuf(12, 2), inProtobuf(20, 2), ""},
	} {
		got := c.reader.Reads(c.writer, schema.Comparison{})
		refused := len(got) == 1 && got[0].Kind == schema.UnitChanged && strings.Contains(got[0].Reason, c.want)
		if c.want == "" && len(got) > 0 || c.want != "" && !refused {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
}

func parsedBy(t *testing.T, parse func(schema.Source) (schema.Schema, error), text string) schema.Schema {
	t.Helper()
	s, err := parse(schema.Source{Text: text})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}
