package change

import (
	"cmp"
	"slices"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// zeroUUID is Debezium's default for a function such as gen_random_uuid().
const zeroUUID = "00000000-0000-0000-0000-000000000000"

// declaredColumn returns what a schema says of a column.
//
// For a function, Debezium declares a zero. That of a time or a UUID is hardly meant. Other zeros
// are the commonest constants, so they are taken as such, until an old row says otherwise.
func declaredColumn(f typed.Field, d rows.Declaration) Column {
	c := Column{Name: columnName(f.Name), Filled: !d.Optional || d.HasDefault, Default: constantOf(d.Default)}
	isTime := rows.HasTime(f.Type) || d.Logical == "io.debezium.time.Time" || d.Logical == "io.debezium.time.MicroTime"
	if isTime && d.Default.Int == 0 || string(d.Default.Bytes) == zeroUUID {
		c.Default = Constant{}
	}
	if f.Type.Kind == typed.Float || d.Logical == "io.debezium.time.Timestamp" || d.Logical == "io.debezium.time.Time" {
		c.Form.Precision = -1 // beside a double, or microseconds
	}
	return c
}

// declarations returns those of an envelope's columns, by name. It finds none in Protobuf and JSON
// Schema.
func (f *debezium) declarations(envelope, row *typed.Type) map[string]rows.Declaration {
	if s := f.decoder.Source(envelope); s != nil {
		return avroDeclarations(s.Text(false), row)
	}
	return f.decoder.Declarations()
}

func avroDeclarations(text string, row *typed.Type) map[string]rows.Declaration {
	names := map[string]rows.Declaration{}
	envelope, _ := fastjson.Parse(text) // nil, which has no fields, unless it is JSON
	for _, image := range envelope.GetArray("fields") {
		if name := string(image.GetStringBytes("name")); name != "before" && name != "after" {
			continue
		}
		for _, record := range image.GetArray("type") { // The first image defines the type of both.
			for _, column := range record.GetArray("fields") {
				name := string(column.GetStringBytes("name"))
				if i := row.Index(name); i >= 0 {
					names[name] = avroDeclaration(column, row.Fields[i].Type)
				}
			}
		}
	}
	return names
}

func avroDeclaration(column *fastjson.Value, t typed.Type) rows.Declaration {
	d := rows.Declaration{
		Optional: slices.ContainsFunc(column.GetArray("type"), func(v *fastjson.Value) bool { return string(v.GetStringBytes()) == "null" }),
		Logical:  string(column.GetStringBytes("type", "connect.name")), HasDefault: !isNull(column.Get("default")),
	}
	for _, branch := range column.GetArray("type") {
		d.Logical = cmp.Or(d.Logical, string(branch.GetStringBytes("connect.name")))
	}
	if d.HasDefault {
		d.Default = avroDefault(column.Get("default"), t, d.Logical)
	}
	return d
}

// avroDefault returns null for a logical type that may need a conversion.
func avroDefault(j *fastjson.Value, t typed.Type, logical string) (v typed.Value) {
	var a typed.Arena
	ok := true
	switch {
	case t.Kind == typed.Decimal:
		if v, ok = parseLatin1(j.GetStringBytes(), &a); ok {
			v, _ = typed.DecimalValue(v.Bytes, t.Scale, t, &a)
		}
	case logical != "" && logical != "io.debezium.data.Enum" && logical != "io.debezium.data.Json":
	case t.Kind == typed.Bool:
		v = typed.BoolValue(j.GetBool())
	case t.Kind == typed.String:
		v = typed.BytesValue(j.GetStringBytes())
	default:
		v, ok = parseNumber(t.Kind, j.MarshalTo(nil))
	}
	if !ok {
		return typed.Value{}
	}
	return v
}
