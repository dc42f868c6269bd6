package pages

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/admin/rawlog"
	"ottla/internal/auth"
	"ottla/internal/base/quote"
	"ottla/internal/record"
)

const (
	// batchRecords and batchBytes are the most that a batch has, so that it fits a page and little
	// memory is taken. A single record may be larger.
	batchRecords = 200
	batchBytes   = 1 << 20
	// fetchBytes is the most that is read at once from a broker. A record that is larger comes
	// nevertheless.
	fetchBytes = 1 << 20
)

// maxRecordBytes returns the memory of the largest record that the console decodes. Each of its 40
// streams may hold a few copies of one.
func maxRecordBytes() int {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 { // there is none
		return 8 << 20
	}
	return int(min(max(limit/256, 2<<20), 128<<20))
}

// A Query says which records of a topic are wanted.
type Query struct {
	query.Query
	Topic     string
	Partition int32 // -1: all. It replaces Partitions
	AsWritten bool  // no schema decodes the records
}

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

	Unreadable   int64  `json:"unreadable,omitempty" doc:"records that match or may match, and could not be decoded or read"`
	UnreadableAt string `json:"unreadable_at,omitempty" doc:"where the first of these is, and why, in words"`

	Command   string `json:"command,omitempty" doc:"in the first batch, the command that prints the same records"`
	TopicID   string `json:"topic_id" doc:"of the topic that the position is in"`
	Recreated bool   `json:"recreated,omitempty" doc:"another topic has taken the name, so earlier batches are void"`
	Notice    string `json:"notice,omitempty" doc:"that a log has lost records which a tail has read"`

	// Next is where to go on if the connection breaks behind this batch.
	Next Position `json:"-"`

	size int // of the records, in bytes
}

// widen makes the times from Oldest to Newest include one in ms since 1970.
func (b *Batch) widen(ms int64) {
	t := time.UnixMilli(ms).UTC()
	if admin.IsDate(t) && (b.Oldest == nil || t.Before(*b.Oldest)) {
		b.Oldest = &t
	}
	if admin.IsDate(t) && (b.Newest == nil || t.After(*b.Newest)) {
		b.Newest = &t
	}
}

// A finding is a match in memory of its own.
type finding struct {
	record    *admin.Record // nil if it cannot be shown
	partition int32
	offset    int64
	tooLarge  bool
	problem   string
	others    int64 // see query.Match
}

func (r *reader) found(m *query.Match) finding {
	f := finding{partition: m.Written.Partition, offset: m.Written.Offset, tooLarge: m.TooLarge, problem: m.Problem, others: m.Others}
	if m.Readable != nil {
		if f.record = new(m.Record()); sizeOf(f.record) > r.MaxRecordBytes {
			f.record, f.tooLarge = nil, true
		}
	}
	return f
}

// add adds a finding to a batch.
func (b *Batch) add(f finding) {
	if f.record != nil {
		b.Found++
		b.Records, b.size = append(b.Records, *f.record), b.size+sizeOf(f.record)
	}
	switch {
	case f.tooLarge:
		if b.Omitted++; b.OmittedAt == "" {
			b.OmittedAt = fmt.Sprintf("offset %d of partition %d", f.offset, f.partition)
		}
	case f.problem != "":
		if b.Unreadable += 1 + f.others; b.UnreadableAt == "" {
			b.UnreadableAt = fmt.Sprintf("offset %d of partition %d: %s", f.offset, f.partition, f.problem)
		}
	}
}

// sizeOf returns about the bytes that a record takes in memory or as JSON, whichever is more.
func sizeOf(r *admin.Record) int {
	n := escapedSize(text(r.Key)) + len(r.KeyBytes) + len(r.KeyRaw) + escapedSize(text(r.Value)) + len(r.ValueBytes) + len(r.ValueRaw)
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
	*query.Reader
	query Query
	topic kadm.TopicDetail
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
	if q.Partition >= 0 {
		q.Partitions = []int32{q.Partition}
	}
	source := query.Source{MaxRecordBytes: maxRecordBytes(),
		Fetcher: rawlog.Fetcher{Client: p.client, ReadCommitted: true, MaxBytes: fetchBytes, PartitionBytes: fetchBytes, Timeout: admin.Wait}}
	if !q.AsWritten {
		source.Decoder = p.newSchemaGuard(q.Topic).readable
	}
	records, err := query.NewReader(q.Query, source)
	if err != nil {
		return nil, err
	}
	r := &reader{Pages: p, Reader: records, query: q}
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
	if r.topic.ID != (kadm.TopicID{}) && r.topic.ID != t.ID {
		return query.ErrRecreated
	}
	r.topic = t
	return nil
}

// command returns the command that prints the records of the query, with further flags.
func (r *reader) command(flags string) string {
	flags = strings.TrimSpace(r.query.Flags() + flags + " --read-committed")
	if r.query.AsWritten {
		flags += " --decode never"
	} else if !r.builtIn {
		flags += ` --registry "$REGISTRY_URL"` // the URL may have a password
	}
	return quote.Command("ottla consume", flags, r.query.Topic)
}

// send sends a batch, if the visitor may still read the topic.
func (r *reader) send(b *Batch, to func(*Batch) error) error {
	if err := r.authorizeRecords(auth.Read, r.query.Topic); err != nil {
		return err
	}
	return to(b)
}
