//go:build slow

package acceptance

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func produceRows() []badInput {
	const corrupt, invalid, unknown = "CORRUPT_MESSAGE", "INVALID_RECORD", "UNKNOWN_SERVER_ERROR"
	three := func() *batch { return newBatch("one", "two", "three") }
	raw := func(row, want, apache string, records []byte) badInput {
		return badInput{row: row, want: want, apache: apache, send: func(w *wire, topic string) string {
			return outcome(w, produceOf(topic, records), produceCode)
		}}
	}
	turned := func(row, want, apache string, turn func(*batch)) badInput {
		return raw(row, want, apache, three().with(turn).bytes())
	}
	length := func(n int32) func(*batch) { return func(b *batch) { b.length = func(int32) int32 { return n } } }
	count := func(n int32) func(*batch) { return func(b *batch) { b.count = n } }
	codec := func(n int16) func(*batch) { return func(b *batch) { b.attributes |= n } }
	deltas := func(of ...int64) func(*batch) {
		return func(b *batch) {
			b.records = nil
			for _, d := range of {
				b.records = rec{offsetDelta: d, value: []byte("v")}.append(b.records)
			}
			b.count, b.lastDelta = int32(len(of)), int32(len(of)-1)
		}
	}
	timestamp := func(at int64) func(*batch) {
		return func(b *batch) { b.baseTimestamp, b.maxTimestamp = at, at }
	}
	garbage := bytes.Repeat([]byte{0x5a, 0xa5, 0x5b, 0xa4}, 51)
	toPartition := func(row string, partition int32) badInput {
		return badInput{row: row, want: "UNKNOWN_TOPIC_OR_PARTITION", send: func(w *wire, topic string) string {
			req := produceOf(topic, three().bytes())
			req.Topics[0].Partitions[0].Partition = partition
			return outcome(w, req, produceCode)
		}}
	}
	toTopic := func(row, want, name string) badInput {
		return badInput{row: row, want: want, send: func(w *wire, _ string) string {
			return outcome(w, produceOf(name, three().bytes()), produceCode)
		}}
	}
	withAcks := func(row, want string, acks int16, records []byte) badInput {
		return badInput{row: row, want: want, send: func(w *wire, topic string) string {
			req := produceOf(topic, records)
			req.Acks = acks
			return outcome(w, req, produceCode)
		}}
	}
	flipped := func(b *batch) { b.crc = func(right uint32) uint32 { return right ^ 1 } }
	accepted := func(row string, stored int64, records []byte) badInput {
		b := raw(row, none, "", records)
		b.stored = stored
		return b
	}
	return []badInput{
		turned("CRC flip", corrupt, "", flipped),
		turned("batch length 10", corrupt, "", length(10)),
		turned("batch length -1", corrupt, "", length(-1)),
		raw("16 bytes of garbage", corrupt, "", garbage[1:17]),
		raw("200 bytes of garbage", corrupt, "", garbage[:200]),
		turned("magic 3", corrupt, "", func(b *batch) { b.magic = 3 }),
		raw("batch cut off", corrupt, invalid, three().bytes()[:80]),

		raw("count 10 with 1 record", invalid, "", newBatch("one").with(count(10)).bytes()),
		turned("count 0", invalid, "", count(0)),
		turned("count -5", invalid, "", count(-5)),
		turned("count 2^31-1", invalid, "", count(math.MaxInt32)),
		turned("lastOffsetDelta is not count-1", invalid, "", func(b *batch) { b.lastDelta = 7 }),
		turned("junk inside the batch", invalid, "", func(b *batch) { b.records = append(b.records, "junk!"...) }),
		turned("record length past the end", invalid, "", func(b *batch) { b.records = append(binary.AppendVarint(nil, 4000), b.records[1:]...) }),
		turned("record length negative", invalid, "", func(b *batch) { b.records = append(binary.AppendVarint(nil, -3), b.records[1:]...) }),
		raw("two batches", invalid, "", append(newBatch("one").bytes(), newBatch("two").bytes()...)),
		raw("empty records", invalid, "", []byte{}),
		turned("control batch", invalid, "", func(b *batch) { b.attributes |= 0x20 }),
		turned("base offset 5", invalid, "", func(b *batch) { b.baseOffset = 5 }),
		turned("sequence -1 with a producer id", invalid, "", func(b *batch) { b.producerID, b.producerEpoch = 4_000_000, 0 }),
		turned("magic 0", invalid, "", func(b *batch) { b.magic = 0 }),
		turned("magic 1", invalid, "", func(b *batch) { b.magic = 1 }),

		turned("batch length 2^31-1", corrupt, unknown, length(math.MaxInt32)),
		turned("codec 5", "UNSUPPORTED_COMPRESSION_TYPE", unknown, codec(5)),
		turned("codec 7", "UNSUPPORTED_COMPRESSION_TYPE", unknown, codec(7)),
		turned("gzip garbage", corrupt, unknown, codec(1)),
		turned("snappy garbage", corrupt, unknown, codec(2)),
		turned("lz4 garbage", corrupt, unknown, codec(3)),
		turned("zstd garbage", corrupt, unknown, codec(4)),
		{row: "null records", want: invalid, apache: notWithApache, send: func(w *wire, topic string) string {
			req := produceOf(topic, nil)
			req.Version = 9
			return outcome(w, req, produceCode)
		}},
		{row: "two records of offset delta 0", want: invalid, apache: none, apacheStored: 2, send: func(w *wire, topic string) string {
			return outcome(w, produceOf(topic, three().with(deltas(0, 0)).bytes()), produceCode)
		}},
		{row: "offset deltas 1, 0", want: invalid, apache: none, apacheStored: 2, send: func(w *wire, topic string) string {
			return outcome(w, produceOf(topic, three().with(deltas(1, 0)).bytes()), produceCode)
		}},

		accepted("5 bytes of junk behind the batch", 3, three().with(func(b *batch) { b.behind = []byte("junk!") }).bytes()),
		{row: "partition twice", want: "2 answers NONE", stored: 2, apache: "1 answers NONE", apacheStored: 1, send: func(w *wire, topic string) string {
			req := produceOf(topic, newBatch("one").bytes())
			again := req.Topics[0].Partitions[0]
			again.Records = newBatch("two").bytes()
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, again)
			resp := call[*kmsg.ProduceResponse](w, req)
			return fmt.Sprintf("%d answers %s", len(resp.Topics[0].Partitions), errorName(produceCode(resp)))
		}},
		accepted("timestamp -5", 3, three().with(timestamp(-5)).bytes()),
		{row: "timestamp in 3 hours", want: "INVALID_TIMESTAMP, records 0 1 2", send: invalidTimestamps(time.Now().Add(3 * time.Hour).UnixMilli())},
		{row: "timestamp 2^63-1", want: "INVALID_TIMESTAMP, records 0 1 2", send: invalidTimestamps(math.MaxInt64)},
		raw("value of 1 MiB", "MESSAGE_TOO_LARGE", "", newBatch(strings.Repeat("v", 1<<20)).bytes()),

		withAcks("acks 5", "INVALID_REQUIRED_ACKS", 5, three().bytes()),
		withAcks("acks -2", "INVALID_REQUIRED_ACKS", -2, three().bytes()),
		withAcks("acks 0 with a bad CRC", closed, 0, three().with(flipped).bytes()),
		toPartition("partition 99", 99),
		toPartition("partition -1", -1),
		toTopic("unknown topic", "UNKNOWN_TOPIC_OR_PARTITION", "no-such-topic"),
		toTopic("illegal topic", "UNKNOWN_TOPIC_OR_PARTITION", "a/b"),
		{row: "__consumer_offsets", want: "INVALID_TOPIC_EXCEPTION", send: func(w *wire, _ string) string {
			call[*kmsg.CreateTopicsResponse](w, createTopicsOf(newTopic("__consumer_offsets")))
			w.awaitLeader("__consumer_offsets")
			return outcome(w, produceOf("__consumer_offsets", three().bytes()), produceCode)
		}},
		turned("transactional without a transactional id", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "", func(b *batch) {
			b.attributes |= 0x10
			b.producerID, b.producerEpoch, b.baseSequence = 4_000_001, 0, 0
		}),
	}
}

// invalidTimestamps sends three records with this timestamp. It returns the error and the records
// that the error lists.
func invalidTimestamps(at int64) func(*wire, string) string {
	records := newBatch("one", "two", "three").with(func(b *batch) { b.baseTimestamp, b.maxTimestamp = at, at }).bytes()
	return func(w *wire, topic string) string {
		p := call[*kmsg.ProduceResponse](w, produceOf(topic, records)).Topics[0].Partitions[0]
		text := errorName(p.ErrorCode) + ", records"
		for _, e := range p.ErrorRecords {
			if e.ErrorMessage == nil || *e.ErrorMessage == "" {
				return text + " without a reason"
			}
			text += fmt.Sprintf(" %d", e.RelativeOffset)
		}
		return text
	}
}

// producerRows use producer ids that the broker never gave out. It must accept them, as Kafka does.
func producerRows() []badInput {
	const outOfOrder, invalidEpoch = "OUT_OF_ORDER_SEQUENCE_NUMBER", "INVALID_PRODUCER_EPOCH"
	sequenced := func(pid int64, epoch int16, sequence int32) []byte {
		return newBatch("v").with(func(b *batch) { b.producerID, b.producerEpoch, b.baseSequence = pid, epoch, sequence }).bytes()
	}
	// after sends n good batches of epoch 3 and then the bad one.
	after := func(row, want string, n int, epoch int16, sequence int32) badInput {
		const pid = 5_000_000
		return badInput{row: "producer id: " + row, want: want, stored: int64(n), send: func(w *wire, topic string) string {
			for i := range n {
				w.produce(topic, sequenced(pid, 3, int32(i)))
			}
			p := call[*kmsg.ProduceResponse](w, produceOf(topic, sequenced(pid, epoch, sequence))).Topics[0].Partitions[0]
			if p.ErrorCode == 0 {
				return fmt.Sprintf("offset %d", p.BaseOffset)
			}
			return errorName(p.ErrorCode)
		}}
	}
	neverIssued := func(row string, sequence int32) badInput {
		return badInput{row: "producer id never issued, sequence " + row, want: none, stored: 1, send: func(w *wire, topic string) string {
			return outcome(w, produceOf(topic, sequenced(6_000_000, 0, sequence)), produceCode)
		}}
	}
	return []badInput{
		after("duplicate of the last batch", "offset 5", 6, 3, 5),
		after("duplicate of the fifth last batch", "offset 1", 6, 3, 1),
		after("duplicate of the sixth last batch", outOfOrder, 6, 3, 0),
		after("gap", outOfOrder, 2, 3, 4),
		after("next epoch not from 0", outOfOrder, 2, 4, 2),
		after("old epoch", invalidEpoch, 2, 2, 0),
		after("epoch -1", invalidEpoch, 2, -1, 0),
		neverIssued("0", 0),
		neverIssued("1000", 1000),
	}
}

func fetchRows() []badInput {
	fetch := func(row, want, apache string, turn func(*kmsg.FetchRequest)) badInput {
		return badInput{row: "fetch " + row, want: want, apache: apache, stored: 1, send: func(w *wire, topic string) string {
			w.produce(topic, newBatch("one").bytes())
			req := fetchOf(topic, 0)
			req.MaxWaitMillis = 0
			turn(req)
			return outcome(w, req, fetchCode)
		}}
	}
	partition := func(turn func(*kmsg.FetchRequestTopicPartition)) func(*kmsg.FetchRequest) {
		return func(req *kmsg.FetchRequest) { turn(&req.Topics[0].Partitions[0]) }
	}
	return []badInput{
		fetch("offset -5", "OFFSET_OUT_OF_RANGE", "", partition(func(p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = -5 })),
		fetch("offset 2^62", "OFFSET_OUT_OF_RANGE", "", partition(func(p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 1 << 62 })),
		fetch("epoch 99", "UNKNOWN_LEADER_EPOCH", "", partition(func(p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = 99 })),
		fetch("unknown session", "FETCH_SESSION_ID_NOT_FOUND", "", func(req *kmsg.FetchRequest) { req.SessionID, req.SessionEpoch = 4711, 1 }),
		fetch("max_bytes -1", "INVALID_REQUEST", "UNKNOWN_SERVER_ERROR", func(req *kmsg.FetchRequest) { req.MaxBytes = -1 }),
		fetch("isolation 9", "INVALID_REQUEST", "UNKNOWN_SERVER_ERROR", func(req *kmsg.FetchRequest) { req.IsolationLevel = 9 }),
		fetch("as replica 77", "NOT_LEADER_OR_FOLLOWER", "", func(req *kmsg.FetchRequest) { req.ReplicaID = 77 }),
		fetch("partition 99", "UNKNOWN_TOPIC_OR_PARTITION", "", partition(func(p *kmsg.FetchRequestTopicPartition) { p.Partition = 99 })),
		fetch("illegal topic", "UNKNOWN_TOPIC_OR_PARTITION", "", func(req *kmsg.FetchRequest) { req.Topics[0].Topic = "../../x" }),
	}
}
