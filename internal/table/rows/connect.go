package rows

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typedjson"
)

// maxConnectDepth keeps a schema's levels within Parquet's.
const maxConnectDepth = 32

var connectKinds = map[string]typed.Kind{
	"boolean": typed.Bool, "int8": typed.Int, "int16": typed.Int, "int32": typed.Int, "int64": typed.Long,
	"float": typed.Float, "double": typed.Double, "string": typed.String, "bytes": typed.Binary,
	"struct": typed.Struct, "array": typed.List, "map": typed.Map,
}

// connectParser parses JSON that may have its schema, as Kafka Connect's JsonConverter writes it
// with schemas.enable=true.
type connectParser struct {
	schemas cache[string, *compiled] // by prefix
	// The schema is most of a record and seldom changes, so it is compared instead of parsed.
	prefix []byte // what the converter writes before a payload of last
	last   *compiled
}

// parse returns the payload and its schema. Without a schema the payload is all of data, unless the
// converter has written the schema as null.
func (c *connectParser) parse(r *typedjson.Reader, data []byte) (*fastjson.Value, *compiled, error) {
	if rest, ok := bytes.CutPrefix(data, c.prefix); ok && c.last != nil && bytes.HasSuffix(rest, []byte("}")) {
		if payload, err := r.Parse(rest[:len(rest)-1]); err == nil {
			return payload, c.last, nil
		}
	}
	root, err := r.Parse(data)
	if err != nil || root.Type() != fastjson.TypeObject || root.GetObject().Len() != 2 {
		return root, nil, err
	}
	schema, payload := root.Get("schema"), root.Get("payload")
	switch {
	case schema == nil || payload == nil:
		return root, nil, nil
	case schema.Type() == fastjson.TypeNull:
		return payload, nil, nil
	case connectKinds[string(schema.GetStringBytes("type"))] == 0:
		return root, nil, nil
	}
	c.prefix = append(schema.MarshalTo(append(c.prefix[:0], `{"schema":`...)), `,"payload":`...)
	var known bool
	if c.last, known = c.schemas.get(string(c.prefix)); !known {
		plan, declared, err := compileConnect(r, schema, 0)
		if c.last = (&compiled{err: err}); err == nil {
			c.last = newCompiled(plan)
			c.last.declared = declared.Fields
		}
		const bytesOfField = 100 // what the cache takes a field for
		c.schemas.put(string(c.prefix), c.last, countFields(c.last.typ)+len(c.prefix)/bytesOfField)
	}
	return payload, c.last, nil
}

// beginsWithSchema reports cheaply whether data may be from JsonConverter, with a schema.
func beginsWithSchema(data []byte) bool {
	const space = " \t\r\n"
	for _, token := range [...]string{"{", `"schema"`, ":"} {
		var ok bool
		if data, ok = bytes.CutPrefix(bytes.TrimLeft(data, space), []byte(token)); !ok {
			return false
		}
	}
	return !bytes.HasPrefix(bytes.TrimLeft(data, space), []byte(`"`))
}

// compileConnect returns a plan that does not replace null with the schema's default: a database
// has a NULL then. Source: JsonConverter.
func compileConnect(r *typedjson.Reader, schema *fastjson.Value, depth int) (*typedjson.Plan, typed.Declaration, error) {
	d := typed.Declaration{Logical: string(schema.GetStringBytes("name")), Optional: schema.GetBool("optional")}
	parameters := map[string]string{}
	schema.GetObject("parameters").Visit(func(key []byte, v *fastjson.Value) { parameters[string(key)] = string(v.GetStringBytes()) })
	if depth > maxConnectDepth {
		return nil, d, fmt.Errorf("the schema is nested more than %d deep", maxConnectDepth)
	}
	var plan *typedjson.Plan
	var err error
	switch kind := connectKinds[string(schema.GetStringBytes("type"))]; kind {
	case 0:
		err = fmt.Errorf("the schema has the unknown type %.50q", schema.GetStringBytes("type"))
	case typed.List:
		if plan, _, err = compileConnect(r, schema.Get("items"), depth+1); err == nil {
			plan = typedjson.List(plan)
		}
	case typed.Map:
		plan, err = compileConnectMap(r, schema, depth)
	case typed.Struct:
		plan, d.Fields, err = compileConnectStruct(r, schema, depth)
	default:
		plan = typedjson.Scalar(typed.Type{Kind: kind})
	}
	if err != nil {
		return nil, d, err
	}
	if logical, ok := typed.Connect(d.Logical, parameters, plan.Type()); ok {
		plan = plan.As(logical, d.Logical == typed.ConnectDecimal) // A number is from decimal.format=NUMERIC.
	}
	if j := schema.Get("default"); j != nil && j.Type() != fastjson.TypeNull {
		d.HasDefault = true
		if v, err := r.Read(plan, j, new(typed.Arena)); err == nil {
			d.Default = v
		}
	}
	return plan, d, nil
}

func compileConnectMap(r *typedjson.Reader, schema *fastjson.Value, depth int) (*typedjson.Plan, error) {
	key, _, err := compileConnect(r, schema.Get("keys"), depth+1)
	if err != nil {
		return nil, err
	}
	if key.Type().Kind.Nested() {
		return nil, errors.New("the schema has a map whose keys are not primitive")
	}
	value, _, err := compileConnect(r, schema.Get("values"), depth+1)
	if err != nil {
		return nil, err
	}
	return typedjson.Map(key, value), nil
}

func compileConnectStruct(r *typedjson.Reader, schema *fastjson.Value, depth int) (*typedjson.Plan, map[string]typed.Declaration, error) {
	var fields []typed.Field
	var parts []*typedjson.Plan
	declarations := map[string]typed.Declaration{}
	for _, f := range schema.GetArray("fields") {
		part, declared, err := compileConnect(r, f, depth+1)
		if err != nil {
			return nil, nil, err
		}
		name := string(f.GetStringBytes("field"))
		fields = append(fields, typed.Field{Name: name, Doc: string(f.GetStringBytes("doc"))})
		parts, declarations[name] = append(parts, part), declared
	}
	return typedjson.Struct(fields, parts), declarations, nil
}
