//go:build legacy && linux

package legacy

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/test/messageset"
	"ottla/test/testnode"
)

type message = messageset.Message

func produceRequest(version int16, topic string, records []byte) *kmsg.ProduceRequest {
	req := testnode.ProduceRequest(uuid.Zero, 0, records)
	req.Version, req.Topics[0].Topic = version, topic
	return req
}

// stored returns a line for each record of a topic's partition 0, as a consumer of today gets it.
func (b *broker) stored(t *testing.T, topic string, line func(record.Header, record.Record) string) (lines []string) {
	t.Helper()
	req := testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(uuid.Zero, 0, 0))
	req.Version, req.ReplicaID, req.Topics[0].Topic = 11, -1, topic
	for batches := b.ask(t, "admin", req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches; len(batches) > 0; {
		h, err := record.ParseHeader(batches)
		must(t, err)
		must(t, record.Iterate(batches, func(r record.Record) error {
			lines = append(lines, line(h, r))
			return nil
		}))
		batches = batches[h.Size():]
	}
	return lines
}

func (c *comparison) produce(t *testing.T) {
	began := time.Now().UnixMilli()
	messages := []message{{Timestamp: began - 1000, Key: []byte("k"), Value: []byte("v")}, {Timestamp: began - 5000, Key: []byte{}}, {Timestamp: -1, Key: []byte("k"), Value: []byte{}}}
	for topic, settings := range map[string][]string{
		"plain": nil, "zstd": {"compression.type=zstd"}, "uncompressed": {"compression.type=uncompressed"}, "stamped": {"message.timestamp.type=LogAppendTime"},
	} {
		c.createTopic(t, topic, settings...)
		for version := range int16(3) {
			for magic := range int8(2) {
				for codec := range messageset.LZ4 + 1 {
					c.same(t, fmt.Sprintf("magic %d, codec %d to %s", magic, codec, topic), produceRequest(version, topic, messageset.Encode(magic, codec, messages...)), "LogAppendTime")
				}
			}
		}
		line := func(h record.Header, r record.Record) string {
			if r.Timestamp >= began { // the broker's time, or for magic 0 none at Apache
				r.Timestamp = -1
			}
			return fmt.Sprintf("%d at %d: %#v %#v, attributes %d, producer %d", r.Offset, r.Timestamp, r.Key, r.Value, h.Attributes, h.ProducerID)
		}
		ours := c.brokers[0].stored(t, topic, line)
		if diff := cmp.Diff(c.brokers[1].stored(t, topic, line), ours); diff != "" || len(ours) != 3*2*4*len(messages) {
			t.Errorf("%d records of %s (-Apache +ottla):\n%s", len(ours), topic, diff)
		}
	}

	c.createTopic(t, "strict", "cleanup.policy=compact", "max.message.bytes=1000", "message.timestamp.after.max.ms=3600000")
	plain, zipped := messageset.Encode(1, messageset.None, messages...), messageset.Encode(1, messageset.Gzip, messages...)
	corrupt := slices.Concat(plain[:len(plain)-5], []byte("K"), plain[len(plain)-4:])
	for what, set := range map[string][]byte{
		"no messages":                     {},
		"no key":                          messageset.Encode(1, messageset.None, message{Timestamp: began}),
		"a future timestamp":              messageset.Encode(1, messageset.Snappy, message{Timestamp: 2 * began, Key: []byte("k")}),
		"a large message":                 messageset.Encode(1, messageset.None, message{Key: make([]byte, 1000)}),
		"a large batch":                   bytes.Repeat(plain, 40),
		"a large set of small messages":   bytes.Repeat(plain, 12),
		"a large message that compresses": messageset.Encode(1, messageset.Gzip, message{Key: make([]byte, 100_000)}),
		"a wrong CRC":                     corrupt,
		"a wrong CRC in a wrapper":        messageset.Wrap(1, messageset.Gzip, corrupt),
		"two magics":                      messages[0].AppendTo(slices.Clip(plain), 3, 0, 0),
		"another magic in a wrapper":      messageset.Wrap(0, messageset.Gzip, plain),
		"two wrappers":                    slices.Concat(zipped, zipped),
		"a wrapper in a wrapper":          messageset.Wrap(1, messageset.Gzip, zipped),
		"an empty wrapper":                messageset.Wrap(1, messageset.Gzip, nil),
		"zstd":                            messages[0].AppendTo(nil, 0, 1, int8(record.Zstd)),
		"the type LogAppendTime":          messages[0].AppendTo(nil, 0, 1, int8(record.FlagLogAppendTime)),
	} {
		c.same(t, what, produceRequest(2, "strict", set))
	}
	c.same(t, "a batch", produceRequest(2, "plain", testnode.Batch(1)))
	c.same(t, "an unknown topic", produceRequest(1, "unknown", plain))
	differs(t, c, "a truncated message, which Apache drops", produceRequest(2, "strict", plain[:len(plain)-1]),
		func(r *kmsg.ProduceResponse) any { return r.Topics[0].Partitions[0].ErrorCode }, [2]string{fmt.Sprint(kerr.CorruptMessage.Code), "0"})
}

func (c *comparison) listOffsets(t *testing.T) {
	request := func(topic string, timestamp int64, most int32) kmsg.Request {
		return &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, MaxNumOffsets: most}}}}}
	}
	c.createTopic(t, "empty")
	c.createTopic(t, "listed")
	now := time.Now().UnixMilli()
	c.same(t, "three records", produceRequest(2, "listed", messageset.Encode(1, messageset.None, message{Timestamp: now - 3000}, message{Timestamp: now - 2000}, message{Timestamp: now - 1000})))
	for _, topic := range []string{"empty", "listed", "unknown"} {
		for _, timestamp := range []int64{-1, -2, 2 * now} {
			for _, most := range []int32{0, 1, 100} {
				c.same(t, fmt.Sprintf("%d offsets of %s at %d", most, topic, timestamp), request(topic, timestamp, most))
			}
		}
	}
	c.same(t, "the largest timestamp", request("listed", -3, 1))
	differs(t, c, "a time within a segment", request("listed", now-2500, 1),
		func(r *kmsg.ListOffsetsResponse) any { return r.Topics[0].Partitions[0].OldStyleOffsets }, [2]string{"[1]", "[]"})
}

func (c *comparison) committedOffsets(t *testing.T) {
	c.createTopic(t, "t")
	commit := func(version int16, offset int64, change func(*kmsg.OffsetCommitRequest)) kmsg.Request {
		req := testnode.CommitRequest("g", offset)
		req.Version, req.Topics[0].Partitions[0].Timestamp, req.Topics[0].Partitions[0].Metadata = version, -1, new("note")
		change(req)
		return req
	}
	fetch := func(version int16) kmsg.Request {
		return &kmsg.OffsetFetchRequest{Version: version, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	}
	unchanged := func(*kmsg.OffsetCommitRequest) {}
	for _, b := range c.brokers {
		b.await(t, "coordinate", func() bool {
			_, err := b.admin.FetchOffsets(t.Context(), "g")
			return err == nil
		})
	}
	c.same(t, "a commit", commit(1, 7, unchanged))
	c.same(t, "an unknown topic", commit(1, 8, func(r *kmsg.OffsetCommitRequest) { r.Topics[0].Topic = "unknown" }))
	c.same(t, "an unknown member", commit(1, 8, func(r *kmsg.OffsetCommitRequest) { r.Generation, r.MemberID = 5, "m" }))
	c.same(t, "long metadata", commit(1, 8, func(r *kmsg.OffsetCommitRequest) {
		r.Topics[0].Partitions[0].Metadata = new(string(make([]byte, 5000)))
	}))
	c.same(t, "the committed offset", fetch(7))

	// Apache Kafka has these versions only with ZooKeeper, where it keeps their offsets.
	unsupported := fmt.Sprint(kerr.UnsupportedVersion.Code)
	differs(t, c, "a commit", commit(0, 9, unchanged), func(r *kmsg.OffsetCommitResponse) any { return r.Topics[0].Partitions[0].ErrorCode }, [2]string{"0", unsupported})
	differs(t, c, "the committed offset", fetch(0), func(r *kmsg.OffsetFetchResponse) any {
		return fmt.Sprint(r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].Offset)
	}, [2]string{"0 9", unsupported + " -1"})
}
