package admin

import (
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/schema/serde"
)

// A Record is a record as `consume -o jsonl` prints it and `produce -i jsonl` reads it. So records
// pass through files and pipes with their keys, headers and times.
//
// The fields key and value hold UTF-8 text. Other bytes are in key_base64 and value_base64. If the
// text is null and there are no such bytes, the record has no key, or is a tombstone.
type Record struct {
	Topic       string         `json:"topic,omitempty"`
	Partition   int32          `json:"partition" doc:"read by produce only with --keep-partitions"`
	Offset      int64          `json:"offset" doc:"not read by produce"`
	Timestamp   time.Time      `json:"timestamp,omitzero"`
	TimestampMs int64          `json:"timestamp_ms,omitempty" doc:"replaces a timestamp outside the years 0 to 9999, such as one in microseconds; not read by produce"`
	Key         *string        `json:"key"`
	KeyBytes    []byte         `json:"key_base64,omitempty"`
	Value       *string        `json:"value"`
	ValueBytes  []byte         `json:"value_base64,omitempty"`
	Headers     []RecordHeader `json:"headers,omitempty"`
	LeaderEpoch int32          `json:"leader_epoch,omitempty" doc:"not read by produce"`

	KeySchema   *serde.Schema `json:"key_schema,omitempty" doc:"schema used to decode the key; not read by produce"`
	ValueSchema *serde.Schema `json:"value_schema,omitempty" doc:"schema used to decode the value; not read by produce"`
	KeyRaw      []byte        `json:"key_raw_base64,omitempty" doc:"the key before it was decoded, which produce writes"`
	ValueRaw    []byte        `json:"value_raw_base64,omitempty" doc:"the value before it was decoded, which produce writes"`
}

// WithRaw adds the key and the value as they were written, where a schema has decoded them.
func (j Record) WithRaw(written *kgo.Record) Record {
	if j.KeySchema != nil && j.KeySchema.Error == "" {
		j.KeyRaw = written.Key
	}
	if j.ValueSchema != nil && j.ValueSchema.Error == "" {
		j.ValueRaw = written.Value
	}
	return j
}

// A RecordHeader is a header of a Record; names may repeat.
type RecordHeader struct {
	Name       string  `json:"name"`
	Value      *string `json:"value"`
	ValueBytes []byte  `json:"value_base64,omitempty"`
}

// RecordOf converts a consumed record. by has the schemas by which it became text, if it did; see
// [serde.Registry.Readable].
func RecordOf(r *kgo.Record, by serde.Schemas) Record {
	j := Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UTC(), LeaderEpoch: r.LeaderEpoch, KeySchema: by.Key, ValueSchema: by.Value}
	if !IsDate(j.Timestamp) {
		j.Timestamp, j.TimestampMs = time.Time{}, r.Timestamp.UnixMilli()
	}
	j.Key, j.KeyBytes = TextOrBytes(r.Key)
	j.Value, j.ValueBytes = TextOrBytes(r.Value)
	for _, h := range r.Headers {
		header := RecordHeader{Name: h.Key}
		header.Value, header.ValueBytes = TextOrBytes(h.Value)
		j.Headers = append(j.Headers, header)
	}
	return j
}

// IsDate reports whether RFC 3339, and so JSON, can express a time.
func IsDate(t time.Time) bool { return 0 <= t.UTC().Year() && t.UTC().Year() <= 9999 }

// TextOrBytes returns b as text if it is UTF-8, else as bytes. For nil it returns nil twice.
func TextOrBytes(b []byte) (*string, []byte) {
	switch {
	case b == nil:
		return nil, nil
	case utf8.Valid(b):
		return new(string(b)), nil
	}
	return nil, b
}

// BytesOf returns what TextOrBytes was given.
func BytesOf(text *string, raw []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return raw
}

// ToProduce converts a Record to a record to produce.
func (j Record) ToProduce() *kgo.Record {
	r := &kgo.Record{Topic: j.Topic, Partition: j.Partition, Timestamp: j.Timestamp,
		Key: BytesOf(j.Key, j.KeyBytes), Value: BytesOf(j.Value, j.ValueBytes)}
	for _, h := range j.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: BytesOf(h.Value, h.ValueBytes)})
	}
	return r
}
