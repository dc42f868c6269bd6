package datafile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"ottla/internal/schema/typed"
)

// An assembler is the inverse of a shredder: it builds the values of a field from its columns.
type assembler struct {
	kind     typed.Kind
	def, rep int          // as in shredder
	children []*assembler // nil for a field that the file lacks
	cursors  []*cursor    // of all columns that are read below the field; never empty
	// probing is set for a struct of which the file has no wanted field. Another of its columns
	// then tells whether it is null.
	probing bool
	items   []typed.Value // scratch for a list or map
}

func newAssembler(t typed.Type, c *parquet.Column) (*assembler, error) {
	s := &assembler{kind: t.Kind, def: c.MaxDefinitionLevel(), rep: c.MaxRepetitionLevel()}
	if !compatible(t, c) {
		return nil, fmt.Errorf("column %q of type %s cannot be read as %s", c.Name(), c.Type(), t)
	}
	if c.Leaf() {
		s.cursors = []*cursor{{column: c}}
		return s, nil
	}
	if t.Kind != typed.Struct {
		c = c.Columns()[0] // the repeated group
	}
	byID := map[int]*parquet.Column{}
	for _, child := range c.Columns() {
		if child.ID() == 0 {
			// Engines read such a column by a name mapping. Rewriting it as null would lose it.
			return nil, fmt.Errorf("column %q has no field id; rewrite the file with an Iceberg engine", child.Name())
		}
		byID[child.ID()] = child
	}
	s.children = make([]*assembler, len(t.Fields))
	for i, f := range t.Fields {
		if byID[f.ID] == nil {
			if t.Kind != typed.Struct || f.Required && storable(f.Type) {
				return nil, fmt.Errorf("the field %q with id %d is missing", f.Name, f.ID)
			}
			continue
		}
		child, err := newAssembler(f.Type, byID[f.ID])
		if err != nil {
			return nil, err
		}
		s.children[i], s.cursors = child, append(s.cursors, child.cursors...)
	}
	if len(s.cursors) == 0 {
		for !c.Leaf() {
			c = c.Columns()[0]
		}
		s.probing, s.cursors = true, []*cursor{{column: c}}
	}
	return s, nil
}

// compatible reports whether a column holds values of t, or of a type that Iceberg widens to t.
func compatible(t typed.Type, c *parquet.Column) bool {
	switch {
	case c.Leaf() == t.Kind.Nested(), c.Repeated() && c.Depth() > 0:
		return false
	case t.Kind == typed.Struct:
		return true
	case t.Kind.Nested():
		return len(c.Columns()) == 1 && c.Columns()[0].Repeated()
	}
	var logical format.LogicalTypeValue
	if l := c.Type().LogicalType(); l != nil {
		logical = l.Value
	}
	physical := c.Type().Kind()
	switch l := logical.(type) {
	case *format.DecimalType:
		return t.Kind == typed.Decimal && int(l.Scale) == t.Scale && int(l.Precision) <= t.Precision
	case *format.TimestampType:
		_, micros := l.Unit.Value.(*format.MicroSeconds)
		return micros && (t.Kind == typed.Timestamp || t.Kind == typed.TimestampTZ)
	case *format.TimeType:
		_, micros := l.Unit.Value.(*format.MicroSeconds)
		return micros && t.Kind == typed.Time
	case *format.IntType:
		if !l.IsSigned && l.BitWidth >= 32 {
			return false
		}
	}
	return t.Kind != typed.Decimal && physical == primitiveNode(t).Type().Kind() ||
		t.Kind == typed.Long && physical == parquet.Int32 ||
		t.Kind == typed.Double && physical == parquet.Float
}

func (s *assembler) read(a *typed.Arena) typed.Value {
	first := s.cursors[0]
	v := first.peek()
	switch def := v.DefinitionLevel(); {
	case def < s.def:
		s.skip()
		return typed.Value{}
	case !s.kind.Nested():
		first.next++
		return primitive(s.kind, v, a)
	case s.kind == typed.Struct:
		return s.readStruct(a)
	case def == s.def:
		s.skip()
		return typed.ItemsValue(nil)
	}
	s.items = s.items[:0]
	for more := true; more; more = first.repeats(s.rep) {
		for _, child := range s.children {
			s.items = append(s.items, child.read(a))
		}
	}
	return typed.ItemsValue(append(a.Values(len(s.items))[:0], s.items...))
}

func (s *assembler) readStruct(a *typed.Arena) typed.Value {
	items := a.Values(len(s.children))
	for i, child := range s.children {
		if child != nil {
			items[i] = child.read(a)
		}
	}
	for more := s.probing; more; more = s.cursors[0].repeats(s.rep) {
		s.skip()
	}
	return typed.ItemsValue(items)
}

// skip consumes one value of each column.
func (s *assembler) skip() {
	for _, c := range s.cursors {
		c.peek()
		c.next++
	}
}

func primitive(kind typed.Kind, v *parquet.Value, a *typed.Arena) typed.Value {
	var n int64
	switch v.Kind() {
	case parquet.Boolean:
		return typed.BoolValue(v.Boolean())
	case parquet.Float:
		return typed.FloatValue(float64(v.Float()))
	case parquet.Double:
		return typed.FloatValue(v.Double())
	case parquet.Int32:
		n = int64(v.Int32())
	case parquet.Int64:
		n = v.Int64()
	default:
		b := v.ByteArray()
		if kind == typed.Decimal {
			if b = typed.TrimSign(b); len(b) == 0 || len(b) > 16 {
				panic(fmt.Errorf("a decimal has %d bytes", len(b)))
			}
		}
		return typed.BytesValue(a.Copy(b)) // The page may be released before the row ends.
	}
	if kind == typed.Decimal {
		return typed.BytesValue(typed.TrimSign(binary.BigEndian.AppendUint64(a.Bytes(8)[:0], uint64(n))))
	}
	return typed.IntValue(n)
}

// A cursor reads the values of a column in one row group. Its methods run for every value, so they
// panic on errors; [Reader.classify] recovers.
type cursor struct {
	column    *parquet.Column
	pages     parquet.Pages // nil at the end
	page      parquet.Page
	values    parquet.ValueReader // of page; nil at its end
	buffer    [128]parquet.Value
	next, end int // buffer[next:end] is unread
}

func (c *cursor) more() bool { return c.next < c.end || c.fill() }

func (c *cursor) peek() *parquet.Value {
	if !c.more() {
		panic(fmt.Errorf("column %q ends early", c.column.Name()))
	}
	return &c.buffer[c.next]
}

// repeats reports whether the next value continues a list or map inside a field of level rep.
func (c *cursor) repeats(rep int) bool { return c.more() && c.buffer[c.next].RepetitionLevel() > rep }

func (c *cursor) fill() bool {
	for c.next, c.end = 0, 0; c.end == 0 && c.pages != nil; {
		var err error
		if c.values != nil {
			if c.end, err = c.values.ReadValues(c.buffer[:]); err != nil || c.end == 0 {
				c.values = nil
			}
		} else {
			parquet.Release(c.page)
			c.page = nil
			if c.page, err = c.pages.ReadPage(); err == nil {
				c.values = c.page.Values()
			} else {
				c.close()
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			panic(err)
		}
	}
	return c.end > 0
}

func (c *cursor) close() {
	parquet.Release(c.page)
	if c.pages != nil {
		_ = c.pages.Close() // It only returns buffers.
	}
	c.pages, c.page, c.values = nil, nil, nil
}
