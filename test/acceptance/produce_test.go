//go:build slow

package acceptance

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

func TestProduce(t *testing.T) {
	g := underTest(t, ottla.Config{})
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"acks 0": func(t *testing.T, w *wire, topic string) {
			req := produceOf(topic, newBatch("v").bytes())
			req.Acks = 0
			w.send(req)
			// The next answer belongs to the next request, and the record is there.
			equal(t, "end", fmt.Sprint(w.endOffset(topic)), "1")
		},
		"acks 1": func(t *testing.T, w *wire, topic string) {
			w.produce(topic, newBatch("v").bytes())
			req := produceOf(topic, newBatch("v").bytes())
			req.Acks = 1
			p := call[*kmsg.ProduceResponse](w, req).Topics[0].Partitions[0]
			equal(t, "answer", words(errorName(p.ErrorCode), p.BaseOffset, p.LogAppendTime, p.LogStartOffset), "NONE 1 -1 0")
		},
		"min.insync.replicas beyond the replication factor": func(t *testing.T, w *wire, topic string) {
			topic += "-new"
			w.createTopics(with(newTopic(topic), topicConfig("min.insync.replicas", "2")))
			// It is limited to the replication factor (Kafka's Partition.effectiveMinIsr).
			equal(t, "acks all", outcome(w, produceOf(topic, newBatch("v").bytes()), produceCode), none)
			equal(t, "high watermark", fmt.Sprint(w.endOffset(topic)), "1")
		},
		"LogAppendTime": func(t *testing.T, w *wire, topic string) {
			topic += "-new"
			w.createTopics(with(newTopic(topic), topicConfig("message.timestamp.type", "LogAppendTime")))
			before := time.Now().UnixMilli()
			p := call[*kmsg.ProduceResponse](w, produceOf(topic, newBatch("v", "w").bytes())).Topics[0].Partitions[0]
			if p.LogAppendTime < before || p.LogAppendTime > time.Now().UnixMilli() {
				t.Errorf("log append time %d, want it between %d and now", p.LogAppendTime, before)
			}
			stored := call[*kmsg.FetchResponse](w, fetchOf(topic, 0)).Topics[0].Partitions[0].RecordBatches
			attributes, most := binary.BigEndian.Uint16(stored[21:]), int64(binary.BigEndian.Uint64(stored[35:]))
			if attributes&0x08 == 0 || most != p.LogAppendTime {
				t.Errorf("attributes %#x and maximum timestamp %d, want the log append bit and %d", attributes, most, p.LogAppendTime)
			}
		},
		"compression.type gzip": func(t *testing.T, w *wire, topic string) {
			topic += "-new"
			w.createTopics(with(newTopic(topic), topicConfig("compression.type", "gzip")))
			w.produce(topic, newBatch("v").bytes())
			stored := call[*kmsg.FetchResponse](w, fetchOf(topic, 0)).Topics[0].Partitions[0].RecordBatches
			equal(t, "codec", fmt.Sprint(binary.BigEndian.Uint16(stored[21:])&7), "1")
		},
		"topic by id": func(t *testing.T, w *wire, topic string) {
			req := produceOf(topic, newBatch("v").bytes())
			req.Version, req.Topics[0].Topic, req.Topics[0].TopicID = 13, "", metadataOf(w, topic).TopicID
			equal(t, "answer", outcome(w, req, produceCode), none)
			req.Topics[0].TopicID = [16]byte{1, 2, 3}
			equal(t, "unknown id", outcome(w, req, produceCode), "UNKNOWN_TOPIC_ID")
		},
		"producer ids": func(t *testing.T, w *wire, topic string) {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.Version = 5
			// Apache Kafka answers COORDINATOR_LOAD_IN_PROGRESS until it has a block of ids.
			await(t, none, func() string {
				return outcome(w, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
			})
			one, two := call[*kmsg.InitProducerIDResponse](w, req), call[*kmsg.InitProducerIDResponse](w, req)
			if one.ErrorCode != 0 || one.ProducerID < 0 || one.ProducerEpoch != 0 || two.ProducerID == one.ProducerID {
				t.Fatalf("answers %+v and %+v", one, two)
			}
			sequenced := func(sequence int32, values ...string) []byte {
				return newBatch(values...).with(func(b *batch) { b.producerID, b.producerEpoch, b.baseSequence = one.ProducerID, 0, sequence }).bytes()
			}
			w.produce(topic, sequenced(0, "0", "1", "2"))
			w.produce(topic, sequenced(3, "3"))
			equal(t, "first again", fmt.Sprint(w.produce(topic, sequenced(0, "0", "1", "2"))), "0")
			equal(t, "second again", fmt.Sprint(w.produce(topic, sequenced(3, "3"))), "3")
			equal(t, "end", fmt.Sprint(w.endOffset(topic)), "4")

			dp := kmsg.NewDescribeProducersRequestTopic()
			dp.Topic, dp.Partitions = topic, []int32{0}
			describe := kmsg.NewPtrDescribeProducersRequest()
			describe.Topics = []kmsg.DescribeProducersRequestTopic{dp}
			p := call[*kmsg.DescribeProducersResponse](w, describe).Topics[0].Partitions[0]
			equal(t, "DescribeProducers", errorName(p.ErrorCode), none)
			want := kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
				ProducerID: one.ProducerID, LastSequence: 3, LastTimestamp: batchTime, CoordinatorEpoch: -1, CurrentTxnStartOffset: -1}
			if len(p.ActiveProducers) != 1 || fmt.Sprint(p.ActiveProducers[0]) != fmt.Sprint(want) {
				t.Errorf("DescribeProducers: %+v, want %+v", p.ActiveProducers, want)
			}
		},
	})
}
