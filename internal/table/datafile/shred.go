package datafile

import (
	"encoding/binary"
	"fmt"

	"github.com/parquet-go/parquet-go"

	"ottla/internal/schema/typed"
)

// A shredder splits the values of a field into those of its columns, with their repetition and
// definition levels. Source: section 4 of the Dremel paper.
type shredder struct {
	field    typed.Field
	def      int         // the definition level of a value that is not null
	rep      int         // the number of lists and maps around the field
	children []*shredder // one for each of field.Type.Fields; nil if it is not storable
	columns  []*column   // all below the field, in the file's order
}

// A column holds the values that parquet-go has not yet received.
type column struct {
	field     typed.Field
	repeated  bool
	width     int // bytes of a decimal
	pending   []parquet.Value
	pageBytes int // of the strings in the current page
	stats     collector
}

// newShredder takes the levels of the field's parent.
func newShredder(f typed.Field, rep, def int) *shredder {
	if !f.Required {
		def++
	}
	s := &shredder{field: f, rep: rep, def: def, children: make([]*shredder, len(f.Type.Fields))}
	switch f.Type.Kind {
	case typed.List, typed.Map:
		rep, def = rep+1, def+1
	case typed.Struct:
	default:
		s.columns = []*column{{field: f, repeated: rep > 0, width: decimalBytes(f.Type.Precision)}}
	}
	for i, child := range f.Type.Fields {
		if storable(child.Type) {
			s.children[i] = newShredder(child, rep, def)
			s.columns = append(s.columns, s.children[i].columns...)
		}
	}
	return s
}

// A batch owns the bytes of pending values.
type batch struct {
	arena  typed.Arena
	values int
}

func (s *shredder) shred(v *typed.Value, rep int, b *batch) error {
	switch kind := s.field.Type.Kind; {
	case !v.Valid && s.field.Required:
		return fmt.Errorf("%w: the required field %q is null", ErrInvalidRow, s.field.Name)
	case !v.Valid:
		s.absent(rep, s.def-1, b)
	case !kind.Nested():
		b.values++
		return s.columns[0].add(v, rep, s.def, &b.arena)
	case kind == typed.Struct:
		return s.shredFields(v.Items, rep, b)
	case len(v.Items) == 0:
		s.absent(rep, s.def, b)
	default:
		for i := 0; i < len(v.Items); i += len(s.children) {
			if err := s.shredFields(v.Items[i:], rep, b); err != nil {
				return err
			}
			rep = s.rep + 1
		}
	}
	return nil
}

// null stands in for the fields that a struct lacks. It is never modified.
var null typed.Value

func (s *shredder) shredFields(items []typed.Value, rep int, b *batch) error {
	for i, child := range s.children {
		if child == nil {
			continue
		}
		v := &null
		if i < len(items) {
			v = &items[i]
		}
		if err := child.shred(v, rep, b); err != nil {
			return err
		}
	}
	return nil
}

func (s *shredder) absent(rep, def int, b *batch) {
	b.values += len(s.columns)
	for _, c := range s.columns {
		c.stats.nulls++
		if rep == 0 && def == 0 { // The usual null needs no call of Level, which is slow.
			c.pending = append(c.pending, parquet.Value{})
		} else {
			c.pending = append(c.pending, parquet.Value{}.Level(rep, def, 0))
		}
	}
}

func (c *column) add(v *typed.Value, rep, def int, a *typed.Arena) error {
	var out parquet.Value
	switch c.field.Type.Kind {
	case typed.Bool:
		c.stats.addInt(v.Int)
		out = parquet.BooleanValue(v.Int != 0)
	case typed.Int, typed.Date:
		if v.Int != int64(int32(v.Int)) {
			return c.misfit()
		}
		c.stats.addInt(v.Int)
		out = parquet.Int32Value(int32(v.Int))
	case typed.Float:
		c.stats.addFloat(*v)
		out = parquet.FloatValue(float32(v.Float()))
	case typed.Double:
		c.stats.addFloat(*v)
		out = parquet.DoubleValue(v.Float())
	case typed.String, typed.Binary:
		c.stats.addBytes(v.Bytes)
		c.pageBytes += len(v.Bytes)
		out = parquet.ByteArrayValue(a.Copy(v.Bytes))
	case typed.UUID:
		if len(v.Bytes) != 16 {
			return c.misfit()
		}
		c.stats.addBytes(v.Bytes)
		out = parquet.FixedLenByteArrayValue(a.Copy(v.Bytes))
	case typed.Decimal:
		if len(v.Bytes) == 0 || len(v.Bytes) > c.width {
			return c.misfit()
		}
		sortable := SortableDecimal(v.Bytes)
		c.stats.addBytes(sortable[:])
		out = c.decimal(widen(v.Bytes), a)
	default:
		c.stats.addInt(v.Int)
		out = parquet.Int64Value(v.Int)
	}
	c.pending = append(c.pending, out.Level(rep, def, 0))
	return nil
}

func (c *column) decimal(wide [16]byte, a *typed.Arena) parquet.Value {
	switch low := binary.BigEndian.Uint64(wide[8:]); {
	case c.field.Type.Precision <= int32Digits:
		return parquet.Int32Value(int32(low))
	case c.field.Type.Precision <= int64Digits:
		return parquet.Int64Value(int64(low))
	}
	return parquet.FixedLenByteArrayValue(a.Copy(wide[len(wide)-c.width:]))
}

func (c *column) misfit() error {
	return fmt.Errorf("%w: the value of %q is not of type %s", ErrInvalidRow, c.field.Name, c.field.Type)
}
