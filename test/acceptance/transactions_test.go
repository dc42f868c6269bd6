//go:build slow

package acceptance

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// TestTransactions tells the stories in testdata/transactions to a broker. Apache Kafka gives the
// same answers, except to the commands with only=ottla, which it is not sent.
func TestTransactions(t *testing.T) {
	t.Parallel()
	g := underTest(t, ottla.Config{})
	datadriven.Walk(t, "testdata/transactions", func(t *testing.T, path string) {
		s := &txnStory{t: t, wire: dial(t, g.addr), suffix: topicName("", 0), producers: map[string]*txnProducer{}, letters: map[int64]string{}}
		s.createTopics(newTopic("t"+s.suffix), newTopic("u"+s.suffix))
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if s.t = t; g.apache && arg(d, "only", "") == "ottla" {
				return d.Expected
			}
			return s.command(d) + "\n"
		})
	})
}

// A txnStory is a connection by which several producers speak. Names in a story are followed by a
// suffix of its own on the wire.
type txnStory struct {
	*wire
	t         *testing.T
	suffix    string
	producers map[string]*txnProducer // by name
	letters   map[int64]string        // of producer ids, in the order in which they came
	ids       []string                // transactional ids that have a producer
}

// A txnProducer is a client with a transactional id. It speaks the protocol of transaction.version
// 2, unless it is old.
type txnProducer struct {
	old       bool
	id        int64
	epoch     int16
	sequences map[string]int32 // the next one, by topic
}

func arg(d *datadriven.TestData, key, otherwise string) string {
	for _, a := range d.CmdArgs {
		if a.Key == key {
			return strings.Join(a.Vals, ",")
		}
	}
	return otherwise
}

// words returns the arguments that have no value.
func plain(d *datadriven.TestData) (out []string) {
	for _, a := range d.CmdArgs {
		if len(a.Vals) == 0 {
			out = append(out, a.Key)
		}
	}
	return out
}

// command performs a request of the producer by=…, whose transactional id is id=…. Both are "a"
// unless they are given.
func (s *txnStory) command(d *datadriven.TestData) string {
	name := arg(d, "by", "a")
	p := s.producers[name]
	if p == nil {
		p = &txnProducer{id: -1, epoch: -1, sequences: map[string]int32{}}
		s.producers[name] = p
	}
	id := arg(d, "id", name)
	if id != "" {
		id += s.suffix
	}
	switch d.Cmd {
	case "init":
		p.old = d.HasArg("old")
		return s.init(d, p, id)
	case "add":
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch = 3, id, p.id, p.epoch
		for _, topic := range plain(d) {
			req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic + s.suffix, Partitions: []int32{0}})
		}
		return s.patiently(func() string {
			var out []string
			for _, t := range call[*kmsg.AddPartitionsToTxnResponse](s.wire, req).Topics {
				out = append(out, strings.TrimSuffix(t.Topic, s.suffix)+" "+errorName(t.Partitions[0].ErrorCode))
			}
			slices.Sort(out)
			return strings.Join(out, ", ")
		})
	case "produce":
		return s.produceTo(d, p, id)
	case "commit", "abort":
		return s.end(p, id, d.Cmd == "commit")
	case "add-offsets":
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = 3, id, p.id, p.epoch, arg(d, "group", "g")+s.suffix
		return s.patiently(func() string { return errorName(call[*kmsg.AddOffsetsToTxnResponse](s.wire, req).ErrorCode) })
	case "commit-offset":
		return s.commitOffset(d, p, id)
	case "offset":
		return s.offset(d)
	case "read":
		return s.read(plain(d)[0] + s.suffix)
	case "describe":
		return s.describe(id)
	case "await-abort":
		await(s.t, "CompleteAbort", func() string { return strings.Fields(s.describe(id))[0] })
		return "done"
	}
	s.t.Fatalf("%s: no command %q", d.Pos, d.Cmd)
	return ""
}

// patiently asks again while the transaction before is still ending.
func (s *txnStory) patiently(ask func() string) string {
	for deadline := time.Now().Add(answerWithin); ; {
		got := ask()
		again := strings.Contains(got, kerr.ConcurrentTransactions.Message) || strings.Contains(got, kerr.NotCoordinator.Message) ||
			strings.Contains(got, kerr.CoordinatorLoadInProgress.Message) || strings.Contains(got, kerr.NotEnoughReplicas.Message) ||
			strings.Contains(got, kerr.CoordinatorNotAvailable.Message)
		if !again || time.Now().After(deadline) {
			return got
		}
	}
}

// producer names a producer id and an epoch.
func (s *txnStory) producer(id int64, epoch int16) string {
	if id < 0 {
		return "nobody"
	}
	if s.letters[id] == "" {
		s.letters[id] = string(rune('A' + len(s.letters)))
	}
	return fmt.Sprintf("%s/%d", s.letters[id], epoch)
}

func (s *txnStory) init(d *datadriven.TestData, p *txnProducer, id string) string {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 4, 1, []string{id}
	s.patiently(func() string {
		return errorName(call[*kmsg.FindCoordinatorResponse](s.wire, find).Coordinators[0].ErrorCode)
	})
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &id, 60_000
	fmt.Sscan(arg(d, "timeout", "60000"), &req.TransactionTimeoutMillis)
	if d.HasArg("again") {
		req.ProducerID, req.ProducerEpoch = p.id, p.epoch
	}
	return s.patiently(func() string {
		resp := call[*kmsg.InitProducerIDResponse](s.wire, req)
		if resp.ErrorCode != 0 {
			return errorName(resp.ErrorCode)
		}
		p.id, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, map[string]int32{}
		s.ids = append(s.ids, id)
		return s.producer(p.id, p.epoch)
	})
}

func (s *txnStory) produceTo(d *datadriven.TestData, p *txnProducer, id string) string {
	args := plain(d)
	topic, values := args[0]+s.suffix, args[1:]
	sequence := p.sequences[topic]
	fmt.Sscan(arg(d, "sequence", ""), &sequence)
	b := newBatch(values...).with(func(b *batch) {
		b.attributes, b.producerID, b.producerEpoch, b.baseSequence = 1<<4, p.id, p.epoch, sequence
	})
	req := produceOf(topic, b.bytes())
	if req.TransactionID = &id; p.old {
		req.Version = 10
	}
	return s.patiently(func() string {
		r := call[*kmsg.ProduceResponse](s.wire, req).Topics[0].Partitions[0]
		if r.ErrorCode != 0 {
			return errorName(r.ErrorCode)
		}
		p.sequences[topic] = sequence + int32(len(values))
		return fmt.Sprintf("at offset %d", r.BaseOffset)
	})
}

func (s *txnStory) end(p *txnProducer, id string, commit bool) string {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, id, p.id, p.epoch, commit
	if p.old {
		req.Version = 4
	}
	return s.patiently(func() string {
		resp := call[*kmsg.EndTxnResponse](s.wire, req)
		if resp.ErrorCode != 0 || p.old {
			return errorName(resp.ErrorCode)
		}
		if resp.ProducerID != p.id || resp.ProducerEpoch != p.epoch {
			p.id, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, map[string]int32{}
		}
		return s.producer(p.id, p.epoch)
	})
}

func (s *txnStory) commitOffset(d *datadriven.TestData, p *txnProducer, id string) string {
	var offset int64
	fmt.Sscan(arg(d, "at", "0"), &offset)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	if req.Version = 5; p.old {
		req.Version = 3
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = id, p.id, p.epoch, arg(d, "group", "g")+s.suffix
	fmt.Sscan(arg(d, "generation", "-1"), &req.Generation)
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset = offset
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t" + s.suffix, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{part}}}
	coordinated(s.wire, req.Group)
	return s.patiently(func() string {
		return errorName(call[*kmsg.TxnOffsetCommitResponse](s.wire, req).Topics[0].Partitions[0].ErrorCode)
	})
}

func (s *txnStory) offset(d *datadriven.TestData) string {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.RequireStable = 8, d.HasArg("stable")
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = arg(d, "group", "g")+s.suffix, []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t" + s.suffix, Partitions: []int32{0}}}
	req.Groups = append(req.Groups, g)
	s.awaitMarkers()
	r := call[*kmsg.OffsetFetchResponse](s.wire, req).Groups[0].Topics[0].Partitions[0]
	if r.ErrorCode != 0 {
		return errorName(r.ErrorCode)
	}
	return fmt.Sprint(r.Offset)
}

// awaitMarkers waits until all transactions that have ended have their markers. A commit or an
// abort is answered before these are written.
func (s *txnStory) awaitMarkers() {
	for _, id := range s.ids {
		s.describe(id)
	}
}

// read returns what a consumer with read_committed sees.
func (s *txnStory) read(topic string) string {
	req := fetchOf(topic, 0)
	req.IsolationLevel, req.MaxWaitMillis = 1, 0
	s.awaitMarkers()
	p := call[*kmsg.FetchResponse](s.wire, req).Topics[0].Partitions[0]
	return strings.TrimSpace(fmt.Sprintf("%s; stable below %d of %d", strings.Join(committed(&p), " "), p.LastStableOffset, p.HighWatermark))
}

// committed drops the records of aborted transactions as a consumer does.
func committed(p *kmsg.FetchResponseTopicPartition) (values []string) {
	aborted := map[int64]bool{}
	list := p.AbortedTransactions
	for b := p.RecordBatches; len(b) > batchHeader; {
		size := 12 + int(binary.BigEndian.Uint32(b[8:]))
		if len(b) < size {
			break
		}
		base, attributes, producer := int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint16(b[21:]), int64(binary.BigEndian.Uint64(b[43:]))
		for len(list) > 0 && list[0].FirstOffset <= base {
			aborted[list[0].ProducerID] = true
			list = list[1:]
		}
		switch {
		case attributes&(1<<5) != 0: // a marker
			delete(aborted, producer)
			values = append(values, "|")
		case !aborted[producer]:
			for records := b[batchHeader:size]; len(records) > 0; {
				n, width := binary.Varint(records)
				r := kmsg.NewRecord()
				if err := r.ReadFrom(records[:width+int(n)]); err != nil {
					return append(values, err.Error())
				}
				values, records = append(values, string(r.Value)), records[width+int(n):]
			}
		}
		b = b[size:]
	}
	return values
}

func (s *txnStory) describe(id string) string {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	return s.patiently(func() string {
		r := call[*kmsg.DescribeTransactionsResponse](s.wire, req).TransactionStates[0]
		if r.ErrorCode != 0 {
			return errorName(r.ErrorCode)
		}
		if strings.HasPrefix(r.State, "Prepare") {
			return kerr.ConcurrentTransactions.Message
		}
		out := fmt.Sprintf("%s %s timeout %d", r.State, s.producer(r.ProducerID, r.ProducerEpoch), r.TimeoutMillis)
		var topics []string
		for _, t := range r.Topics {
			topics = append(topics, " "+strings.TrimSuffix(t.Topic, s.suffix))
		}
		slices.Sort(topics)
		return out + strings.Join(topics, "")
	})
}
