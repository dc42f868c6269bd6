// Package rows turns a topic's records into the rows of a table.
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
