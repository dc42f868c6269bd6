package pages

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol/records"
	"ottla/internal/schema/serde"
)

// A NewRecord is a record to write. Its partition is null if the key is to decide.
type NewRecord struct {
	Partition *int32               `json:"partition,omitempty"`
	Key       *string              `json:"key"`
	Value     *string              `json:"value"`
	Headers   []admin.RecordHeader `json:"headers,omitempty"`

	KeySchema   *SchemaChoice `json:"key_schema,omitempty" doc:"encodes the key from JSON"`
	ValueSchema *SchemaChoice `json:"value_schema,omitempty" doc:"encodes the value from JSON"`
}

// Produce writes a record to a topic.
func (p *Pages) Produce(ctx context.Context, topic string, r NewRecord) (*admin.Plan[*admin.Record], error) {
	if err := p.authorizeWrite(topic); err != nil {
		return nil, err
	}
	t, err := p.topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	record := admin.Record{Topic: topic, Partition: -1, Key: r.Key, Value: r.Value, Headers: r.Headers}.ToProduce()
	flags, where := "-i jsonl", topic
	if r.Partition != nil {
		if record.Partition = *r.Partition; record.Partition < 0 || int(record.Partition) >= len(t.Partitions) {
			return nil, &NotFoundError{"partition", fmt.Sprintf("%s-%d", topic, record.Partition)}
		}
		flags, where = fmt.Sprint(flags, " -p ", record.Partition), fmt.Sprintf("partition %d of %s", record.Partition, topic)
	}
	plan := new(admin.Plan[*admin.Record])
	schemaFlags, err := p.encodeRecord(ctx, &plan.Preview, record, r)
	if err == nil {
		err = checkRecord(t, record)
	}
	if err != nil {
		return nil, err
	}
	line, err := json.Marshal(NewRecord{Key: r.Key, Value: r.Value, Headers: r.Headers}) // the rest are flags
	if err != nil {
		return nil, err
	}
	plan.Command = `printf '%s\n' ` + quote.Words(string(line)) + " | " + quote.Command("ottla produce", flags+schemaFlags, topic)
	what := "a record of " + humanize.Plural(len(record.Key)+len(record.Value), "byte")
	if r.Value == nil {
		what = "a tombstone, which deletes the key " + text(r.Key) + " if the topic is compacted,"
	}
	if r.Value == nil && r.Key == nil {
		what = "a record with neither key nor value"
		plan.Notef("a tombstone needs a key to delete anything")
	}
	if len(r.Headers) > 0 {
		plan.Notef("it has %s", humanize.Plural(len(r.Headers), "header"))
	}
	plan.Effects = []string{fmt.Sprintf("writes %s to %s", what, where)}
	plan.RestOn("the topic was created again", t.ID)
	plan.Apply = func(ctx context.Context) (*admin.Record, error) {
		if err := p.write(ctx, record); err != nil {
			return nil, err
		}
		plan.Done = fmt.Sprintf("wrote it to partition %d, offset %d", record.Partition, record.Offset)
		return new(admin.RecordOf(record, serde.Schemas{})), nil
	}
	return plan, nil
}

// checkRecord returns why the brokers would refuse a record, as far as the topic's settings tell.
func checkRecord(t TopicDetail, r *kgo.Record) error {
	const batchFraming, headerFraming = 61 + 16, 8 // at most so many bytes
	size := batchFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerFraming + len(h.Key) + len(h.Value)
	}
	for _, s := range t.Settings {
		switch limit, err := strconv.Atoi(text(s.Value)); {
		case s.Key == "cleanup.policy" && strings.Contains(text(s.Value), "compact") && r.Key == nil:
			return wrong("topic %s is compacted, so it refuses a record without a key", t.Name)
		case s.Key == "max.message.bytes" && err == nil && size > limit:
			return wrong("the record takes %s, and max.message.bytes of topic %s allows %s", humanize.Plural(size, "byte"), t.Name, humanize.Count(limit))
		}
	}
	return nil
}

// authorizeWrite checks that the visitor may write to a topic. The records of tiered storage's
// topic decide which segments are deleted, so Write on a wildcard is not enough for it.
func (p *Pages) authorizeWrite(topic string) error {
	if err := p.authorizeRecords(auth.Write, topic); err != nil || topic != records.RemoteTopic {
		return err
	}
	return p.authorizeCluster(auth.ClusterAction)
}

// anyBatch is more bytes than a change can have. See [checkRecord] for the limit.
const anyBatch = 16 << 20

// write produces a record with a client of its own, so that none is left that remembers the topic.
func (p *Pages) write(ctx context.Context, record *kgo.Record) error {
	opts := append(slices.Clone(p.client.Opts()), kgo.UnknownTopicRetries(1), kgo.RecordDeliveryTimeout(patience),
		kgo.ProducerBatchMaxBytes(anyBatch))
	record.Timestamp = time.Now()
	if record.Partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = client.ProduceSync(ctx, record).FirstErr()
	return admin.Failed("write to "+record.Topic, err, "", "")
}
