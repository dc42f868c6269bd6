package protocol

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// A schema describes one request. gen generates them from Apache Kafka's JSON into schema_table.go.
type schema struct {
	flexible versions // that use the encoding of KIP-482
	fields   []field
}

// versions is an inclusive range.
type versions struct{ min, max int16 }

func (v versions) has(version int16) bool { return v.min <= version && version <= v.max }

type kind uint8

const (
	fixedKind  kind = iota // field.wire bytes: integers, bool, float64, uuid
	stringKind             // UTF-8 up to 32,767 bytes
	bytesKind              // bytes and records
	structKind
	arrayKind // elements of kind field.elem
)

// A field of a schema. Fields are in wire order.
type field struct {
	name     string
	kind     kind
	elem     kind  // of an array
	optional bool  // the message may end before it
	wire     int32 // bytes on the wire of a fixedKind field or element
	memory   int32 // bytes of an array element, or of what a pointer points to, in kmsg's structs
	in       versions
	nullable versions
	tag      int16   // -1 if the field is not tagged
	fields   []field // of a struct, or of the structs in an array
}

// none is an empty range.
var none = versions{0, -1}

// What kmsg allocates beside the structs, in bytes.
const (
	// stringPointerCost is the string header that a *string points to.
	stringPointerCost = 16
	// kmsg puts unknown tagged fields into a map. The first entry makes room for eight, and each
	// later one counts for its share of the map's growth. Both are measured and rounded up.
	tagMapCost     = 320
	unknownTagCost = 168
	// knownTagCost is the reader that kmsg creates for a tagged field it knows.
	knownTagCost = 32
	// maxString is the length of the longest string that Kafka reads.
	maxString = math.MaxInt16
)

// Reasons why a message is malformed. Each closes the sender's connection.
var (
	errVarint = errors.New("a varint is longer than five bytes")
	errNull   = errors.New("null in a field that cannot be null")
	errLength = errors.New("a length below -1")
	errString = errors.New("a string longer than 32,767 bytes")
	errTag    = errors.New("a tagged field that its version lacks, or whose size is not its own")
)

// A walker checks an encoded message without decoding it. The first error stays in err and empties
// rest, so a caller needs to look at err only once a loop.
type walker struct {
	rest []byte
	cost int64 // bytes that decoding will allocate for what was read so far
	err  error
	// sawBytes says that there was a byte field or a tagged field. kmsg copies neither.
	sawBytes bool
}

func (w *walker) fail(err error) {
	w.err = cmp.Or(w.err, err)
	w.rest = nil
}

// skip skips n ≥ 0 bytes.
func (w *walker) skip(n int) {
	if n > len(w.rest) {
		w.fail(ErrTruncated)
		return
	}
	w.rest = w.rest[n:]
}

// span returns the next n bytes. If n is -1, which means null, it returns nil if nullable is true,
// and else fails. An empty span is not nil.
func (w *walker) span(n int, nullable bool) ([]byte, error) {
	switch {
	case w.err != nil:
		return nil, w.err
	case n == -1 && nullable:
		return nil, nil
	case n == -1:
		w.fail(errNull)
	case n < 0:
		w.fail(errLength)
	case n > len(w.rest):
		w.fail(ErrTruncated)
	default:
		b := w.rest[:n:n]
		w.rest = w.rest[n:]
		return b, nil
	}
	return nil, w.err
}

func (w *walker) uint16() uint16 {
	if len(w.rest) < 2 {
		w.fail(ErrTruncated)
		return 0
	}
	n := binary.BigEndian.Uint16(w.rest)
	w.rest = w.rest[2:]
	return n
}

func (w *walker) uint32() uint32 {
	if len(w.rest) < 4 {
		w.fail(ErrTruncated)
		return 0
	}
	n := binary.BigEndian.Uint32(w.rest)
	w.rest = w.rest[4:]
	return n
}

// uvarint reads an unsigned varint of at most 32 bits.
func (w *walker) uvarint() uint32 {
	if len(w.rest) > 0 && w.rest[0] < 0x80 {
		n := w.rest[0]
		w.rest = w.rest[1:]
		return uint32(n)
	}
	n, size := binary.Uvarint(w.rest)
	if size == 0 && len(w.rest) < binary.MaxVarintLen32 {
		w.fail(ErrTruncated)
		return 0
	}
	if size <= 0 || size > binary.MaxVarintLen32 || n > math.MaxUint32 {
		w.fail(errVarint)
		return 0
	}
	w.rest = w.rest[size:]
	return uint32(n)
}

// length reads the length of an array or of bytes; -1 means null.
func (w *walker) length(flexible bool) int {
	if flexible {
		return int(w.uvarint()) - 1
	}
	return int(int32(w.uint32()))
}

// fields checks the fields of a struct, and in a flexible message its tagged fields.
func (w *walker) fields(fields []field, version int16, flexible bool) {
	for i := range fields {
		f := &fields[i]
		if f.tag >= 0 || !f.in.has(version) || f.optional && len(w.rest) == 0 {
			continue
		}
		w.value(f, f.kind, version, flexible)
		if w.err != nil {
			w.err = fmt.Errorf("%s: %w", f.name, w.err)
			return
		}
	}
	if flexible {
		w.tags(fields, version)
	}
}

// value checks one value of kind k, which is f itself or an element of the array f.
func (w *walker) value(f *field, k kind, version int16, flexible bool) {
	switch k {
	case fixedKind:
		w.skip(int(f.wire))
	case stringKind:
		w.str(f, version, flexible)
	case bytesKind:
		w.sawBytes = true
		w.span(w.length(flexible), f.nullable.has(version))
	case structKind:
		w.structure(f, version, flexible)
	case arrayKind:
		w.array(f, version, flexible)
	}
}

func (w *walker) str(f *field, version int16, flexible bool) {
	n := 0
	if flexible {
		n = int(w.uvarint()) - 1
	} else {
		n = int(int16(w.uint16()))
	}
	if n > maxString {
		w.fail(errString)
		return
	}
	// nullable is a property of the array here; its elements are never null.
	b, _ := w.span(n, f.kind == stringKind && f.nullable.has(version))
	w.cost += int64(len(b))
	if f.nullable.max >= 0 && f.kind == stringKind {
		w.cost += stringPointerCost
	}
}

// structure checks a struct. A byte precedes one that is nullable; a negative byte means null.
func (w *walker) structure(f *field, version int16, flexible bool) {
	if f.kind == structKind && f.nullable.has(version) {
		if len(w.rest) == 0 {
			w.fail(ErrTruncated)
			return
		}
		present := int8(w.rest[0]) >= 0
		w.rest = w.rest[1:]
		if !present {
			return
		}
		w.cost += int64(f.memory)
	}
	w.fields(f.fields, version, flexible)
}

func (w *walker) array(f *field, version int16, flexible bool) {
	n := w.length(flexible)
	switch {
	case w.err != nil:
		return
	case n == -1 && f.nullable.has(version):
		return
	case n == -1:
		w.fail(errNull)
		return
	case n < 0:
		w.fail(errLength)
		return
	case n > len(w.rest): // every element takes at least a byte
		w.fail(ErrTruncated)
		return
	}
	w.cost += int64(n) * int64(f.memory)
	if f.elem == fixedKind {
		w.skip(n * int(f.wire))
		return
	}
	for i := 0; i < n && w.err == nil; i++ {
		w.value(f, f.elem, version, flexible)
	}
}

// tags checks the tagged fields at the end of a struct. It skips unknown ones, as KIP-482 demands.
func (w *walker) tags(fields []field, version int16) error {
	unknown := false
	for n := w.uvarint(); n > 0 && w.err == nil; n-- {
		w.sawBytes = true
		tag := w.uvarint()
		b, err := w.span(int(w.uvarint()), false)
		if err != nil {
			break
		}
		f := tagged(fields, tag)
		if f == nil {
			if !unknown {
				w.cost += tagMapCost
			}
			unknown = true
			w.cost += unknownTagCost
			continue
		}
		if !f.in.has(version) {
			w.fail(fmt.Errorf("%s: %w", f.name, errTag))
			break
		}
		inner := walker{rest: b}
		inner.value(f, f.kind, version, true)
		if inner.err == nil && len(inner.rest) > 0 {
			inner.err = errTag
		}
		if inner.err != nil {
			w.fail(fmt.Errorf("%s: %w", f.name, inner.err))
		}
		w.cost += knownTagCost + inner.cost
	}
	return w.err
}

func tagged(fields []field, tag uint32) *field {
	for i := range fields {
		if f := &fields[i]; f.tag >= 0 && uint32(f.tag) == tag {
			return f
		}
	}
	return nil
}
