package change

import (
	"slices"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

// nullByDefault returns the columns that an envelope's schema declares as optional and without a
// default. It finds none in Protobuf and JSON Schema.
func (f *debezium) nullByDefault(envelope *typed.Type) map[string]bool {
	if s := f.decoder.Source(envelope); s != nil {
		return avroNullByDefault(s.Text(false))
	}
	names := map[string]bool{}
	if s := f.valueJSON.last; s != nil && envelope == &s.typ {
		row := s.parts[s.byName["after"]]
		for name, i := range row.byName {
			names[name] = row.parts[i].nullByDefault
		}
	}
	return names
}

func avroNullByDefault(text string) map[string]bool {
	names := map[string]bool{}
	envelope, _ := fastjson.Parse(text) // nil, which has no fields, unless it is JSON
	for _, image := range envelope.GetArray("fields") {
		if name := string(image.GetStringBytes("name")); name != "before" && name != "after" {
			continue
		}
		for _, row := range image.GetArray("type") { // The first image defines the type of both.
			for _, column := range row.GetArray("fields") {
				optional := slices.ContainsFunc(column.GetArray("type"), func(v *fastjson.Value) bool { return string(v.GetStringBytes()) == "null" })
				names[string(column.GetStringBytes("name"))] = optional && isNull(column.Get("default"))
			}
		}
	}
	return names
}
