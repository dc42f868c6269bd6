package query

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/schema/serde"
)

// A Decoder makes a record readable, as [serde.Registry.Readable] does.
type Decoder func(context.Context, *kgo.Record) (*kgo.Record, serde.Schemas)

// A Match is a record that matches a query, or of which that is not known. One that is passed to a
// function is valid until that returns.
type Match struct {
	Written *kgo.Record // has at least the topic, the partition and the offset
	// Readable is the record as it is shown. It is nil if it could not be compared with the query.
	Readable *kgo.Record
	Schemas  serde.Schemas

	// Problem says why the record was not read, or not decoded. It is empty if it was.
	Problem  string
	TooLarge bool  // the problem is [Source.MaxRecordBytes]
	Others   int64 // further offsets, in the same batch, that have the problem
}

// Decode returns the match of a record that needs no comparison. The decoder may be nil.
func (d Decoder) Decode(ctx context.Context, written *kgo.Record) Match {
	m := Match{Written: written, Readable: written}
	if d != nil {
		m.Readable, m.Schemas = d(ctx, written)
		m.Problem = cmp.Or(m.Schemas.Value.Problem(), m.Schemas.Key.Problem())
	}
	return m
}

// Record returns a readable match for JSON, with the original bytes of what was decoded. It shares
// no memory with the batch.
func (m *Match) Record() admin.Record {
	r := admin.RecordOf(m.Readable, m.Schemas).WithRaw(m.Written)
	r.KeyBytes, r.ValueBytes, r.KeyRaw, r.ValueRaw = bytes.Clone(r.KeyBytes), bytes.Clone(r.ValueBytes), bytes.Clone(r.KeyRaw), bytes.Clone(r.ValueRaw)
	for i := range r.Headers {
		r.Headers[i].ValueBytes = bytes.Clone(r.Headers[i].ValueBytes)
	}
	return r
}

// Name returns where the record is, such as orders-3@42.
func (m *Match) Name() string {
	return fmt.Sprintf("%s-%d@%d", m.Written.Topic, m.Written.Partition, m.Written.Offset)
}
