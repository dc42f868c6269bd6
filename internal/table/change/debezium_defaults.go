package change

import (
	"cmp"
	"slices"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

// A declaration is what a schema says of a column, beside its type in the table.
type declaration struct {
	logical       string // Kafka Connect's name of the type
	nullByDefault bool   // it is optional, and has no default
}

func (d declaration) column(f typed.Field) Column {
	c := Column{Name: columnName(f.Name), Filled: !d.nullByDefault}
	if f.Type.Kind == typed.Float || d.logical == "io.debezium.time.Timestamp" || d.logical == "io.debezium.time.Time" {
		c.Form.Precision = -1 // beside a double, or microseconds
	}
	return c
}

// declarations returns those of an envelope's columns, by name. It finds none in Protobuf and JSON
// Schema.
func (f *debezium) declarations(envelope *typed.Type) map[string]declaration {
	if s := f.decoder.Source(envelope); s != nil {
		return avroDeclarations(s.Text(false))
	}
	names := map[string]declaration{}
	for name, d := range f.decoder.Declarations() {
		names[name] = declaration{d.Logical, d.Optional && !d.HasDefault}
	}
	return names
}

func avroDeclarations(text string) map[string]declaration {
	names := map[string]declaration{}
	envelope, _ := fastjson.Parse(text) // nil, which has no fields, unless it is JSON
	for _, image := range envelope.GetArray("fields") {
		if name := string(image.GetStringBytes("name")); name != "before" && name != "after" {
			continue
		}
		for _, row := range image.GetArray("type") { // The first image defines the type of both.
			for _, column := range row.GetArray("fields") {
				optional := slices.ContainsFunc(column.GetArray("type"), func(v *fastjson.Value) bool { return string(v.GetStringBytes()) == "null" })
				logical := string(column.GetStringBytes("type", "connect.name"))
				for _, branch := range column.GetArray("type") {
					logical = cmp.Or(logical, string(branch.GetStringBytes("connect.name")))
				}
				names[string(column.GetStringBytes("name"))] = declaration{logical, optional && isNull(column.Get("default"))}
			}
		}
	}
	return names
}
