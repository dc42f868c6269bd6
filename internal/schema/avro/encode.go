package avro

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

// The budget of an encoder bounds its time and output, which defaults and nested unions can make
// exponential. Each value costs valueCost and its length.
const (
	baseBudget    = 4 << 20
	budgetPerByte = 256
	valueCost     = 16
)

type encoder struct {
	out     []byte
	budget  int64
	sawTag  bool // of a union
	inexact int  // how many numbers in out were rounded
	// cautious refuses a value that several branches of a union take, and text as the bytes of a
	// logical type. It is set if the form is not known.
	cautious bool
	locating bool // refuses the first tag or bytes in avroForm, to name the field where forms differ
}

func appendSized[T string | []byte](out []byte, b T) []byte {
	return append(binary.AppendVarint(out, int64(len(b))), b...)
}

func (e *encoder) long(n int64) { e.out = binary.AppendVarint(e.out, n) }

func (e *encoder) value(t *node, v any, f form, depth int) *mismatch {
	if e.budget -= valueCost; e.budget < 0 {
		return mismatchf("the value is too complex, with its defaults and unions")
	}
	if o, ok := v.(*jsontree.Object); ok && len(o.Repeated) > 0 && f != defaultForm {
		return mismatchf("it is set twice").in(fieldStep(o.Repeated[0]))
	}
	if t.kind == kindUnion {
		return e.union(t, v, f, depth)
	}
	if depth >= maxDepth {
		e.budget = -1 // so that no union tries another branch
		return tooDeep()
	}
	ok := false
	switch v := v.(type) {
	case nil:
		ok = t.kind == kindNull
	case bool:
		if ok = t.kind == kindBoolean; v {
			e.out = append(e.out, 1)
		} else {
			e.out = append(e.out, 0)
		}
	case javaDouble:
		ok = e.float(t, float64(v))
	case json.Number:
		e.budget -= int64(len(v))
		ok = e.number(t, v, f)
	case string:
		e.budget -= int64(len(v))
		if t.kind == kindBytes || t.kind == kindFixed {
			return e.byteString(t, v, f)
		}
		ok = e.string(t, v)
	case []any:
		if t.kind == kindArray {
			return e.array(t, v, f, depth+1)
		}
	case *jsontree.Object:
		switch t.kind {
		case kindRecord:
			return e.record(t, v, f, depth+1)
		case kindMap:
			return e.entries(t, v, f, depth+1)
		}
	}
	if !ok {
		return unexpected(t, v, f)
	}
	return nil
}

func unexpected(t *node, v any, f form) *mismatch {
	return &mismatch{reason: func() string { return describe(v) + " is not " + expected(t, f) }}
}

// expected describes the values of a type in a message.
func expected(t *node, f form) string {
	if l, ok := timeTypes[t.logical]; ok && l.kind == t.kind {
		return fmt.Sprintf("a %s such as %q", t.logical, l.format(0))
	}
	switch {
	case t.logical == "decimal" && f != defaultForm:
		return fmt.Sprintf("a decimal of precision %s and scale %d, written without quotes", describe(t.source.Members()["precision"]), t.scale)
	case t.logical == "uuid" && t.size == 16:
		return fmt.Sprintf("a uuid such as %q", schema.GUID{})
	case t.logical == "duration" && t.size == 12:
		return `a duration such as "P1M2DT3.000S"`
	case t.logical == "big-decimal" && t.kind == kindBytes:
		return "the bytes of a big-decimal"
	case t.kind == kindFixed && f != plainForm:
		return fmt.Sprintf("%d bytes, one for each character", t.size)
	case t.kind == kindBytes && f == plainForm:
		return "bytes in base64"
	case t.kind == kindFixed:
		return fmt.Sprintf("%d bytes in base64", t.size)
	case t.kind == kindEnum:
		return "a symbol of " + t.String()
	case t.kind == kindUnion:
		var labels []string
		for _, branch := range t.branches[:min(len(t.branches), 20)] {
			labels = append(labels, clip(branch.label()))
		}
		return "of any type in the union [" + strings.Join(labels, ", ") + "]"
	}
	return "of type " + clip(t.label())
}

// integer returns a number if k is int or long, and the number is in its range.
func integer(k kind, number json.Number) (int64, bool) {
	if k != kindInt && k != kindLong || len(number) > len("-9223372036854775808") {
		return 0, false
	}
	n, err := number.Int64()
	return n, err == nil && (k == kindLong || n == int64(int32(n)))
}

func (e *encoder) number(t *node, number json.Number, f form) bool {
	switch t.kind {
	case kindFloat, kindDouble:
		x, err := strconv.ParseFloat(string(number), floatBits(t.kind))
		if f != defaultForm && digits(string(number)) != digits(strconv.FormatFloat(x, 'e', -1, floatBits(t.kind))) {
			e.inexact++
		}
		return err == nil && e.float(t, x)
	case kindBytes, kindFixed:
		if t.logical != "decimal" {
			return false
		}
		b, ok := parseDecimal(t, number)
		e.budget -= int64(len(b))
		return ok && e.bytes(t, b)
	}
	n, ok := integer(t.kind, number)
	e.long(n)
	return ok
}

// digits returns the significant digits of a number.
func digits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

func floatBits(k kind) int {
	if k == kindFloat {
		return 32
	}
	return 64
}

func (e *encoder) float(t *node, x float64) bool {
	if t.kind == kindFloat {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(x)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(x))
	}
	return t.kind == kindFloat || t.kind == kindDouble
}

// nonFinite has the NaN of Java and C. That of Go has other bits.
var nonFinite = map[string]float64{"NaN": math.Float64frombits(0x7ff8 << 48), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1)}

func (e *encoder) string(t *node, s string) bool {
	switch t.kind {
	case kindString:
		e.out = appendSized(e.out, s)
		return true
	case kindEnum:
		i, ok := t.index[s]
		e.long(int64(i))
		return ok
	case kindFloat, kindDouble:
		x, ok := nonFinite[s]
		return ok && e.float(t, x)
	case kindInt, kindLong:
		l, ok := timeTypes[t.logical]
		if !ok {
			return false
		}
		n, ok := l.parse(humanize.StandardTime(s))
		e.long(n)
		return ok && (t.kind == kindLong || n == int64(int32(n)))
	}
	return false
}

func (e *encoder) bytes(t *node, b []byte) bool {
	if t.kind == kindBytes {
		e.long(int64(len(b)))
	}
	e.out = append(e.out, b...)
	return t.kind == kindBytes || len(b) == t.size
}

func (e *encoder) array(t *node, items []any, f form, depth int) *mismatch {
	if len(items) > 0 {
		e.long(int64(len(items)))
	}
	for i, item := range items {
		if m := e.value(t.items, item, f, depth); m != nil {
			return m.in(itemStep(int64(i)))
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) entries(t *node, o *jsontree.Object, f form, depth int) *mismatch {
	if len(o.Keys) > 0 {
		e.long(int64(len(o.Keys)))
	}
	for _, key := range o.Keys {
		e.budget -= int64(len(key))
		e.out = appendSized(e.out, key)
		if m := e.value(t.items, o.Members()[key], f, depth); m != nil {
			return m.in(keyStep(key))
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) record(t *node, o *jsontree.Object, f form, depth int) *mismatch {
	if f != defaultForm { // Java ignores unknown keys in a default
		for _, key := range o.Keys {
			e.budget--
			if _, ok := t.index[key]; !ok {
				return mismatchf("%s has no such field", t).in(fieldStep(key))
			}
		}
	}
	for _, field := range t.fields {
		var m *mismatch
		if v, ok := o.Members()[field.name]; ok {
			m = e.value(field.typ, v, f, depth)
		} else if !field.hasDefault {
			m = mismatchf("it is missing, and has no default")
		} else {
			m = e.value(field.typ, field.defaultValue, defaultForm, depth)
		}
		if m != nil {
			return m.in(fieldStep(field.name))
		}
	}
	return nil
}

// union writes the branch that a tag names, or else one that takes the value.
func (e *encoder) union(t *node, v any, f form, depth int) *mismatch {
	if o, ok := v.(*jsontree.Object); ok && f == avroForm && len(o.Keys) == 1 {
		if i, ok := t.index[o.Keys[0]]; ok {
			if e.locating {
				return ambiguousf("%s can be a key, or the tag of a union as in Avro's JSON encoding", describe(o.Keys[0]))
			}
			e.sawTag = true
			e.long(int64(i))
			return e.value(t.branches[i], o.Members()[o.Keys[0]], f, depth)
		}
	}
	return e.untagged(t, v, f, depth)
}

// untagged writes the first branch that takes a value without rounding a number in it, or else the
// first one that takes it. If none does, it reports the mismatch that lies deepest in the value.
func (e *encoder) untagged(t *node, v any, f form, depth int) *mismatch {
	start, inexact := len(e.out), e.inexact
	var best, rival *node       // rival takes the value as exactly as best does
	kept, exact := start, false // of best: its end, behind which other branches are tried
	var deepest *mismatch
	for _, wanted := range []fit{natural, reinterpreted, rounded} {
		for i, branch := range t.branches {
			competes := best != nil && e.cautious && otherMeaning(best, branch, v, f)
			if exact && !competes || wanted != fitOf(branch, v, f) {
				continue
			}
			e.long(int64(i))
			m := e.value(branch, v, f, depth)
			switch isExact := e.inexact == inexact; {
			case m != nil && (m.ambiguous || e.budget < 0):
				return m
			case m != nil:
				if len(m.path) > 0 && (deepest == nil || len(m.path) > len(deepest.path)) {
					deepest = m
				}
			case best == nil || isExact && !exact:
				e.out = slices.Delete(e.out, start, kept)
				best, rival, kept, exact = branch, nil, len(e.out), isExact
			case competes && isExact == exact:
				rival = branch
			}
			e.out, e.inexact = e.out[:kept], inexact
		}
	}
	switch {
	case rival != nil:
		return ambiguousf("%s fits both %s and %s; name the branch with a tag, as in {%q: …}", describe(v), best, rival, clip(rival.label()))
	case best == nil && deepest == nil:
		return unexpected(t, v, f)
	case best == nil:
		return deepest
	case !exact:
		e.inexact++
	}
	return nil
}

// otherMeaning reports whether a later branch of a union that takes v would make something else of
// it than the first. A number is the same in each numeric type.
func otherMeaning(first, later *node, v any, f form) bool {
	if f == defaultForm {
		return false
	}
	switch v.(type) {
	case json.Number:
		_, isTime := timeTypes[first.logical]
		return isTime
	case string:
		if later.kind == kindBytes || later.kind == kindFixed { // nearly all texts are bytes in avroForm
			return f == plainForm || fitOf(first, v, f) != natural
		}
		return !first.kind.floating() || !later.kind.floating()
	case *jsontree.Object:
		return later.kind == kindRecord || later.kind == kindMap
	}
	return false
}

// A fit says what a type would make of a value. A union tries its branches in this order.
type fit uint8

const (
	natural       fit = iota
	reinterpreted     // such as a text as base64, or a whole number as a time
	rounded
)

func fitOf(t *node, v any, f form) fit {
	if f == defaultForm { // it belongs to the first branch that takes it
		return natural
	}
	switch v := v.(type) {
	case string:
		if t.kind == kindBytes || t.kind == kindFixed {
			return reinterpreted
		}
	case json.Number:
		if t.kind == kindDouble || t.kind == kindFloat {
			exact, _ := v.Float64() // out of range, the branch refuses it anyway
			if stored, _ := strconv.ParseFloat(strconv.FormatFloat(exact, 'e', -1, floatBits(t.kind)), 64); stored != exact {
				return rounded
			}
			if _, whole := integer(kindLong, v); whole {
				return reinterpreted
			}
		} else if _, isTime := timeTypes[t.logical]; isTime {
			return reinterpreted
		}
	}
	return natural
}
