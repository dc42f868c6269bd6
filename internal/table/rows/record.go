// Package rows turns a topic's records into the rows of a table. A [Decoder]
// gives a key or value its type, [Evolve] makes room for that type in a table's
// schema, and a [Projection] arranges values by that schema. A [Builder]
// combines the three for an append table.
//
// docs/reference/table-columns.md has the rules as users see them.
package rows

import "ottla/internal/record"

// A Record is a committed record of a table's topic. Its bytes belong to the
// caller, and the values that are decoded from it may alias them.
type Record struct {
	Partition int32
	Offset    int64
	Timestamp int64  // ms since 1970; -1 if the producer set none
	Key       []byte // nil for null
	Value     []byte // nil for null
	Headers   []record.RecordHeader
}

// header returns the value of the last header with a key, or nil.
func (r *Record) header(key string) (value []byte) {
	for _, h := range r.Headers {
		if string(h.Key) == key {
			value = h.Value
		}
	}
	return value
}
