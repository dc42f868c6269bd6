package avro

import (
	"cmp"

	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// logicalUnits has the logical types of the specification that are times.
var logicalUnits = map[string]schema.Unit{
	"date":                   schema.Days,
	"time-millis":            schema.MillisSinceMidnight,
	"time-micros":            schema.MicrosSinceMidnight,
	"timestamp-millis":       schema.Millis,
	"timestamp-micros":       schema.Micros,
	"timestamp-nanos":        schema.Nanos,
	"local-timestamp-millis": schema.Millis,
	"local-timestamp-micros": schema.Micros,
	"local-timestamp-nanos":  schema.Nanos,
}

// units returns the unit of a type for readers of Avro, and for those of Kafka Connect. If only one
// of the two annotations is there, it stands for both.
func (t *node) units() (logical, connect schema.Unit) {
	switch isBinary := t.kind == kindBytes || t.kind == kindFixed; {
	case t.kind == kindInt || t.kind == kindLong:
		logical = logicalUnits[t.logical]
	case isBinary && t.logical == "decimal":
		logical = schema.DecimalUnit(t.scale)
	case isBinary && t.logical == "big-decimal":
		logical = "a big-decimal"
	}
	name, _ := t.source.Text("connect.name")
	parameters, _ := t.source.Members()["connect.parameters"].(*jsontree.Object)
	scale, _ := parameters.Text("scale")
	connect = schema.ConnectUnit(name, scale)
	return cmp.Or(logical, connect), cmp.Or(connect, logical)
}

// compareUnits reports a pair of types whose values the reader would take for others.
func (c *comparison) compareUnits(p *pair) {
	reader, readerConnect := p.reader.units()
	writer, writerConnect := p.writer.units()
	if !reader.Misreads(writer) {
		reader, writer = readerConnect, writerConnect
	}
	if reader.Misreads(writer) && len(c.reasons) < maxReasons {
		names := schema.Comparison{Reader: c.reader, Writer: c.writer}
		c.reasons = append(c.reasons, names.UnitChange(p.String(), reader, writer))
	}
}
