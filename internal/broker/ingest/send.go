package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

const (
	produceVersion = 13
	// attemptTimeout is how long one leader is waited for, before the metadata is looked at again.
	attemptTimeout = 5 * time.Second
)

// A queue is the records of a request that are still to be stored in one partition. It has one
// batch under way at a time, and ends at the first that is refused. So its records keep their
// order, and the stored ones are the first.
type queue struct {
	topicpartition.ByID
	first, last int32 // indexes of entries
	left        int   // records

	producer *producer // nil before the first batch, and after the last
	count    int       // of the records in the batch under way, which a retry keeps; 0 without one
	batch    []byte
	leader   int32
	sent     int32 // how often the batch has been sent
	// The outcome of the last attempt. err is nil, a *refusal of the leader, or why it is unknown.
	offset int64
	err    error
}

// A refusal is an error in a Produce response.
type refusal struct {
	code    *kerr.Error
	message string
	records []kmsg.ProduceResponseTopicPartitionErrorRecord
}

func (r *refusal) Error() string {
	return r.code.Message + ": " + cmp.Or(r.message, r.code.Description)
}

// send stores the entries, in rounds of one batch for each partition. It gives each entry an offset
// or a failure.
func (q *request) send() {
	queues, now := q.partitionEntries(), time.Now().UnixMilli()
	// The response takes the place of the batches, with up to 80 bytes for a stored record. A queue
	// and the header of its batch take about 270.
	if f := q.reserve(max(q.size, 80*len(q.entries)) + 270*len(queues)); f != nil {
		for _, p := range queues {
			q.end(p, func(int) *failure { return f })
		}
		return
	}
	limit := 0 // of a batch's bytes; it takes one record in any case
	if len(q.entries) > len(queues) {
		limit = q.o.View.Config().Topic(q.o.View.Image().Config(metadata.TopicResource(q.topic.Name))).Int("max.message.bytes")
	}
	backoff := sleep.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	for len(queues) > 0 {
		q.attempt(queues, now, limit)
		stored := slices.ContainsFunc(queues, func(p *queue) bool { return p.err == nil })
		if queues = slices.DeleteFunc(queues, q.settle); stored || len(queues) == 0 {
			backoff.Reset()
		} else if backoff.Wait(q.ctx) != nil {
			break
		}
	}
	for _, p := range queues {
		q.endInDoubt(p, "has not acknowledged the record in time")
	}
}

// partitionEntries gives each entry a partition, by its key as Java's producer does. Those without
// a key stay together, so that they keep their order.
func (q *request) partitionEntries() (queues []*queue) {
	var byKey kgo.TopicPartitioner
	var keyed *kgo.Record
	var p *queue
	byPartition, withoutKey := map[int32]*queue{}, int32(anyPartition)
	for i := range int32(len(q.entries)) {
		e := &q.entries[i]
		switch {
		case e.partition != anyPartition:
		case e.key != nil:
			if byKey == nil {
				byKey, keyed = kgo.StickyKeyPartitioner(nil).ForTopic(q.topic.Name), new(kgo.Record)
			}
			keyed.Key = e.key
			e.partition = int32(byKey.Partition(keyed, q.topic.PartitionCount()))
		default:
			if withoutKey == anyPartition {
				withoutKey = q.nextPartition()
			}
			e.partition = withoutKey
		}
		if p == nil || p.Partition != e.partition {
			p = byPartition[e.partition]
		}
		if p == nil {
			p = &queue{ByID: topicpartition.ByID{TopicID: q.topic.ID, Partition: e.partition}, first: i}
			byPartition[e.partition], queues = p, append(queues, p)
		} else {
			q.entries[p.last].next = i
		}
		p.last, p.left = i, p.left+1
	}
	return queues
}

// nextPartition returns the partitions in turn, but for those that take no records now.
func (q *request) nextPartition() (partition int32) {
	img, n, turn := q.o.View.Image(), uint32(q.topic.PartitionCount()), q.turn.Add(1)
	// Multiples of the golden ratio spread evenly, also where requests to topics alternate.
	first := uint32(uint64(turn*0x9e3779b9) * uint64(n) >> 32)
	for i := range n {
		if partition = int32((first + i) % n); q.checkLeader(img, q.topic.Partition(partition).Leader) == nil {
			break
		}
	}
	return partition
}

var errNoLeader = errors.New("it has no leader")

// checkLeader returns why a leader cannot be sent a batch, or nil.
func (q *request) checkLeader(img *metadata.Image, leader int32) error {
	switch b := img.Broker(leader); {
	case leader == q.o.View.NodeID:
	case b == nil:
		return errNoLeader
	case metadata.OttlaSupport(b.Features) < protocol.OttlaVersionLatest: // see relay.Set
		return fmt.Errorf("its leader, broker %d, runs Apache Kafka or an older ottla, and takes no records by HTTP", leader)
	}
	return nil
}

// attempt sends the next batch of each queue, with one request for each leader.
func (q *request) attempt(queues []*queue, timestamp int64, limit int) {
	img := q.o.View.Image()
	topic := img.Topic(q.topic.ID)
	q.resetBatches(len(queues), limit)
	var noID error
	for _, p := range queues {
		if p.batch, p.leader = nil, -1; topic == nil {
			p.err = &refusal{code: kerr.UnknownTopicID, message: "The topic has been deleted."}
			continue
		}
		leader := topic.Partition(p.Partition).Leader
		if p.err = q.checkLeader(img, leader); p.err == nil && p.producer == nil {
			if noID == nil { // one wait for the controller is enough
				p.producer, noID = q.producers.take(q.ctx, p.ByID, q.o.NewProducerID)
			}
			p.err = noID
		}
		if p.err == nil {
			p.leader, p.sent = leader, p.sent+1
			q.build(p, timestamp, limit)
		}
	}
	slices.SortFunc(queues, func(a, b *queue) int { return cmp.Compare(a.leader, b.leader) })
	q.produceAll(queues)
}

// produceAll calls produce for each leader of queues, which are sorted by it, at the same time.
func (q *request) produceAll(queues []*queue) {
	other := slices.IndexFunc(queues, func(p *queue) bool { return p.leader != queues[0].leader })
	if other < 0 {
		q.produce(queues)
		return
	}
	var rest sync.WaitGroup
	rest.Go(func() { q.produceAll(queues[other:]) })
	q.produce(queues[:other])
	rest.Wait()
}

// resetBatches makes space in out for a round of n batches. If out grew during the round, the
// earlier batches would keep each of its former arrays alive.
func (q *request) resetBatches(n, limit int) {
	size := q.size + n*record.HeaderSize
	if n == 1 { // there is no earlier batch, and a request may have many rounds
		size = min(size, limit)
	}
	q.out = slices.Grow(q.out[:0], size)
}

// build makes a queue's batch. A retry does so again, because the leader changes it in place.
func (q *request) build(p *queue, timestamp int64, limit int) {
	begin := len(q.out)
	b := record.NewBuilder(q.out, record.BatchOptions{Producer: &p.producer.ProducerState})
	for e := &q.entries[p.first]; b.Count() < cmp.Or(p.count, p.left); e = &q.entries[e.next] {
		if p.count == 0 && b.Count() > 0 && b.Size()+len(e.key)+len(e.value)+q.headerSize+recordOverhead > limit {
			break
		}
		b.Append(record.Record{Timestamp: timestamp, Key: e.key, Value: e.value, Headers: q.headers})
	}
	p.count, q.out = b.Count(), b.Bytes()
	p.batch = q.out[begin:len(q.out):len(q.out)]
}

// produce sends the batches of queues with the same leader, and notes the outcome in each.
func (q *request) produce(queues []*queue) {
	leader := queues[0].leader
	if leader < 0 { // they have no batch
		return
	}
	partitions := make([]kmsg.ProduceRequestTopicPartition, len(queues))
	for i, p := range queues {
		partitions[i].Partition, partitions[i].Records = p.Partition, p.batch
	}
	req := &kmsg.ProduceRequest{
		Version: produceVersion, Acks: -1, TimeoutMillis: int32(attemptTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: q.topic.Name, TopicID: q.topic.ID, Partitions: partitions}},
	}
	var throttle time.Duration
	var err error
	if leader == q.o.View.NodeID {
		err = q.o.CallHere(q.ctx, req, func(resp kmsg.Response) { throttle = noteOutcomes(queues, resp) })
	} else {
		throttle, err = q.relay(leader, req, queues)
	}
	if throttle > 0 {
		q.throttles.note(auth.From(q.ctx).Principal.Name, throttle)
	}
	if err != nil {
		for _, p := range queues {
			p.err = err
		}
	}
}

var errNoOutcome = errors.New("the leader's response lacks the partition")

// noteOutcomes reads a response, and returns its throttle time.
func noteOutcomes(queues []*queue, response kmsg.Response) time.Duration {
	resp := response.(*kmsg.ProduceResponse)
	for i, p := range queues {
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != len(queues) || resp.Topics[0].Partitions[i].Partition != p.Partition {
			p.err = errNoOutcome
			continue
		}
		out := &resp.Topics[0].Partitions[i]
		if p.offset = out.BaseOffset; out.ErrorCode != 0 {
			r := &refusal{code: kerr.TypedErrorForCode(out.ErrorCode), records: slices.Clone(out.ErrorRecords)}
			if p.err = r; out.ErrorMessage != nil {
				r.message = *out.ErrorMessage
			}
		}
	}
	return time.Duration(resp.ThrottleMillis) * time.Millisecond
}

// settle acts on the outcome of a queue's last attempt, and reports whether the queue has ended.
func (q *request) settle(p *queue) (ended bool) {
	r, refused := errors.AsType[*refusal](p.err)
	switch {
	case p.err == nil:
		for i := range p.count {
			e := &q.entries[p.first]
			e.offset, p.first = p.offset+int64(i), e.next
		}
		p.producer.advance(p.count)
		if p.left, p.count, p.sent = p.left-p.count, 0, 0; p.left == 0 {
			q.producers.put(q.o.View.Image(), p.ByID, p.producer)
		}
		return p.left == 0
	case !refused:
		return false
	case r.code == kerr.OutOfOrderSequenceNumber, r.code == kerr.InvalidProducerEpoch:
		// The partition has lost the producer's earlier batches, so it does not have this one.
		q.giveUpSequence(p)
		return false
	case q.o.View.Image().Topic(p.TopicID) == nil: // what it has stored is deleted
	case r.code.Retriable:
		return false
	case p.sent > 1:
		// A leader checks permissions and settings before it looks for a duplicate, and they may
		// have changed since an attempt that was stored.
		q.endInDoubt(p, "refuses a retry of the record")
		return true
	}
	q.end(p, r.failures(p.count))
	return true
}

// giveUpSequence returns a queue's producer, whose last batch the partition may have or not.
func (q *request) giveUpSequence(p *queue) {
	if p.producer != nil && p.producer.restart() {
		q.producers.put(q.o.View.Image(), p.ByID, p.producer)
	}
	p.producer = nil
}

// endInDoubt fails the rest of a queue, whose last batch the partition may have or not.
func (q *request) endInDoubt(p *queue, why string) {
	f := fail(unavailable, "Partition %d %s: %v. It may have been stored.", p.Partition, why, p.err)
	q.end(p, func(int) *failure { return f })
}

// end fails the rest of a queue. of returns the failure of a record by its position.
func (q *request) end(p *queue, of func(i int) *failure) {
	q.giveUpSequence(p)
	for i := range p.left {
		e := &q.entries[p.first]
		e.failure, p.first = of(i), e.next
	}
}
