package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/rawlog"
	"ottla/internal/base/topicpartition"
	"ottla/internal/record"
	"ottla/internal/schema/serde"
)

// A Source says how records are read.
type Source struct {
	Fetcher rawlog.Fetcher
	Decoder Decoder // nil leaves the bytes as they are
	// MaxRecordBytes is the memory of the largest record that is read; 0 for no limit.
	MaxRecordBytes int
}

// A Reader compares fetched batches with a query. It is used by one goroutine.
type Reader struct {
	Source
	// Tally counts the records that were compared. Its user may reset it.
	Tally Tally

	query        Query
	filter       *filter
	since, until int64 // ms since 1970

	written kgo.Record // the memory of match.Written
	match   Match
}

// A Tally counts the records within a query's offsets and times. Times are in ms since 1970, and
// valid if there is a record.
type Tally struct {
	Records        int64
	First, Last    int64 // timestamps, in the order of reading
	Oldest, Newest int64
}

func (t *Tally) add(timestamp int64) {
	if t.Records++; t.Records == 1 {
		t.First, t.Oldest, t.Newest = timestamp, timestamp, timestamp
	}
	t.Last, t.Oldest, t.Newest = timestamp, min(t.Oldest, timestamp), max(t.Newest, timestamp)
}

// NewReader returns a reader, or the error of [Query.Check].
func NewReader(q Query, s Source) (*Reader, error) {
	f, err := newFilter(&q)
	if err != nil {
		return nil, err
	}
	r := &Reader{Source: s, query: q, filter: f, since: math.MinInt64, until: math.MaxInt64}
	if !q.Since.IsZero() {
		r.since = q.Since.UnixMilli()
	}
	if !q.Until.IsZero() {
		r.until = q.Until.UnixMilli()
	}
	return r, nil
}

// A Visitor gets the matches of a partition in the order of their offsets. It returns false to
// stop.
type Visitor func(*Match) bool

// Read fetches a partition once, and visits the matches from offset from to before to. It returns
// the offset after the last record that it has passed.
func (r *Reader) Read(ctx context.Context, topic kadm.TopicDetail, partition int32, from, to int64, visit Visitor) (next int64, err error) {
	resp := maps.Collect(r.Fetcher.Fetch(ctx, topic, map[int32]int64{partition: from}))[partition]
	if resp.Err != nil {
		return from, resp.Err
	}
	w := walk{Reader: r, span: &span{ByName: topicpartition.ByName{Topic: topic.Topic, Partition: partition}, at: from, to: to}, visit: visit, budget: math.MaxInt}
	err = w.response(ctx, &resp)
	return w.at, err
}

// A span is what is left to read of a partition.
type span struct {
	topicpartition.ByName
	at, to int64
	epoch  int32 // the leader epoch of the last batch
}

// A walk goes through the records of a partition in one response.
type walk struct {
	*Reader
	*span
	visit   Visitor
	budget  int  // bytes of records that may still be read; a small batch can hold a gigabyte
	stopped bool // by visit
}

var errWalkEnds = errors.New("further records are not wanted now")

// posMagic is where a batch has the version of its format, as the older formats do.
const posMagic = 16

// response walks over the batches. It reports a batch that is corrupt as a match, and goes on. It
// fails only if the first has no valid length.
func (w *walk) response(ctx context.Context, resp *rawlog.Response) error {
	if len(resp.RecordBatches) > posMagic && int8(resp.RecordBatches[posMagic]) < record.Magic {
		return w.messageSets(ctx, resp)
	}
	aborted := make([]record.AbortedTxn, len(resp.AbortedTransactions))
	for i, t := range resp.AbortedTransactions {
		aborted[i] = record.AbortedTxn{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset}
	}
	transactions := record.NewAbortFilter(aborted)
	each := func(r record.Record, tooLarge bool) error { return w.record(ctx, &r, tooLarge) }
	for rest, from := resp.RecordBatches, w.at; len(rest) >= record.HeaderSize && w.at < w.to && ctx.Err() == nil; {
		h, err := record.ParseHeader(rest)
		if err != nil && w.at == from {
			return err
		}
		if err != nil || h.Size() > len(rest) {
			break
		}
		if w.at = min(max(w.at, h.BaseOffset), w.to); w.at == w.to {
			break
		}
		w.epoch = h.LeaderEpoch
		committed, err := transactions.Committed(&h, rest)
		if committed {
			err = record.IterateWithin(rest, w.at, cmp.Or(w.MaxRecordBytes, math.MaxInt), each)
		}
		if rest = rest[h.Size():]; errors.Is(err, errWalkEnds) {
			break
		}
		next := h.NextOffset()
		if err != nil { // its last offset may be wrong too
			next = min(next, resp.HighWatermark)
			if following, err := record.ParseHeader(rest); err == nil {
				next = min(next, following.BaseOffset)
			}
			if next = min(max(next, w.at+1), w.to); !w.miss(w.at, 0, Match{Problem: err.Error(), Others: next - w.at - 1}) {
				rest = nil
			}
		}
		w.at = min(max(w.at, next), w.to)
	}
	return ctx.Err()
}

// messageSets is response for the formats before Kafka 0.11, which Apache Kafka may still store.
func (w *walk) messageSets(ctx context.Context, resp *rawlog.Response) error {
	how := kgo.ProcessFetchPartitionOpts{IsolationLevel: kgo.ReadCommitted(), Offset: w.at}
	fetched, next := kgo.ProcessFetchPartition(how, &resp.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
	for _, r := range fetched.Records {
		converted := record.Record{Offset: r.Offset, Timestamp: max(r.Timestamp.UnixMilli(), record.NoTimestamp), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			converted.Headers = append(converted.Headers, record.RecordHeader{Key: []byte(h.Key), Value: h.Value})
		}
		if errors.Is(w.record(ctx, &converted, false), errWalkEnds) {
			return nil
		}
	}
	w.at = min(max(w.at, next), w.to)
	return fetched.Err
}

// record passes one record. Its error is errWalkEnds.
func (w *walk) record(ctx context.Context, r *record.Record, tooLarge bool) error {
	if r.Offset >= w.to {
		w.at = w.to
		return errWalkEnds
	}
	w.at, w.budget = r.Offset+1, w.budget-record.HeaderMemory*(1+len(r.Headers))-len(r.Key)-len(r.Value)
	if w.since <= r.Timestamp && r.Timestamp < w.until {
		if w.Tally.add(r.Timestamp); tooLarge {
			w.budget -= w.MaxRecordBytes // skipping it takes time too
			w.miss(r.Offset, r.Timestamp, Match{Problem: "it is too large", TooLarge: true})
		} else if w.compare(ctx, r) {
			w.stopped = !w.visit(&w.match)
		}
	}
	if w.stopped || w.budget <= 0 {
		return errWalkEnds
	}
	return nil
}

// miss reports a record that cannot be read, and returns whether to go on.
func (w *walk) miss(offset, timestamp int64, m Match) bool {
	m.Written = &kgo.Record{Topic: w.Topic, Partition: w.Partition, Offset: offset, Timestamp: time.UnixMilli(timestamp)}
	w.stopped = !w.visit(&m)
	return !w.stopped
}

// compare reports whether a record matches or may match, and then sets w.match.
func (w *walk) compare(ctx context.Context, r *record.Record) bool {
	var encoded parts
	if w.Decoder != nil {
		encoded = encodedParts(r)
	}
	if !w.filter.admits(r, encoded) {
		return false
	}
	headers := w.written.Headers[:0]
	for _, h := range r.Headers {
		headers = append(headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	w.written = kgo.Record{Topic: w.Topic, Partition: w.Partition, LeaderEpoch: w.epoch, Offset: r.Offset,
		Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value, Headers: headers}
	if encoded == 0 {
		w.match = Match{Written: &w.written, Readable: &w.written}
		return true
	}
	w.match = w.Decoder.Decode(ctx, &w.written)
	m, readable := &w.match, *r
	if readable.Key, readable.Value = m.Readable.Key, m.Readable.Value; w.filter.admits(&readable, 0) {
		return true
	}
	m.Readable, m.Problem = nil, cmp.Or(m.Problem, "it begins with the id of a schema, which no registry has provided")
	return w.filter.admits(&readable, encoded&(undecoded(m.Schemas.Key, keyText, keyFields)|undecoded(m.Schemas.Value, valueText, valueFields)))
}

// undecoded returns what stays unknown of a key or value that seemed to name a schema. If none was
// found, the bytes may be what the producer meant, but they have no fields.
func undecoded(s *serde.Schema, text, fields parts) parts {
	switch {
	case s == nil:
		return fields
	case s.Error != "":
		return text | fields
	}
	return 0
}
