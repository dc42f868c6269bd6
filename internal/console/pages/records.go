package pages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/auth"
	"ottla/internal/record"
	"ottla/internal/schema/serde"
)

const (
	// batchRecords and batchBytes are the most that a batch has, so that it fits a page and little
	// memory is taken. A single record may be larger.
	batchRecords = 200
	batchBytes   = 1 << 20
	// fetchBytes is the most that is read at once from a broker, partitionBytes from a partition.
	// A record that is larger comes nevertheless.
	fetchBytes, partitionBytes = 1 << 20, 256 << 10
)

// A Query says which records of a topic are wanted. Keys and values are compared as they are shown.
type Query struct {
	Topic     string
	Partition int32  // -1: all
	Key       string // exactly; empty: any
	Text      string // anywhere in the value, in upper or lower case; empty: any
	Field     FieldFilter
}

func (q *Query) matches(r *kgo.Record) bool {
	return (q.Key == "" || string(r.Key) == q.Key) && (q.Text == "" || bytes.Contains(bytes.ToLower(r.Value), bytes.ToLower([]byte(q.Text)))) && q.Field.matches(r.Value)
}

// filters reports whether a record can fail to match.
func (q *Query) filters() bool { return q.Key != "" || q.Text != "" || len(q.Field.path) > 0 }

// A Batch is a part of the answer to a Query.
type Batch struct {
	Records []admin.Record `json:"records" doc:"at most 200; in the order of a search, or else the newest first"`
	Read    int64          `json:"read" doc:"records that were read for it"`
	Found   int64          `json:"found" doc:"records that match; a tail leaves out those that do not fit"`
	Skipped int64          `json:"skipped" doc:"records that a tail did not read, since more come than it can read"`
	Until   *time.Time     `json:"until,omitempty" doc:"time of the record that a search has reached"`
	Oldest  *time.Time     `json:"oldest,omitempty" doc:"lowest timestamp that a search fetched for this batch"`
	Newest  *time.Time     `json:"newest,omitempty" doc:"highest timestamp, likewise"`
	Ends    string         `json:"ends,omitempty" doc:"in the first batch of a search, the position from which a tail has all later records"`
	Left    int64          `json:"left" doc:"offsets that a search has yet to read"`
	Silent  []int32        `json:"silent" doc:"partitions that cannot be read now"`
	Done    bool           `json:"done" doc:"it is the last; a search that has offsets left has reached its limit"`

	Omitted   int64  `json:"omitted,omitempty" doc:"records that may match, and are too large for the node's memory"`
	OmittedAt string `json:"omitted_at,omitempty" doc:"where the first of these is, in words"`

	// Next is where to go on if the connection breaks behind this batch.
	Next Position `json:"-"`

	size int // of the records, in bytes
}

// widen makes the times from Oldest to Newest include t.
func (b *Batch) widen(t time.Time) {
	if b.Oldest == nil || t.Before(*b.Oldest) {
		b.Oldest = new(t.UTC())
	}
	if b.Newest == nil || t.After(*b.Newest) {
		b.Newest = new(t.UTC())
	}
}

// omit counts a record that is too large to be sent.
func (b *Batch) omit(r *admin.Record) {
	if b.Omitted++; b.Omitted == 1 {
		b.OmittedAt = fmt.Sprintf("offset %d of partition %d", r.Offset, r.Partition)
	}
}

// add adds a record that a tail has found.
func (b *Batch) add(record *admin.Record) {
	b.Found++
	b.Records = append(b.Records, *record)
	if b.size += sizeOf(record); len(b.Records) > 2*batchRecords || b.size > 2*batchBytes {
		b.trim()
	}
}

// trim leaves the newest records for which a batch has room, and at least one.
func (b *Batch) trim() {
	slices.SortFunc(b.Records, func(x, y admin.Record) int { return y.Timestamp.Compare(x.Timestamp) })
	b.size = 0
	for i := range b.Records {
		size := sizeOf(&b.Records[i])
		if i == batchRecords || i > 0 && b.size+size > batchBytes {
			b.Records = slices.Delete(b.Records, i, len(b.Records))
			return
		}
		b.size += size
	}
}

// sizeOf returns about the bytes that a record takes in memory or as JSON, whichever is more.
func sizeOf(r *admin.Record) int {
	n := escapedSize(text(r.Key)) + len(r.KeyBytes) + escapedSize(text(r.Value)) + len(r.ValueBytes)
	for _, h := range r.Headers {
		n += record.HeaderMemory + escapedSize(h.Name) + escapedSize(text(h.Value)) + len(h.ValueBytes)
	}
	return n
}

// escapedSize returns the length of s with the long escapes of package json, such as \u0000.
func escapedSize(s string) int {
	n := len(s)
	for _, c := range s {
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' || c == '<' || c == '>' || c == '&' || c == utf8.RuneError {
			n += len(`\u0000`) - 1
		}
	}
	return n
}

// A reader reads one topic. It is used by one goroutine.
type reader struct {
	*Pages
	query Query
	topic kadm.TopicDetail
	guard *schemaGuard

	maxRecord int // see maxRecordBytes
}

// newReader returns a reader of the query's topic. The error is a [NotFoundError] if there is none.
func (p *Pages) newReader(ctx context.Context, q Query) (*reader, error) {
	if err := p.authorizeRecords(auth.Read, q.Topic); err != nil {
		return nil, err
	}
	return p.locate(ctx, q)
}

// locate is newReader without the authorization.
func (p *Pages) locate(ctx context.Context, q Query) (*reader, error) {
	r := &reader{Pages: p, query: q, guard: p.newSchemaGuard(q.Topic), maxRecord: maxRecordBytes()}
	if err := r.refresh(ctx); err != nil {
		return nil, err
	}
	if _, ok := r.topic.Partitions[q.Partition]; !ok && q.Partition >= 0 {
		return nil, &NotFoundError{"partition", fmt.Sprintf("%s-%d", q.Topic, q.Partition)}
	}
	return r, nil
}

// refresh finds out who leads the partitions.
func (r *reader) refresh(ctx context.Context) error {
	m, err := r.admin().Metadata(ctx, r.query.Topic)
	if err != nil {
		return admin.Failed("request metadata", err, "", "")
	}
	t, ok := m.Topics[r.query.Topic]
	if !ok || errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
		return &NotFoundError{"topic", r.query.Topic}
	}
	r.topic = t
	return nil
}

// take adds a record to a batch if it matches.
func (r *reader) take(ctx context.Context, b *Batch, record fetchedRecord) {
	if r.query.filters() && !record.tooLarge { // else it need not be readable yet: few have room in the batch
		if readable, _ := r.guard.readable(ctx, record.Record); !r.query.matches(readable) {
			return
		}
	}
	if shown := new(admin.RecordOf(record.Record, serde.Schemas{})); record.tooLarge || sizeOf(shown) > r.maxRecord {
		b.omit(shown)
	} else {
		b.add(shown)
	}
}

// finish leaves the newest records in a batch, and makes them readable. It then leaves out those
// that have no room as text.
func (r *reader) finish(ctx context.Context, b *Batch) {
	b.trim()
	b.size = 0
	for i := range b.Records {
		shown := &b.Records[i]
		readable, by := r.guard.readable(ctx, shown.ToProduce())
		shown.Key, shown.KeyBytes = admin.TextOrBytes(readable.Key)
		shown.Value, shown.ValueBytes = admin.TextOrBytes(readable.Value)
		shown.KeySchema, shown.ValueSchema = by.Key, by.Value
		size := sizeOf(shown)
		if size > r.maxRecord {
			b.omit(shown)
		}
		if b.size += size; size > r.maxRecord || i > 0 && b.size > batchBytes {
			b.Records = slices.Delete(b.Records, i, len(b.Records))
			return
		}
	}
}

// send sends a batch, if the visitor may still read the topic.
func (r *reader) send(b *Batch, to func(*Batch) error) error {
	if err := r.authorizeRecords(auth.Read, r.query.Topic); err != nil {
		return err
	}
	return to(b)
}

// wants reports whether a partition is asked for.
func (r *reader) wants(partition int32) bool {
	return r.query.Partition < 0 || r.query.Partition == partition
}

// offsets returns an offset for each wanted partition whose leader answers.
func (r *reader) offsets(ctx context.Context, list func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)) Position {
	listed, _ := list(ctx, r.query.Topic) // those that are missing are told by who needs them
	at := Position{}
	listed.Each(func(o kadm.ListedOffset) {
		if o.Err == nil && o.Partition >= 0 && r.wants(o.Partition) {
			at[o.Partition] = o.Offset
		}
	})
	return at
}

// fetch reads once from each of the partitions, at the offsets given, and does not wait for more.
// It decompresses one partition at a time, so the caller must not retain the records of several.
func (r *reader) fetch(ctx context.Context, at Position) iter.Seq2[int32, read] {
	fetcher := rawlog.Fetcher{Client: r.client, ReadCommitted: true, MaxBytes: fetchBytes, PartitionBytes: partitionBytes, Timeout: admin.Wait}
	return func(yield func(int32, read) bool) {
		for partition, resp := range fetcher.Fetch(ctx, r.topic, at) {
			got := read{next: at[partition], err: resp.Err}
			if resp.Err == nil {
				got = r.decode(&resp.FetchResponseTopicPartition, at[partition])
			}
			if !yield(partition, got) {
				return
			}
		}
	}
}
