//go:build slow

package acceptance

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// answered prints the error of a Fetch, and the number of record bytes of each partition.
func answered(r *kmsg.FetchResponse) string {
	text := errorName(r.ErrorCode)
	for _, ft := range r.Topics {
		for _, p := range ft.Partitions {
			text += fmt.Sprintf(" %d:%d", p.Partition, len(p.RecordBatches))
			if p.ErrorCode != 0 {
				text += "(" + errorName(p.ErrorCode) + ")"
			}
		}
	}
	return text
}

func TestFetch(t *testing.T) {
	g := underTest(t, ottla.Config{})
	sized := func(n int) []byte { return newBatch(strings.Repeat("v", n)).bytes() }
	partitions := func(req *kmsg.FetchRequest, n int32) *kmsg.FetchRequest {
		one := req.Topics[0].Partitions[0]
		for p := int32(1); p < n; p++ {
			one.Partition = p
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, one)
		}
		return req
	}
	produceTo := func(w *wire, topic string, partition int32, records []byte) {
		w.t.Helper()
		req := produceOf(topic, records)
		req.Topics[0].Partitions[0].Partition = partition
		if got := outcome(w, req, produceCode); got != none {
			w.t.Fatal(got)
		}
	}
	two := func(w *wire, topic string) string {
		ct := newTopic(topic + "-two")
		ct.NumPartitions = 2
		w.createTopics(ct)
		for p := range int32(2) { // Apache Kafka may have one of them later
			req := listOffsetsOf(ct.Topic, -1)
			req.Topics[0].Partitions[0].Partition = p
			for deadline := time.Now().Add(answerWithin); call[*kmsg.ListOffsetsResponse](w, req).Topics[0].Partitions[0].ErrorCode != 0; {
				if time.Now().After(deadline) {
					w.t.Fatalf("partition %d has no leader", p)
				}
			}
		}
		return ct.Topic
	}
	get := func(w *wire, req *kmsg.FetchRequest) string { return answered(call[*kmsg.FetchResponse](w, req)) }

	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"session": func(t *testing.T, w *wire, topic string) {
			topic = two(w, topic)
			full := call[*kmsg.FetchResponse](w, inSession(partitions(fetchOf(topic, 0), 2), 0, 0))
			equal(t, "full", answered(full), "NONE 0:0 1:0")
			id := full.SessionID
			if id == 0 {
				t.Fatal("no session was made")
			}
			incremental := func(epoch int32) *kmsg.FetchRequest {
				req := inSession(fetchOf(topic, 0), id, epoch)
				req.Topics = nil
				return req
			}
			equal(t, "nothing new", get(w, incremental(1)), "NONE")
			record := sized(10)
			produceTo(w, topic, 1, record)
			equal(t, "one of two has news", get(w, incremental(2)), fmt.Sprintf("NONE 1:%d", len(record)))
			// The fetch offset of partition 1 has not moved, so its record would come
			// again. Now it moves.
			moved := incremental(3)
			ft := kmsg.NewFetchRequestTopic()
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = 1, 1, 1<<20
			ft.Topic, ft.Partitions = topic, []kmsg.FetchRequestTopicPartition{p}
			moved.Topics = []kmsg.FetchRequestTopic{ft}
			equal(t, "its offset moved", get(w, moved), "NONE")
			produceTo(w, topic, 0, record)
			produceTo(w, topic, 1, record)
			forget := incremental(4)
			gone := kmsg.NewFetchRequestForgottenTopic()
			gone.Topic, gone.Partitions = topic, []int32{0}
			forget.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{gone}
			equal(t, "the other forgotten", get(w, forget), fmt.Sprintf("NONE 1:%d", len(record)))
			equal(t, "epoch left out", get(w, incremental(7)), "INVALID_FETCH_SESSION_EPOCH")
			equal(t, "right epoch after it", get(w, incremental(5)), fmt.Sprintf("NONE 1:%d", len(record)))
			equal(t, "closed and fetched outside", get(w, inSession(partitions(fetchOf(topic, 0), 2), id, -1)), fmt.Sprintf("NONE 0:%d 1:%d", len(record), 2*len(record)))
			equal(t, "after it was closed", get(w, incremental(6)), "FETCH_SESSION_ID_NOT_FOUND")
		},
		"session by topic id": func(t *testing.T, w *wire, topic string) {
			id := metadataOf(w, topic).TopicID
			full := call[*kmsg.FetchResponse](w, inSession(fetchByID(id, 0), 0, 0))
			equal(t, "full", answered(full), "NONE 0:0")
			record := sized(10)
			w.produce(topic, record)
			req := inSession(fetchByID(id, 0), full.SessionID, 1)
			req.Topics = nil
			equal(t, "news", get(w, req), fmt.Sprintf("NONE 0:%d", len(record)))
		},
		"maximum bytes": func(t *testing.T, w *wire, topic string) {
			topic = two(w, topic)
			record := sized(1000)
			for p := range int32(2) {
				produceTo(w, topic, p, record)
				produceTo(w, topic, p, record)
			}
			n := len(record)
			req := partitions(fetchOf(topic, 0), 2)
			equal(t, "all", get(w, req), fmt.Sprintf("NONE 0:%d 1:%d", 2*n, 2*n))
			req.MaxBytes = 1
			equal(t, "1 byte: the first batch whole, and no more", get(w, req), fmt.Sprintf("NONE 0:%d 1:0", n))
			req.MaxBytes = 0
			equal(t, "0 bytes: likewise", get(w, req), fmt.Sprintf("NONE 0:%d 1:0", n))
			req.MaxBytes = int32(3 * n)
			equal(t, "3 batches", get(w, req), fmt.Sprintf("NONE 0:%d 1:%d", 2*n, n))
			req.MaxBytes = 50 << 20
			for i := range req.Topics[0].Partitions {
				req.Topics[0].Partitions[i].PartitionMaxBytes = 1
			}
			equal(t, "1 byte of each", get(w, req), fmt.Sprintf("NONE 0:%d 1:0", n))
		},
		"maximum wait": func(t *testing.T, w *wire, topic string) {
			req := fetchOf(topic, 0)
			req.MaxWaitMillis = 150
			begin := time.Now()
			equal(t, "no record", get(w, req), "NONE 0:0")
			if took := time.Since(begin); took < 150*time.Millisecond || took > 2*time.Second {
				t.Errorf("an empty fetch waited for %s, want 150 ms", took)
			}
		},
		"minimum bytes": func(t *testing.T, w *wire, topic string) {
			record := sized(1000)
			req := fetchOf(topic, 0)
			req.MaxWaitMillis, req.MinBytes = 30_000, int32(2*len(record))
			w.send(req)
			other := dial(t, g.addr)
			other.produce(topic, record)
			other.produce(topic, record)
			resp, err := w.receive(req)
			if err != nil {
				t.Fatal(err)
			}
			equal(t, "woken by the second record", answered(resp.(*kmsg.FetchResponse)), fmt.Sprintf("NONE 0:%d", 2*len(record)))
		},
		"topics by name and by id": func(t *testing.T, w *wire, topic string) {
			record := sized(10)
			w.produce(topic, record)
			equal(t, "v12", get(w, fetchOf(topic, 0)), fmt.Sprintf("NONE 0:%d", len(record)))
			equal(t, "v13", get(w, fetchByID(metadataOf(w, topic).TopicID, 0)), fmt.Sprintf("NONE 0:%d", len(record)))
			equal(t, "unknown id", get(w, fetchByID([16]byte{1, 2, 3}, 0)), "NONE 0:0(UNKNOWN_TOPIC_ID)")
			equal(t, "v4", get(w, func() *kmsg.FetchRequest { r := fetchOf(topic, 0); r.Version = 4; return r }()), fmt.Sprintf("NONE 0:%d", len(record)))
			equal(t, "v18", get(w, func() *kmsg.FetchRequest {
				r := fetchByID(metadataOf(w, topic).TopicID, 0)
				r.Version = 18
				return r
			}()), fmt.Sprintf("NONE 0:%d", len(record)))
		},
		"offsets in the answer": func(t *testing.T, w *wire, topic string) {
			for range 3 {
				w.produce(topic, sized(10))
			}
			call[*kmsg.DeleteRecordsResponse](w, deleteRecordsOf(topic, 1))
			p := call[*kmsg.FetchResponse](w, fetchOf(topic, 1)).Topics[0].Partitions[0]
			equal(t, "high watermark, last stable, log start", fmt.Sprint(p.HighWatermark, p.LastStableOffset, p.LogStartOffset), "3 3 1")
			at := fetchOf(topic, 3)
			at.MaxWaitMillis = 0
			equal(t, "at the end", get(w, at), "NONE 0:0")
			at.Topics[0].Partitions[0].FetchOffset = 4
			equal(t, "past the end", get(w, at), "NONE 0:0(OFFSET_OUT_OF_RANGE)")
			committed := fetchOf(topic, 1)
			committed.IsolationLevel = 1
			p = call[*kmsg.FetchResponse](w, committed).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || len(p.RecordBatches) == 0 || len(p.AbortedTransactions) != 0 {
				t.Errorf("read_committed: %+v", p)
			}
		},
		"from within a batch": func(t *testing.T, w *wire, topic string) {
			records := newBatch("0", "1", "2").bytes()
			w.produce(topic, records)
			p := call[*kmsg.FetchResponse](w, fetchOf(topic, 2)).Topics[0].Partitions[0]
			if !bytes.Equal(p.RecordBatches, storedBatch(records, 0, 0)) {
				t.Errorf("got %x, want the whole batch", p.RecordBatches)
			}
		},
	})
}
