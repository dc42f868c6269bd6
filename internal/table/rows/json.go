package rows

import (
	"errors"
	"slices"
	"strings"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typedjson"
)

// ExtraColumn has the parts of a JSON value that fit no other column.
const ExtraColumn = "_extra"

var extraField = typed.Field{Name: ExtraColumn, Type: typed.Type{Kind: typed.String}, Doc: "The values that fit no other column, as JSON."}

var errNoObject = errors.New("the text is not a JSON object")

// valueFields returns the fields that values of a type add to a row.
func valueFields(t typed.Type) []typed.Field {
	if t.Kind == typed.Struct {
		return t.Fields
	}
	return []typed.Field{{Name: ValueColumn, Type: t}}
}

// extendedType returns the type of c with ExtraColumn.
func (c *compiled) extendedType() *typed.Type {
	if c.extended.Kind == 0 {
		c.extended = typed.Type{Kind: typed.Struct, Fields: append(slices.Clip(valueFields(c.typ)), extraField)}
	}
	return &c.extended
}

// withExtra returns a value of c and its rest as one Datum.
func (c *compiled) withExtra(v, rest typed.Value, a *typed.Arena) Datum {
	items := a.Values(len(c.extendedType().Fields))
	if c.typ.Kind == typed.Struct {
		copy(items, v.Items)
	} else {
		items[0] = v
	}
	items[len(items)-1] = rest
	return Datum{&c.extended, typed.ItemsValue(items)}
}

// readJSON reads a tree by the plan of c. A table gets ExtraColumn only when a value needs it.
func (d *Decoder) readJSON(p *part, c *compiled, j *fastjson.Value, a *typed.Arena) (Datum, error) {
	if p.strict {
		v, err := d.reader.Read(c.plan, j, a)
		return Datum{&c.typ, v}, err
	}
	v, rest, err := d.reader.ReadAll(c.plan, j, a)
	if rest.Valid {
		return c.withExtra(v, rest, a), err
	}
	return Datum{&c.typ, v}, err
}

// An inference types JSON objects that have no schema.
type inference struct {
	shape   *typedjson.Shape
	current *compiled // of the shape's last plan
}

// newInference continues with the columns of a table, so the table's schema is all of its state.
func newInference(table typed.Type, flat bool) *inference {
	own := func(c typed.Field) bool {
		return c.Name == ExtraColumn || typed.Type{Fields: recordFields}.Index(c.Name) >= 0
	}
	field := func(member string) string {
		if strings.EqualFold(member, ExtraColumn) {
			return ""
		}
		return stemOfField(member)
	}
	table = fieldsOfColumns(typed.Type{Kind: typed.Struct, Fields: slices.DeleteFunc(slices.Clone(table.Fields), own)})
	return &inference{shape: typedjson.NewShape(table.Fields, typedjson.ShapeOptions{Flat: flat, Field: field})}
}

// fieldsOfColumns returns the type whose values go to the columns of t. Of several columns of one
// field it takes the one with the field's name, or else the first.
func fieldsOfColumns(t typed.Type) typed.Type {
	columns, positions := t.Fields, map[string]int{}
	t.Fields = nil
	for _, c := range columns {
		f := typed.Field{Name: stemOfColumn(c.Name), Type: fieldsOfColumns(c.Type)}
		if at, seen := positions[f.Name]; !seen {
			positions[f.Name], t.Fields = len(t.Fields), append(t.Fields, f)
		} else if f.Name == c.Name {
			t.Fields[at] = f
		}
	}
	return t
}

// compiled returns the same pointer until the shape changes.
func (i *inference) compiled() *compiled {
	if plan := i.shape.Plan(); i.current == nil || i.current.plan != plan {
		i.current = newCompiled(plan)
	}
	return i.current
}

// read returns an object with its ExtraColumn, after adding its new fields to the shape.
func (i *inference) read(r *typedjson.Reader, j *fastjson.Value, a *typed.Arena) (Datum, error) {
	if j.Type() != fastjson.TypeObject {
		return Datum{}, errNoObject
	}
	c := i.compiled()
	v, rest, err := r.ReadAll(c.plan, j, a)
	if rest.Valid {
		if i.shape.Add(j); i.compiled() != c {
			c = i.current
			v, rest, err = r.ReadAll(c.plan, j, a)
		}
	}
	return c.withExtra(v, rest, a), err
}

// decodeJSON decodes a value that has no schema id, and whose table names no subject.
func (d *Decoder) decodeJSON(data []byte, a *typed.Arena) (Datum, error) {
	asBytes := Datum{Value: typed.BytesValue(data)}
	if d.Values != JSON && (d.Values != Connect || !beginsWithSchema(data)) {
		return asBytes, nil
	}
	payload, c, err := d.value.connect.parse(&d.reader, data)
	switch {
	case err == nil && payload.Type() == fastjson.TypeNull:
		return Datum{}, nil
	case c != nil && c.err != nil:
		return Datum{}, c.err
	case c != nil:
		return d.readJSON(&d.value, c, payload, a)
	case d.Values != JSON:
		return asBytes, nil
	case err != nil:
		return Datum{}, err
	}
	return d.inferred(&d.value).read(&d.reader, payload, a)
}

// inferred returns the inference of a part. A database's columns are not nested, so that of a
// strict part is flat.
func (d *Decoder) inferred(p *part) *inference {
	if p.inference == nil {
		p.inference = newInference(d.Table, p.strict)
	}
	return p.inference
}

// Study shows the Decoder a record before it decodes any. If the values are [JSON], their fields
// become doubles if any studied value has a fraction, and not only if the first has.
func (d *Decoder) Study(r *Record) {
	if d.Values != JSON {
		return
	}
	if payload, c, err := d.value.connect.parse(&d.reader, r.Value); err == nil && c == nil {
		d.inferred(&d.value).shape.Add(payload)
	}
}
