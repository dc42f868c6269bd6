package datafile

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode/utf8"

	"ottla/internal/schema/typed"
)

// Bounds of strings and binary values are truncated to keep manifests small. Keys get longer
// ones, since they often share a prefix.
const (
	boundBytes    = 32
	keyBoundBytes = 256
)

// A collector gathers the statistics of a column.
type collector struct {
	limit       int // bytes of a bound
	nulls, nans int64
	bounded     bool // whether one of the pairs below is set
	minInt      int64
	maxInt      int64
	minBytes    []byte // at most limit+1 bytes: the last shows that the value was too long
	maxBytes    []byte
}

func (c *collector) addInt(n int64) {
	if !c.bounded {
		c.bounded, c.minInt, c.maxInt = true, n, n
	}
	c.minInt, c.maxInt = min(c.minInt, n), max(c.maxInt, n)
}

func (c *collector) addFloat(v typed.Value) {
	if math.IsNaN(v.Float()) {
		c.nans++
		return
	}
	c.addInt(sortableFloat(v.Int))
}

// sortableFloat maps a float's bits to an integer of the same order, with -0 below +0 as Iceberg
// requires. It is its own inverse.
func sortableFloat(bits int64) int64 { return bits ^ (bits >> 63 & math.MaxInt64) }

func (c *collector) addBytes(b []byte) {
	if len(b) > 0 && len(c.minBytes) > 0 && c.minBytes[0] < b[0] && b[0] < c.maxBytes[0] {
		return
	}
	b = b[:min(len(b), c.limit+1)]
	if !c.bounded || bytes.Compare(b, c.minBytes) < 0 {
		c.minBytes = append(c.minBytes[:0], b...)
	}
	if !c.bounded || bytes.Compare(b, c.maxBytes) > 0 {
		c.maxBytes = append(c.maxBytes[:0], b...)
	}
	c.bounded = true
}

// finish returns the statistics. The collector must not be used afterwards.
func (c *collector) finish(kind typed.Kind, rows int64) Stats {
	s := Stats{Values: rows, Nulls: c.nulls, NaNs: Unknown}
	if kind == typed.Float || kind == typed.Double {
		s.NaNs = c.nans
	}
	if !c.bounded {
		return s
	}
	switch kind {
	case typed.Decimal:
		c.minBytes[0] ^= 0x80
		c.maxBytes[0] ^= 0x80
		s.Lower, s.Upper = typed.TrimSign(c.minBytes), typed.TrimSign(c.maxBytes)
	case typed.String, typed.Binary, typed.UUID:
		s.Lower, s.Upper = truncate(kind, c.minBytes, c.limit), truncate(kind, c.maxBytes, c.limit)
		if len(c.maxBytes) > c.limit {
			s.Upper = successor(kind, s.Upper)
		}
	default:
		s.Lower, s.Upper = numberBound(kind, c.minInt), numberBound(kind, c.maxInt)
	}
	return s
}

func numberBound(kind typed.Kind, n int64) []byte {
	switch kind {
	case typed.Bool:
		return []byte{byte(n)}
	case typed.Int, typed.Date:
		return binary.LittleEndian.AppendUint32(nil, uint32(n))
	case typed.Float:
		return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(typed.IntValue(sortableFloat(n)).Float())))
	case typed.Double:
		n = sortableFloat(n)
	}
	return binary.LittleEndian.AppendUint64(nil, uint64(n))
}

// truncate returns a copy of at most limit bytes that is not nil. It splits no character.
func truncate(kind typed.Kind, b []byte, limit int) []byte {
	n := min(len(b), limit)
	for kind == typed.String && 0 < n && n < len(b) && !utf8.RuneStart(b[n]) {
		n--
	}
	return append([]byte{}, b[:n]...)
}

// successor overwrites prefix with a value that is greater than all which begin with it. It returns
// nil if there is none.
func successor(kind typed.Kind, prefix []byte) []byte {
	for len(prefix) > 0 {
		if kind == typed.String {
			r, size := utf8.DecodeLastRune(prefix)
			if prefix = prefix[:len(prefix)-size]; utf8.ValidRune(r + 1) {
				return utf8.AppendRune(prefix, r+1)
			}
			continue
		}
		last := prefix[len(prefix)-1]
		if prefix = prefix[:len(prefix)-1]; last < math.MaxUint8 {
			return append(prefix, last+1)
		}
	}
	return nil
}

// Bound decodes a bound of [Stats], which may date from before its column was widened. The result
// is null if the bound is unknown or malformed.
func Bound(kind typed.Kind, b []byte) typed.Value {
	switch kind {
	case typed.String, typed.Binary:
		return typed.Value{Valid: b != nil, Bytes: b}
	case typed.UUID:
		return typed.Value{Valid: len(b) == 16, Bytes: b}
	case typed.Decimal:
		return typed.Value{Valid: 1 <= len(b) && len(b) <= 16, Bytes: b}
	}
	switch {
	case len(b) == 1 && kind == typed.Bool:
		return typed.BoolValue(b[0] != 0)
	case len(b) == 4 && (kind == typed.Float || kind == typed.Double):
		return typed.FloatValue(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
	case len(b) == 4:
		return typed.IntValue(int64(int32(binary.LittleEndian.Uint32(b))))
	case len(b) == 8:
		return typed.IntValue(int64(binary.LittleEndian.Uint64(b)))
	}
	return typed.Value{}
}
