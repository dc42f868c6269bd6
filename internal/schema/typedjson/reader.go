package typedjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fastjson"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
)

// A Reader parses JSON, and reads it by a [Plan]. The zero Reader is ready for use, by one
// goroutine. The values that it returns live in the caller's arena.
type Reader struct {
	parser
	scratch []byte
	quota   typed.Quota
	// With keep, reading a value appends to rest the JSON of its parts that the result lacks.
	keep bool
	rest []byte
}

// Read returns the typed value of a tree. It checks only that values fit their types, and skips
// undeclared members.
func (r *Reader) Read(p *Plan, j *fastjson.Value, a *typed.Arena) (v typed.Value, _ error) {
	r.quota, r.keep = a.Quota(), false
	defer r.release()
	err := r.read(p, j, &v)
	return v, err
}

// ReadAll is like Read, but loses nothing. A part of the tree that does not fit its type is null in
// v. rest has those parts and the undeclared members at their paths, as JSON in a String, or is
// null. An array that has such a part is in rest as a whole. Members that are null are left out.
//
// The error says that the tree as a whole does not fit, or is [typed.ErrTooLarge].
func (r *Reader) ReadAll(p *Plan, j *fastjson.Value, a *typed.Arena) (v, rest typed.Value, err error) {
	r.quota, r.keep, r.rest = a.Quota(), true, r.rest[:0]
	defer r.release()
	if err = r.read(p, j, &v); err == nil && len(r.rest) > 0 {
		rest = typed.BytesValue(a.Copy(r.rest))
	}
	return v, rest, err
}

// release lets a Reader in a pool keep no arena alive.
func (r *Reader) release() { r.quota = typed.Quota{} }

// read sets v, which is null at first. Returning a Value would take a third more time.
func (r *Reader) read(p *Plan, j *fastjson.Value, v *typed.Value) (err error) {
	if r.quota.Exceeded() {
		return typed.ErrTooLarge
	}
	if p.asJSON {
		*v, err = r.json(j)
		return err
	}
	switch t := j.Type(); {
	case t == fastjson.TypeNull:
		return nil
	case t == fastjson.TypeString && p.base == typed.String:
		v.Valid, v.Bytes = true, r.quota.Copy(j.GetStringBytes())
	case t == fastjson.TypeString:
		*v, err = r.fromString(p, j.GetStringBytes())
	case t == fastjson.TypeNumber && p.decimal:
		*v, err = typed.ParseDecimal(r.text(j), p.typ, r.quota.Arena)
		return err
	case t == fastjson.TypeNumber:
		v.Valid = true
		v.Int, err = p.fromNumber(r.text(j))
	case p.base == typed.Bool && (t == fastjson.TypeTrue || t == fastjson.TypeFalse):
		*v = typed.BoolValue(t == fastjson.TypeTrue)
	case p.base == typed.Struct && t == fastjson.TypeObject:
		*v, err = r.members(p, j.GetObject())
	case p.base == typed.Map && t == fastjson.TypeObject && p.parts[0].base == typed.String:
		*v, err = r.entries(p, j.GetObject())
	case (p.base == typed.List || p.base == typed.Map && p.parts[0].base != typed.String) && t == fastjson.TypeArray:
		*v, err = r.items(p, j)
	case p.orJSON && (t == fastjson.TypeObject || t == fastjson.TypeArray):
		r.scratch = appendJSON(r.scratch[:0], j)
		*v = typed.BytesValue(r.quota.Copy(r.scratch))
	default:
		err = p.misfit(t)
	}
	if err == nil && p.convert != nil {
		*v, err = p.convert(*v, r.quota.Arena)
	}
	return err
}

// part is read for a part of a nested value, which may go to the rest.
func (r *Reader) part(p *Plan, j *fastjson.Value, v *typed.Value) error {
	mark := len(r.rest)
	err := r.read(p, j, v)
	if err == nil || !r.keep || errors.Is(err, typed.ErrTooLarge) {
		return err
	}
	*v, r.rest = typed.Value{}, appendJSON(r.rest[:mark], j)
	return nil
}

// nameRest makes a member of what was added to the rest since mark.
func (r *Reader) nameRest(mark int, name []byte) {
	r.scratch = append(appendString(append(r.scratch[:0], ','), name), ':')
	r.rest = slices.Insert(r.rest, mark, r.scratch...)
}

func (p *Plan) misfit(t fastjson.Type) error {
	return fmt.Errorf("the JSON %s does not fit the type %s", t, p.typ.Kind)
}

// text returns the JSON of a value. It is valid until the next call.
func (r *Reader) text(j *fastjson.Value) []byte {
	r.scratch = j.MarshalTo(r.scratch[:0])
	return r.scratch
}

// json must precede any call of j.Type. That unescapes a string, which fastjson would then print
// with Go's escapes.
func (r *Reader) json(j *fastjson.Value) (typed.Value, error) {
	text := r.text(j)
	if string(text) == "null" {
		return typed.Value{}, nil
	}
	if !json.Valid(text) { // fastjson does not check numbers and escapes
		return typed.Value{}, errors.New("the value is not valid JSON")
	}
	return typed.BytesValue(r.quota.Copy(text)), nil
}

func (r *Reader) fromString(p *Plan, s []byte) (typed.Value, error) {
	switch p.base {
	case typed.Binary:
		b, err := base64.StdEncoding.AppendDecode(r.quota.Bytes(len(s))[:0], s)
		return typed.BytesValue(b), err
	case typed.Float, typed.Double:
		if string(s) == "NaN" || string(s) == "Infinity" || string(s) == "-Infinity" { // as Jackson writes them
			bits, err := p.fromNumber(s)
			return typed.IntValue(bits), err
		}
	}
	return typed.Value{}, p.misfit(fastjson.TypeString)
}

// fromNumber returns [typed.Value.Int]. fastjson's conversions do not round correctly.
func (p *Plan) fromNumber(text []byte) (int64, error) {
	switch p.base {
	case typed.Int, typed.Long:
		if n, ok := typed.ParseLong(text); ok && (p.base == typed.Long || n == int64(int32(n))) {
			return n, nil
		}
	case typed.Float:
		if f, err := strconv.ParseFloat(string(text), 32); err == nil {
			return typed.FloatValue(f).Int, nil
		}
	case typed.Double:
		if f, err := strconv.ParseFloat(string(text), 64); err == nil && (!p.exact || keepsDigits(f, text)) {
			return typed.FloatValue(f).Int, nil
		}
	}
	return 0, p.misfit(fastjson.TypeNumber)
}

// keepsDigits reports whether f, which was parsed from text, prints with the same digits: in its
// shortest form, or with as many as the text has.
func keepsDigits(f float64, text []byte) bool {
	const safeDigits = 15 // a double keeps any number with so many, within its range
	if len(text) <= safeDigits && !bytes.ContainsAny(text, "eE") {
		return true
	}
	var a, b, c [32]byte
	want := significantDigits(a[:0], text)
	printsSo := func(precision int) bool {
		return bytes.Equal(want, significantDigits(b[:0], strconv.AppendFloat(c[:0], f, 'e', precision, 64)))
	}
	return printsSo(-1) || len(want) < len(a) && printsSo(len(want)-1)
}

// significantDigits appends the digits of a number's mantissa, without zeros at either end.
func significantDigits(digits, number []byte) []byte {
	for _, c := range number {
		if c == 'e' || c == 'E' {
			break
		}
		if '0' <= c && c <= '9' {
			digits = append(digits, c)
		}
	}
	return bytes.Trim(digits, "0")
}

func (r *Reader) members(p *Plan, o *fastjson.Object) (_ typed.Value, err error) {
	items, next, start := r.quota.Values(len(p.parts)), 0, len(r.rest)
	fields := p.typ.Fields
	if p.convert != nil { // The type is not the struct that is read.
		fields = nil
	}
	o.Visit(func(name []byte, j *fastjson.Value) {
		i, declared := next, true // most producers keep the schema's order
		if i >= len(fields) || fields[i].Name != string(name) {
			i, declared = p.index[string(name)]
		}
		mark := len(r.rest)
		switch {
		case err != nil:
		case declared && (!r.keep || !items[i].Valid): // An object can repeat a name.
			if items[i].Valid {
				items[i] = typed.Value{}
			}
			if err = r.part(p.parts[i], j, &items[i]); err != nil {
				err = errorAt(fmt.Sprintf("%.200s", name), err)
			}
			next = i + 1
		case r.keep && j.Type() != fastjson.TypeNull:
			r.rest = appendJSON(r.rest, j)
		}
		if len(r.rest) > mark {
			r.nameRest(mark, name)
		}
	})
	if len(r.rest) > start {
		r.rest = enclose(r.rest, start, '{', '}')
	}
	return typed.ItemsValue(items), err
}

func (r *Reader) entries(p *Plan, o *fastjson.Object) (_ typed.Value, err error) {
	items, ok := r.quota.Extend(nil, 2*o.Len())
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	pair, start := items, len(r.rest)
	o.Visit(func(key []byte, j *fastjson.Value) {
		if err != nil {
			return
		}
		mark := len(r.rest)
		if pair[0] = typed.BytesValue(r.quota.Copy(key)); p.parts[0].convert != nil {
			pair[0], err = p.parts[0].convert(pair[0], r.quota.Arena)
		}
		if err == nil {
			err = r.part(p.parts[1], j, &pair[1])
		}
		if pair = pair[2:]; err != nil {
			err = errorAt(fmt.Sprintf("[%.200q]", key), err)
		} else if len(r.rest) > mark {
			r.nameRest(mark, key)
		}
	})
	if len(r.rest) > start {
		r.rest = enclose(r.rest, start, '{', '}')
	}
	return typed.MapValue(items, r.quota.Arena), err
}

// items reads a list, or a map that is written as a list of pairs.
func (r *Reader) items(p *Plan, j *fastjson.Value) (_ typed.Value, err error) {
	array, start := j.GetArray(), len(r.rest)
	items, ok := r.quota.Extend(nil, len(p.parts)*len(array))
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	for i, item := range array {
		if p.base == typed.List {
			err = r.part(p.parts[0], item, &items[i])
		} else {
			err = r.pair(p, item.GetArray(), items[2*i:])
		}
		if err != nil {
			return typed.Value{}, errorAt(fmt.Sprintf("[%d]", i), err)
		}
	}
	if len(r.rest) > start {
		r.rest = appendJSON(r.rest[:start], j)
	}
	if p.base == typed.Map {
		return typed.MapValue(items, r.quota.Arena), nil
	}
	return typed.ItemsValue(items), nil
}

func (r *Reader) pair(p *Plan, pair []*fastjson.Value, into []typed.Value) error {
	if len(pair) != 2 || pair[0].Type() == fastjson.TypeNull {
		return errors.New("the entry of a map is not a key and a value")
	}
	if err := r.read(p.parts[0], pair[0], &into[0]); err != nil {
		return err
	}
	return r.part(p.parts[1], pair[1], &into[1])
}

// errorAt prepends a step to the path of an error.
func errorAt(step string, err error) error {
	m, ok := errors.AsType[*schema.MismatchError](err)
	switch {
	case errors.Is(err, typed.ErrTooLarge): // It is no fault of the part at which it is noticed.
		return err
	case !ok:
		return &schema.MismatchError{Field: step, Reason: err.Error()}
	case m.Field != "" && m.Field[0] != '[':
		step += "."
	}
	m.Field = step + m.Field
	return m
}
