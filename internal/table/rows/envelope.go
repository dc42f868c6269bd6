package rows

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

// Fields of Debezium's records. Source: io.debezium.data.Envelope and ExtractNewRecordState.
const (
	opField      = "op"
	beforeField  = "before"
	afterField   = "after"
	sourceField  = "source"
	timeField    = "ts_ms"
	deletedField = "__deleted"
)

var (
	errNoRow    = errors.New("the value is neither an envelope of Debezium nor a row")
	errKeyTypes = errors.New("a field of the key has another type than before")
	errPlainKey = errors.New("the key is not a struct of the primary key's columns; remove the connector's transformation of keys")
)

// envelopes is what a Decoder keeps for Debezium's records.
type envelopes struct {
	source *inference
	// types has the envelopes that the Decoder has put together, by the types of the row and of the
	// source. A flattened record has no source.
	types cache[[2]*typed.Type, *typed.Type]
	// These describe the row of the last envelope.
	declared map[string]typed.Declaration
	inferred *typed.Type
	absent   []int
}

// IsEnvelope reports whether a type is that of Debezium's envelopes.
func IsEnvelope(t *typed.Type) bool {
	if t == nil || t.Index(opField) < 0 {
		return false
	}
	source := t.Index(sourceField)
	return t.Index(afterField) >= 0 || source >= 0 && t.Fields[source].Type.Kind == typed.Struct
}

// IsEnvelopeJSON is [IsEnvelope] for JSON without a schema.
func IsEnvelopeJSON(j *fastjson.Value) bool {
	return j.Exists(opField) && (j.Exists(afterField) || j.GetObject(sourceField) != nil)
}

// Envelope decodes a record of Debezium, whose value has a schema id, or is JSON with or without a
// schema. The errors are those of [Decoder.Value]. A value that does not fit its schema is one.
//
// The result is a struct, or null for a tombstone and for a null payload. A record that
// ExtractNewRecordState has flattened gets an envelope of only "op", which is u or d, and "after".
func (d *Decoder) Envelope(ctx context.Context, r *Record, a *typed.Arena) (Datum, error) {
	d.envelopes.declared, d.envelopes.inferred, d.envelopes.absent = nil, nil, d.envelopes.absent[:0]
	datum, plain, err := d.decodeStrict(ctx, &d.envelope, r.Value, r.header(d.envelope.header), a)
	switch {
	case err == nil && plain != nil && IsEnvelopeJSON(plain):
		return d.inferEnvelope(plain, a)
	case err == nil && plain != nil:
		datum, err = d.inferred(&d.envelope).read(&d.reader, plain, a)
		d.envelopes.inferred = datum.Type
	case err == nil && IsEnvelope(datum.Type):
		d.envelopes.declared = d.envelopes.declared[afterField].Fields
		return datum, nil
	}
	switch {
	case err != nil || !datum.Value.Valid:
		return Datum{}, err
	case datum.Type.Kind != typed.Struct:
		return Datum{}, errNoRow
	}
	return d.wrap(datum, a), nil
}

// Declarations returns those of the last envelope's columns, by name. It is nil for Protobuf and
// JSON Schema, and without a schema.
func (d *Decoder) Declarations() map[string]typed.Declaration { return d.envelopes.declared }

// Key decodes the key of a record of Debezium, like [Decoder.Envelope]. It is null or has a type.
func (d *Decoder) Key(ctx context.Context, r *Record, a *typed.Arena) (Datum, error) {
	datum, plain, err := d.decodeStrict(ctx, &d.key, r.Key, r.header(d.key.header), a)
	if err != nil || plain == nil {
		return datum, err
	}
	if plain.Type() != fastjson.TypeObject {
		return Datum{}, errPlainKey
	}
	if d.key.inference == nil {
		d.key.inference = newInference(typed.Type{}, true)
	}
	d.key.inference.shape.Add(plain)
	c := d.key.inference.compiled()
	v, rest, err := d.reader.ReadAll(c.plan, plain, a)
	if rest.Valid {
		return Datum{}, errKeyTypes
	}
	return Datum{&c.typ, v}, err
}

// decodeStrict decodes a key or an envelope that has a schema. If it has none, plain is its tree.
func (d *Decoder) decodeStrict(ctx context.Context, p *part, data, header []byte, a *typed.Arena) (_ Datum, plain *fastjson.Value, _ error) {
	if data == nil {
		return Datum{}, nil, nil
	}
	if id, payload, hasID := split(data, header, a); hasID {
		a.Omitted = false
		datum, err := d.decodeByID(ctx, p, id, payload, a)
		if err == nil && a.Omitted {
			err = fmt.Errorf("schema %v does not declare all of its fields", id)
		}
		return datum, nil, err
	}
	payload, c, err := p.connect.parse(&d.reader, data)
	switch {
	case err != nil || payload.Type() == fastjson.TypeNull:
		return Datum{}, nil, err
	case c == nil:
		return Datum{}, payload, nil
	case c.err != nil:
		return Datum{}, nil, c.err
	case p == &d.envelope:
		d.envelopes.declared = c.declared
	}
	datum, err := d.readJSON(p, c, payload, a)
	return datum, nil, err
}

// inferEnvelope gives both images the same type.
func (d *Decoder) inferEnvelope(j *fastjson.Value, a *typed.Arena) (Datum, error) {
	if d.envelopes.source == nil {
		d.envelopes.source = newInference(typed.Type{}, true)
	}
	row, source := d.inferred(&d.envelope), d.envelopes.source
	parts := [...]struct {
		*inference
		tree *fastjson.Value
	}{{row, j.Get(afterField)}, {row, j.Get(beforeField)}, {source, j.Get(sourceField)}}
	for _, p := range parts {
		if p.tree != nil {
			p.shape.Add(p.tree)
		}
	}
	items := append(a.Values(2 + len(parts))[:0], typed.BytesValue(a.Copy(j.GetStringBytes(opField))))
	for _, p := range parts {
		var datum Datum
		if p.tree != nil && p.tree.Type() != fastjson.TypeNull {
			var err error
			if datum, err = p.read(&d.reader, p.tree, a); err != nil {
				return Datum{}, fmt.Errorf("a part of the envelope: %w", err)
			}
		}
		items = append(items, datum.Value)
	}
	items = append(items, typed.IntValue(j.GetInt64(timeField)))
	d.envelopes.inferred = row.compiled().extendedType()
	before, old := j.Get(beforeField), items[2].Items
	for i, v := range old {
		if isExtra := i == len(old)-1; isExtra || !v.Valid && !before.Exists(d.envelopes.inferred.Fields[i].Name) {
			d.envelopes.absent = append(d.envelopes.absent, i)
		}
	}
	return Datum{d.envelopeType(d.envelopes.inferred, source.compiled().extendedType()), typed.ItemsValue(items)}, nil
}

// wrap returns the envelope of a flattened record.
func (d *Decoder) wrap(row Datum, a *typed.Arena) Datum {
	op := "u"
	if i := row.Type.Index(deletedField); i >= 0 && (string(row.Value.Items[i].Bytes) == "true" || row.Value.Items[i].Int == 1) {
		op = "d"
	}
	return Datum{d.envelopeType(row.Type, nil), typed.ItemsValue(append(a.Values(2)[:0], typed.StringValue(op, a), row.Value))}
}

// envelopeType returns the same pointer for the same parts.
func (d *Decoder) envelopeType(row, source *typed.Type) *typed.Type {
	key := [2]*typed.Type{row, source}
	t, ok := d.envelopes.types.get(key)
	if ok {
		return t
	}
	fields := []typed.Field{{Name: opField, Type: typed.Type{Kind: typed.String}}, {Name: afterField, Type: *row}}
	if source != nil {
		fields = append(fields, typed.Field{Name: beforeField, Type: *row}, typed.Field{Name: sourceField, Type: *source},
			typed.Field{Name: timeField, Type: typed.Type{Kind: typed.Long}})
	}
	t = &typed.Type{Kind: typed.Struct, Fields: fields}
	d.envelopes.types.put(key, t, countFields(*row))
	return t
}

// Inferred reports whether the last envelope had no schema.
func (d *Decoder) Inferred() bool { return d.envelopes.inferred != nil }

// Absent returns the positions of the columns that the last envelope's old row may lack. Without a
// schema its type has all columns so far, also dropped ones, whose values may be in [ExtraColumn].
func (d *Decoder) Absent() []int { return d.envelopes.absent }
