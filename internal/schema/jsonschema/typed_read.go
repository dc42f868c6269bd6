package jsonschema

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/valyala/fastjson"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
)

const (
	// maxParsedValues bounds the parser's tree, in which a value takes about 100 bytes.
	maxParsedValues = typed.MaxValueBytes / 100
	// maxReaderBytes is how much text a reader parses before it is dropped. Each node of the parser
	// keeps the largest array that it ever held, so payloads of varying shapes add up.
	maxReaderBytes = 1 << 20
	// maxUncheckedWork bounds brackets × bytes of a text that is parsed before its syntax is known
	// to be valid. An error of fastjson quotes the rest of the text, and each level copies that.
	maxUncheckedWork = 1 << 18
)

type typedReader struct {
	parser  fastjson.Parser
	scratch []byte
	quota   typed.Quota
	parsed  int // bytes, of all payloads
}

var typedReaders = sync.Pool{New: func() any { return new(typedReader) }}

// Decode implements [typed.Decoder]. It checks only that values fit their types, and skips
// undeclared properties. It allocates only for an error, and once for each maxReaderBytes.
func (p *columnPlan) Decode(payload []byte, a *typed.Arena) (v typed.Value, _ error) {
	r := typedReaders.Get().(*typedReader)
	defer func() {
		r.quota = typed.Quota{}
		if r.parsed += len(payload); r.parsed <= maxReaderBytes {
			typedReaders.Put(r)
		}
	}()
	tree, err := r.parse(payload)
	if err != nil {
		return v, err
	}
	r.quota = a.Quota()
	return r.read(p, tree)
}

func (r *typedReader) parse(payload []byte) (*fastjson.Value, error) {
	if !utf8.Valid(payload) {
		return nil, errors.New("the text is not valid UTF-8")
	}
	if len(payload) > maxParsedValues && measure(payload).values > maxParsedValues {
		return nil, typed.ErrTooLarge
	}
	brackets := bytes.Count(payload, []byte("{")) + bytes.Count(payload, []byte("["))
	if int64(brackets)*int64(len(payload)) <= maxUncheckedWork || json.Valid(payload) {
		if tree, err := r.parser.ParseBytes(payload); err == nil {
			return tree, nil
		}
	}
	if err := syntaxError(payload); err != nil {
		return nil, fmt.Errorf("the text is %w", err)
	}
	return nil, fmt.Errorf("the text is nested more than %d deep", fastjson.MaxDepth)
}

func (r *typedReader) read(p *columnPlan, j *fastjson.Value) (v typed.Value, err error) {
	if r.quota.Exceeded() {
		return v, typed.ErrTooLarge
	}
	if p.asJSON {
		return r.json(j)
	}
	switch t, kind := j.Type(), p.base.Kind; {
	case t == fastjson.TypeNull:
		return v, nil
	case t == fastjson.TypeString:
		v, err = r.fromString(p, j.GetStringBytes())
	case t == fastjson.TypeNumber && p.decimal:
		return typed.ParseDecimal(r.text(j), p.typ, r.quota.Arena)
	case t == fastjson.TypeNumber:
		v, err = p.fromNumber(r.text(j))
	case kind == typed.Bool && (t == fastjson.TypeTrue || t == fastjson.TypeFalse):
		v = typed.BoolValue(t == fastjson.TypeTrue)
	case kind == typed.Struct && t == fastjson.TypeObject:
		v, err = r.properties(p, j.GetObject())
	case kind == typed.Map && t == fastjson.TypeObject:
		v, err = r.entries(p.parts[0], j.GetObject())
	case kind == typed.List && t == fastjson.TypeArray:
		v, err = r.items(p.parts[0], j.GetArray())
	default:
		err = p.misfit(t)
	}
	if err != nil || p.convert == nil {
		return v, err
	}
	return p.convert(v, r.quota.Arena)
}

func (p *columnPlan) misfit(t fastjson.Type) error {
	return fmt.Errorf("the JSON %s does not fit the type %s", t, p.typ.Kind)
}

// text returns the JSON of a value. It is valid until the next call.
func (r *typedReader) text(j *fastjson.Value) []byte {
	r.scratch = j.MarshalTo(r.scratch[:0])
	return r.scratch
}

// json must precede any call of j.Type. That unescapes a string, which fastjson would then print
// with Go's escapes.
func (r *typedReader) json(j *fastjson.Value) (typed.Value, error) {
	text := r.text(j)
	if string(text) == "null" {
		return typed.Value{}, nil
	}
	if !json.Valid(text) { // fastjson does not check numbers and escapes
		return typed.Value{}, errors.New("the value is not valid JSON")
	}
	return typed.BytesValue(r.quota.Copy(text)), nil
}

func (r *typedReader) fromString(p *columnPlan, s []byte) (typed.Value, error) {
	switch p.base.Kind {
	case typed.String:
		return typed.BytesValue(r.quota.Copy(s)), nil
	case typed.Binary:
		b, err := base64.StdEncoding.AppendDecode(r.quota.Bytes(len(s))[:0], s)
		return typed.BytesValue(b), err
	case typed.Float, typed.Double:
		if string(s) == "NaN" || string(s) == "Infinity" || string(s) == "-Infinity" { // as Jackson writes them
			return p.fromNumber(s)
		}
	}
	return typed.Value{}, p.misfit(fastjson.TypeString)
}

// fromNumber does not use fastjson's conversions, which do not round correctly.
func (p *columnPlan) fromNumber(text []byte) (typed.Value, error) {
	switch kind := p.base.Kind; kind {
	case typed.Int, typed.Long:
		if n, ok := typed.ParseLong(text); ok && (kind == typed.Long || n == int64(int32(n))) {
			return typed.IntValue(n), nil
		}
	case typed.Float:
		if f, err := strconv.ParseFloat(string(text), 32); err == nil {
			return typed.FloatValue(f), nil
		}
	case typed.Double:
		if f, err := strconv.ParseFloat(string(text), 64); err == nil {
			return typed.FloatValue(f), nil
		}
	}
	return typed.Value{}, p.misfit(fastjson.TypeNumber)
}

func (r *typedReader) properties(p *columnPlan, o *fastjson.Object) (_ typed.Value, err error) {
	items, next := r.quota.Values(len(p.parts)), 0
	o.Visit(func(name []byte, j *fastjson.Value) {
		i, declared := next, true // most producers keep the schema's order
		if i == len(items) || p.base.Fields[i].Name != string(name) {
			i, declared = p.index[string(name)]
		}
		if !declared || err != nil {
			return
		}
		if items[i], err = r.read(p.parts[i], j); err != nil {
			err = errorAt(clip(string(name)), err)
		}
		next = i + 1
	})
	return typed.ItemsValue(items), err
}

func (r *typedReader) entries(p *columnPlan, o *fastjson.Object) (_ typed.Value, err error) {
	items, ok := r.quota.Extend(nil, 2*o.Len())
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	rest := items
	o.Visit(func(key []byte, j *fastjson.Value) {
		if err != nil {
			return
		}
		rest[0] = typed.BytesValue(r.quota.Copy(key))
		if rest[1], err = r.read(p, j); err != nil {
			err = errorAt(fmt.Sprintf("[%q]", clip(string(key))), err)
		}
		rest = rest[2:]
	})
	return typed.MapValue(items, r.quota.Arena), err
}

func (r *typedReader) items(p *columnPlan, array []*fastjson.Value) (_ typed.Value, err error) {
	items, ok := r.quota.Extend(nil, len(array))
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	for i, j := range array {
		if items[i], err = r.read(p, j); err != nil {
			return typed.Value{}, errorAt(fmt.Sprintf("[%d]", i), err)
		}
	}
	return typed.ItemsValue(items), nil
}

// errorAt prepends a step to the path of an error.
func errorAt(step string, err error) error {
	m, ok := errors.AsType[*schema.MismatchError](err)
	if !ok {
		return &schema.MismatchError{Field: step, Reason: err.Error()}
	}
	if m.Field != "" && m.Field[0] != '[' {
		step += "."
	}
	m.Field = step + m.Field
	return m
}
