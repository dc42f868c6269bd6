// Package schema defines what ottla needs from a schema, whatever its format, and how a record
// names its schema. The packages avro, protobuf and jsonschema implement [Schema], and package
// formats picks among them. Package registry stores schemas, and package serde is a client's side.
//
// Schemas and records are untrusted. No operation fetches a URL or reads a file, and each is
// bounded in time and memory by the limits of this package.
package schema

import (
	"errors"
	"fmt"
)

// A Type is a schema format, spelled as in the registry's API.
type Type string

// The supported formats.
const (
	Avro     Type = "AVRO"
	JSON     Type = "JSON"
	Protobuf Type = "PROTOBUF"
)

// A Source is the text of a schema, with the texts of all schemas that it references.
type Source struct {
	Type Type
	Text string
	// Imports are the direct and indirect references. Each follows those that it references itself.
	Imports []Import
	// Stored says that a registry has accepted the schema already, so only what is needed to read
	// data is required. Registries hold many Avro schemas with invalid defaults or names, which
	// earlier versions of Avro did not check, and Protobuf schemas that protoc refuses.
	Stored bool
}

// An Import is a referenced schema. Name is how others refer to it: the full name of a type in
// Avro, the path of a file in Protobuf, a URL in JSON Schema.
type Import struct{ Name, Text string }

// A Schema is a parsed [Source]. It is immutable, and safe for concurrent use.
//
// A payload is a key or value without its schema id. A Protobuf payload starts with the indexes of
// its message. Methods do not retain a payload.
type Schema interface {
	// Name returns the full name of the top-level type: an Avro name, the first message of a
	// Protobuf file, or the title of a JSON Schema. It is "" if there is none.
	Name() string
	// HasField reports whether the top-level type has a field or property of a name. In Protobuf
	// that is any top-level message.
	HasField(name string) bool
	// Text prints the schema as a registry stores it. Texts that differ only in layout print the
	// same. With normalize, so do texts that differ in an order that has no meaning.
	Text(normalize bool) string
	// Reads returns the reasons why this schema cannot read all that writer can write, or nil if it
	// can. writer has the same [Type].
	Reads(writer Schema, c Comparison) []Incompatibility
	// PayloadName returns the full name of the payload's type. It differs from Name only in
	// Protobuf, where it returns a *[MismatchError] if the indexes name no message.
	PayloadName(payload []byte) (string, error)
	// Validate returns a *[MismatchError] unless the payload is exactly one value of the schema.
	Validate(payload []byte) error
	// Decode returns a payload as JSON; a value that is only a string has no quotes. name is the
	// name of its type, for display. An error is a phrase that can follow "schema 42: ".
	Decode(payload []byte) (text []byte, name string, err error)
	// Encode is the inverse of Decode. message names a Protobuf message; "" is the first. It
	// returns a *[MismatchError] unless the text is exactly one value of the schema, in [AnyForm].
	Encode(text []byte, message string) (payload []byte, err error)
}

// A Resolver is a [Schema] that can be printed with its references written out. Avro's is one.
type Resolver interface{ Resolved() string }

// A Serializer is a [Schema] that has a binary form, which Serialized returns in base64. Protobuf's
// is one.
type Serializer interface{ Serialized() string }

// A Comparison holds the options of [Schema.Reads].
type Comparison struct {
	// Reader and Writer name the two schemas in reasons, such as "the new schema" and "version 3".
	Reader, Writer string
	// Lenient is the compatibility policy LENIENT: a JSON Schema may add a property to an open
	// object, and remove one from a closed object.
	Lenient bool
	// Reserve, if not nil, is told the total of bytes when a comparison outgrows its schemas, as
	// one can that tries all pairs of their parts. If it fails, Reads may return early with any
	// result.
	Reserve func(bytes int64) error
}

// Affords reports whether a comparison may go on that holds so many pairs of parts.
func (c *Comparison) Affords(pairs int) bool {
	const step, pairBytes = 1024, 400
	return c.Reserve == nil || pairs < step || c.Reserve(int64(pairs/step+1)*step*pairBytes) == nil
}

// An Incompatibility is one reason why a reader cannot read a writer's data.
type Incompatibility struct {
	// Kind classifies it, by Confluent's name where there is one, such as TYPE_MISMATCH.
	Kind string
	// Reason is a sentence without a final period. It names the field and both schemas.
	Reason string
}

func (i Incompatibility) String() string { return fmt.Sprintf("%s (%s)", i.Reason, i.Kind) }

// A MismatchError reports a value that does not conform to its schema.
type MismatchError struct {
	Field  string // the path, such as items[2].price; "" for the value as a whole
	Reason string
	// Ambiguous says that a text was refused because its [Form] is not known.
	Ambiguous bool
}

func (e *MismatchError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return fmt.Sprintf("field %s: %s", e.Field, e.Reason)
}

// The limits of a [Source].
const (
	MaxTextBytes   = 1 << 20 // of one schema
	MaxSourceBytes = 4 << 20 // of a schema and its imports
	MaxImports     = 500     // direct and indirect
	MaxNesting     = 256     // of the brackets in a text; each format's parser enforces it
)

// ErrTooLarge is wrapped by the errors for a [Source] that exceeds a limit.
var ErrTooLarge = errors.New("the schema is too large")
