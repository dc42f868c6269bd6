package pages

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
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
func (p *Pages) Produce(ctx context.Context, topic string, r NewRecord, dryRun bool) (c Change, err error) {
	if err := p.authorizeWrite(topic); err != nil {
		return c, err
	}
	reads := Query{Topic: topic, Partition: -1}
	flags := "-i jsonl"
	if r.Partition != nil {
		reads.Partition = *r.Partition
		flags += fmt.Sprint(" -p ", *r.Partition)
	}
	if _, err := p.locate(ctx, reads); err != nil { // it has to be there
		return c, err
	}
	c = newChange(dryRun, "")
	record := admin.Record{Topic: topic, Partition: reads.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers}.ToProduce()
	schemaFlags, err := p.encodeRecord(ctx, &c, record, r)
	if err != nil {
		return c, err
	}
	line, err := json.Marshal(NewRecord{Key: r.Key, Value: r.Value, Headers: r.Headers}) // the rest are flags
	if err != nil {
		return c, err
	}
	c.Command = `printf '%s\n' ` + quote.Words(string(line)) + " | " + quote.Command("ottla produce", flags+schemaFlags, topic)
	size := len(record.Key) + len(record.Value)
	where := topic
	if reads.Partition >= 0 {
		where = fmt.Sprintf("partition %d of %s", reads.Partition, topic)
	}
	what := fmt.Sprintf("a record of %s", humanize.Plural(size, "byte"))
	if r.Value == nil {
		what = "a tombstone, which deletes the key " + text(r.Key) + " if the topic is compacted,"
	}
	if r.Value == nil && r.Key == nil {
		what = "a record with neither key nor value"
		c.note("A tombstone needs a key to delete anything.")
	}
	if len(r.Headers) > 0 {
		c.note("It has %s.", humanize.Plural(len(r.Headers), "header"))
	}
	done := ""
	if !dryRun {
		if err := p.write(ctx, reads, record); err != nil {
			return c, err
		}
		c.Result = admin.RecordOf(record, serde.Schemas{})
		done = fmt.Sprintf("Wrote it to partition %d, offset %d.", record.Partition, record.Offset)
	}
	c.say("", fmt.Sprintf("Writes %s to %s.", what, where), done)
	return c, nil
}

// authorizeWrite checks that the visitor may write to a topic. The records of tiered storage's
// topic decide which segments are deleted, so Write on a wildcard is not enough for it.
func (p *Pages) authorizeWrite(topic string) error {
	if err := p.authorizeRecords(auth.Write, topic); err != nil || topic != records.RemoteTopic {
		return err
	}
	return p.authorizeCluster(auth.ClusterAction)
}

// write produces a record with a client of its own, so that none is left that remembers the topic.
func (p *Pages) write(ctx context.Context, to Query, record *kgo.Record) error {
	opts := append(slices.Clone(p.client.Opts()), kgo.UnknownTopicRetries(1), kgo.RecordDeliveryTimeout(patience))
	record.Timestamp = time.Now()
	if to.Partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = client.ProduceSync(ctx, record).FirstErr()
	return admin.Failed("write to "+to.Topic, err, "", "")
}
