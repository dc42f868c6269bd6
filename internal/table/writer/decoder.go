package writer

import (
	"context"
	"slices"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/schema/typed"
	"ottla/internal/table"
	"ottla/internal/table/rows"
	"ottla/internal/table/sample"
)

// sampleTimeout bounds the reading of a sample, which can need tiered storage.
const sampleTimeout = 2500 * time.Millisecond

// newDecoder returns the decoder for one cycle of a table with a schema.
func newDecoder(ctx context.Context, t *target, schema typed.Type) *rows.Decoder {
	spec := t.table.Spec
	d := rows.NewDecoder(t.registry(), spec.Topic, spec.Subject)
	d.Table, d.Untyped = schema, spec.Mode != protocol.TableDebezium && !hasTypedColumns(schema)
	switch {
	case spec.Values == protocol.BytesValues:
		d.Values = rows.None
	case spec.Values == protocol.JSONValues:
		d.Values, d.Untyped = rows.JSON, true
	case t.table.Level >= protocol.OttlaVersion3: // In an older table, readers expect such JSON as bytes.
		d.Values = rows.Connect
	}
	if d.Values == rows.JSON && !hasTypedColumns(schema) {
		s, _ := t.sampled(ctx) // The cycle meets an error again, if it matters.
		for i := range s.Records {
			d.Study(&s.Records[i])
		}
	}
	return d
}

// hasTypedColumns reports whether a table has more columns than records without a schema need.
func hasTypedColumns(schema typed.Type) bool {
	plain, _ := rows.AppendSchema()
	return slices.ContainsFunc(schema.Fields, func(f typed.Field) bool { return plain.Index(f.Name) < 0 })
}

// registry returns nil if the schema registry is off.
func (t *target) registry() table.Schemas {
	if t.host.Schemas == nil {
		return nil
	}
	return pacedSchemas{t.host.Schemas, t.pacer}
}

// sampled returns a sample of the topic. Only the first call reads it, and may return an error.
func (t *target) sampled(ctx context.Context) (_ *sample.Sample, err error) {
	if t.sample == nil {
		ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
		defer cancel()
		t.sample = new(sample.Sample)
		*t.sample, err = sample.Read(ctx, t.host.Log, t.table.Definition)
	}
	return t.sample, err
}
