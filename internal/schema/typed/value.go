package typed

import "math"

// A Value is a value of a [Type] that is known from elsewhere. Each [Kind]
// says which field holds it. The zero Value is null.
type Value struct {
	Valid bool // false for null
	Int   int64
	Bytes []byte
	Items []Value
}

// IntValue returns a value of a kind that is held as an integer.
func IntValue(n int64) Value { return Value{Valid: true, Int: n} }

// BoolValue returns a Bool.
func BoolValue(b bool) Value {
	if b {
		return IntValue(1)
	}
	return IntValue(0)
}

// FloatValue returns a Float or a Double.
func FloatValue(f float64) Value { return IntValue(int64(math.Float64bits(f))) }

// BytesValue returns a value of a kind that is held as bytes. It aliases b,
// and is not null even if b is nil.
func BytesValue(b []byte) Value { return Value{Valid: true, Bytes: b} }

// StringValue returns a String that lives in a.
func StringValue(s string, a *Arena) Value { return BytesValue(append(a.Bytes(len(s))[:0], s...)) }

// ItemsValue returns a Struct, a List or a Map. It aliases items.
func ItemsValue(items []Value) Value { return Value{Valid: true, Items: items} }

// Float returns the number of a Float or a Double.
func (v Value) Float() float64 { return math.Float64frombits(uint64(v.Int)) }

// A Decoder decodes the payloads of one schema. It may be used by many
// goroutines, each with its own arena.
type Decoder interface {
	// Type returns the type of all values that Decode returns.
	Type() Type
	// Decode returns a value that lives in a, and may alias payload.
	Decode(payload []byte, a *Arena) (Value, error)
}

// A Declaration is what a schema says of a value, beside its type.
type Declaration struct {
	Logical    string // Kafka Connect's name of the type, such as io.debezium.time.Date
	Optional   bool
	HasDefault bool                   // other than null
	Default    Value                  // null if it does not decode
	Fields     map[string]Declaration // of a struct
}

// A Declarer is a [Decoder] whose format has defaults.
type Declarer interface{ Declaration() Declaration }

// A Compiler makes decoders. The parsed schemas of all three formats are compilers.
type Compiler interface {
	// Compile returns a decoder for all payloads that have the same type as
	// this one. Only a Protobuf schema has several types.
	Compile(payload []byte) (Decoder, error)
}
