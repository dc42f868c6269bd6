//go:build slow

package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/transport"
)

const (
	idHeader = "id"
	// retriedBatches is how many of a producer's last batches a partition must recognise.
	retriedBatches = 5
)

// record returns the record of an entry.
func (e *entry) record() record.Record {
	r := record.Record{Timestamp: e.timestamp.UnixMilli(), Key: []byte(e.key),
		Headers: []record.RecordHeader{{Key: []byte(idHeader), Value: strconv.AppendInt(nil, int64(e.id), 10)}}}
	if !e.tombstone {
		r.Value = fmt.Appendf(nil, "%0*d", max(120, e.valueBytes), e.id)
	}
	if !e.due.IsZero() {
		r.Headers = append(r.Headers, record.RecordHeader{Key: []byte(protocol.DeliverAtHeader), Value: e.due.AppendFormat(nil, time.RFC3339)})
	}
	return r
}

// A producer writes batches, and retries each until it knows the outcome.
type producer struct {
	*client
	rng             *rand.Rand
	txnTimeout      time.Duration // 0 for transactionTimeout
	transactionalID *string
	id              int64 // -1 for a producer that is not idempotent
	epoch           int16
	sequences       map[*partition]int32 // of the next record in each partition, less firstSequence
	firstSequence   int32
	valueBytes      int // of each record, if more than usual
}

// A batch is the records of one produce request.
type batch struct {
	partition *partition
	entries   []*entry
	bytes     []byte
	offset    int64 // once acknowledged
	leader    int32 // that acknowledged it
}

func (r *run) newProducer(s step) *producer {
	return &producer{client: r.newClient(), rng: s.rand(), id: -1, epoch: -1, firstSequence: int32(s.int("sequence")), valueBytes: s.int("bytes")}
}

// newTransactionalProducer returns a producer with the transactional "id", or with one of its own.
func (r *run) newTransactionalProducer(s step) *producer {
	p := r.newProducer(s)
	p.transactionalID = new(cmp.Or(s.text("id"), fmt.Sprint("producer-", p.number)))
	return p
}

// init gets a producer id and epoch. A producer that passes its current ones asks for the next
// epoch (KIP-360); -1 stands for none.
func (p *producer) init(id int64, epoch int16) error {
	req := &kmsg.InitProducerIDRequest{TransactionalID: p.transactionalID, ProducerID: id, ProducerEpoch: epoch,
		TransactionTimeoutMillis: int32(cmp.Or(p.txnTimeout, transactionTimeout).Milliseconds())}
	return p.retry("InitProducerId", func() (err error) {
		var resp *kmsg.InitProducerIDResponse
		if p.transactionalID == nil {
			resp, err = callAny[*kmsg.InitProducerIDResponse](p.client, req)
		} else {
			resp, err = callCoordinator[*kmsg.InitProducerIDResponse](p.client, transactionCoordinator, *p.transactionalID, req)
		}
		if err == nil {
			p.id, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, map[*partition]int32{}
		}
		return finalIfRefused(err)
	})
}

// newBatch returns a batch of one to three records. All producers share a few keys at a time, and
// move on to others, so that each key's last value or tombstone stays its last. A topic with a
// number of "keys" returns to the first after the last.
func (p *producer) newBatch(to *partition, txn *transaction) *batch {
	return p.batchOf(p.newEntries(to, txn)...)
}

func (p *producer) newEntries(to *partition, txn *transaction) []*entry {
	entries := make([]*entry, 1+p.rng.IntN(3))
	for i := range entries {
		e := &entry{partition: to, txn: txn, idempotent: p.id >= 0, timestamp: p.producerTime(), tombstone: p.rng.IntN(5) == 0, valueBytes: p.valueBytes}
		key := int(time.Since(p.began)/time.Second) + p.rng.IntN(6)
		e.key = fmt.Sprint(when(!e.idempotent, "loose-"), key%cmp.Or(to.topic.spec.int("keys"), math.MaxInt))
		if p.rng.IntN(20) == 0 {
			e.due = time.Now().Add(5 * time.Second).Truncate(time.Second)
		}
		entries[i] = e
	}
	return entries
}

// batchOf adds entries of one partition and transaction to the history, and returns their batch.
func (p *producer) batchOf(entries ...*entry) *batch {
	to := entries[0].partition
	sequenceOf := func(i int) int32 { return (p.firstSequence + p.sequences[to] + int32(i)) & math.MaxInt32 }
	var options record.BatchOptions
	if p.id >= 0 {
		options.Producer = &record.ProducerState{ID: p.id, Epoch: p.epoch, BaseSequence: sequenceOf(0)}
	}
	if entries[0].txn != nil {
		options.Flags = record.FlagTransactional
	}
	builder := record.NewBuilder(nil, options)
	for i, e := range entries {
		e.producer, e.epoch, e.sequence = p.id, p.epoch, sequenceOf(i)
		p.history.add(e)
		builder.Append(e.record())
	}
	if p.id >= 0 {
		p.sequences[to] += int32(len(entries))
	}
	return &batch{partition: to, entries: entries, bytes: builder.Bytes()}
}

func (b *batch) request(transactionalID *string, acks int16) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{
		TransactionID: transactionalID, Acks: acks, TimeoutMillis: timeoutMillis,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: b.partition.topicName, TopicID: b.partition.topicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: b.partition.index, Records: b.bytes}},
		}},
	}
}

// sendOnce sends a batch, and returns the offset in the response.
func (c *client) sendOnce(b *batch, transactionalID *string, acks int16) (int64, error) {
	began := time.Now()
	resp, err := callLeader[*kmsg.ProduceResponse](c, b.partition, b.request(transactionalID, acks))
	if acks == -1 {
		c.noteAttempt(attempt{b.partition, writing}, began, err)
	}
	if err != nil {
		return -1, finalIfRefused(err)
	}
	return resp.Topics[0].Partitions[0].BaseOffset, nil
}

// send sends a batch with acks=all until it is acknowledged or refused.
func (p *producer) send(b *batch) error {
	err := p.retry(fmt.Sprint("produce to ", b.partition), func() (err error) {
		b.offset, err = p.sendOnce(b, p.transactionalID, -1)
		return err
	})
	if err != nil {
		p.logf("producer %d, epoch %d: %v", p.id, p.epoch, err)
		return err
	}
	p.noteAcknowledged(b)
	return nil
}

func (p *producer) noteAcknowledged(b *batch) {
	b.leader = p.leaders[b.partition]
	p.history.update(func() {
		for i, e := range b.entries {
			e.offset, e.placed = b.offset+int64(i), time.Now()
		}
	})
}

// pipeline sends batches of one partition with acks=all before it reads any response, if there are
// several and it is connected to the leader. It returns how many of the first were acknowledged.
func (p *producer) pipeline(batches []*batch) (acknowledged int) {
	leader := p.leaders[batches[0].partition]
	conn := p.conns[leader]
	if len(batches) == 1 || conn == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(p.ctx, requestTimeout+time.Second)
	defer cancel()
	var inFlight []transport.InFlight
	for _, b := range batches {
		req := b.request(nil, -1)
		req.Version = p.versions[kmsg.Produce]
		sent, err := conn.Send(ctx, req)
		if err != nil {
			break
		}
		inFlight = append(inFlight, sent)
	}
	for i, sent := range inFlight {
		resp, err := sent.Wait(ctx)
		if err != nil || firstError(reflect.ValueOf(resp).Elem()) != nil {
			break
		}
		batches[i].offset = resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
		p.noteAcknowledged(batches[i])
		acknowledged++
	}
	if acknowledged < len(batches) {
		conn.Close()
		delete(p.conns, leader)
	}
	return acknowledged
}

func drawWrite(d *draw) string {
	return fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.span(), pick(d, "50ms", "300ms")) +
		pick(d, "", "", " acks=1", " stale=true", " inflight=5")
}

// write produces a batch to a topic "every" so often. It is idempotent, and sometimes repeats one
// of its last batches; the audit repeats them at each replica. With acks=1 it is not idempotent
// and does not retry: such records may be lost, and make the logs of replicas diverge. Its first
// record in each partition has the number "sequence". With "stale", it asks another broker for the
// leader before each batch and ignores leader epochs, so it also writes to former leaders. With
// "bytes" its values are that large. With "inflight" it sends that many batches at a time. Without,
// it also repeats a batch of a former leader: see overtaking.
func write(r *run, s step) {
	p, topic := r.newProducer(s), r.topic(s.text("topic"))
	defer p.close()
	if s.int("acks") == 1 {
		r.during(s, s.duration("every"), func() bool {
			_, _ = p.sendOnce(p.newBatch(topic.anyPartition(p.rng), nil), nil, 1) // nothing is promised
			return true
		})
		return
	}
	recent, late := map[*partition][]*batch{}, overtaking{}
	r.during(s, s.duration("every"), func() bool {
		if p.id < 0 {
			if p.init(-1, -1) != nil {
				return false
			}
			if p.firstSequence > 0 { // only a producer from another cluster may begin there
				p.id += 1 << 50
			} else if p.number%2 == 0 { // the others leave some for the audit
				p.borrowID(topic)
			}
		}
		to := topic.anyPartition(p.rng)
		if s.bool("stale") {
			delete(p.leaders, to)
			delete(p.epochs, to)
		}
		if len(recent[to]) > 0 && p.rng.IntN(10) == 0 {
			p.repeat(pick(p.rng, recent[to]...))
		}
		var err error
		if recent[to], err = p.sendNext(to, max(s.int("inflight"), 1), recent[to]); err != nil {
			p.checkRefusal(err, to, recent[to])
			p.id, recent, late = -1, map[*partition][]*batch{}, overtaking{}
		} else if s.int("inflight") <= 1 {
			late.follow(p, recent[to])
		}
		return true
	})
	for to, batches := range recent {
		r.leaveCheck(to, func(c *client) {
			for _, b := range batches {
				c.repeat(b)
			}
		})
	}
}

// overtaking has the last batches that a producer has sent to each partition, one at a time. The
// Java client writes on to a new leader while its requests to the old one hang, and retries those
// later. overtaking makes such a retry, of a batch that is older than the last five.
type overtaking map[*partition][]*batch

// follow takes the recent batches of a partition after each new one.
func (o overtaking) follow(p *producer, recent []*batch) {
	last := recent[len(recent)-1]
	sent := append(o[last.partition], last)
	if len(sent) > 2*retriedBatches {
		// The old leader may also have written the first batch that the new one acknowledged. So
		// only four before that are surely among its last five.
		if first := retriedBatches - 1; sent[first].leader != sent[first-1].leader {
			p.repeat(sent[0])
		}
		sent = sent[1:]
	}
	o[last.partition] = sent
}

// sendNext sends n new batches to a partition, up to the first that is refused. It returns the last
// acknowledged batches, which were recent before.
func (p *producer) sendNext(to *partition, n int, recent []*batch) ([]*batch, error) {
	batches := p.newBatches(to, n)
	return p.sendRest(batches, p.pipeline(batches), recent)
}

func (p *producer) newBatches(to *partition, n int) []*batch {
	batches := make([]*batch, n)
	for i := range batches {
		batches[i] = p.newBatch(to, nil)
	}
	return batches
}

// sendRest is sendNext for batches of which the first are acknowledged already.
func (p *producer) sendRest(batches []*batch, acknowledged int, recent []*batch) ([]*batch, error) {
	for i, b := range batches {
		if i >= acknowledged {
			if err := p.send(b); err != nil {
				return recent, err
			}
		}
		if last := len(recent) - 1; last >= 0 && b.offset <= recent[last].offset && p.mustRemember(recent[last]) {
			p.fail("order", "%v puts a batch at offset %d, and the next of its producer at %d", b.partition, recent[last].offset, b.offset)
		}
		recent = append(recent[max(0, len(recent)+1-retriedBatches):], b)
	}
	return recent, nil
}

// checkRefusal fails the run if a partition refuses the next batch of an idempotent producer,
// though it must still have the previous one. So it does if a partition that was mirrored takes a
// new producer for one of its source's.
func (p *producer) checkRefusal(err error, to *partition, recent []*batch) {
	known := errors.Is(err, kerr.OutOfOrderSequenceNumber) || errors.Is(err, kerr.InvalidProducerEpoch)
	if known && len(recent) == 0 && to.mirrored != nil && !p.history.isLossy(to) {
		p.fail("refused", "%v refuses the new producer %d: %v", to, p.id, err)
	}
	if isRefusal(err) && !ignoresSequences(err) && len(recent) > 0 && p.mustRemember(recent[len(recent)-1]) {
		p.fail("sequence", "%v refuses the batch after the one at offset %d: %v", to, recent[len(recent)-1].offset, err)
	}
}

// ignoresSequences reports whether a refusal is independent of the producer's earlier batches.
func ignoresSequences(err error) bool {
	return errors.Is(err, kerr.InvalidTimestamp) || errors.Is(err, kerr.PolicyViolation) // a reversal has begun
}

// mustRemember reports whether a partition has to know a batch: none of it may have been deleted.
func (c *client) mustRemember(b *batch) bool {
	return !c.history.isLossy(b.partition) && get(c.history, func() bool { return !b.entries[0].mayBeDeleted(time.Now()) })
}

// repeat sends an acknowledged batch again, as a producer does that has lost the response.
func (c *client) repeat(b *batch) {
	var offset int64
	forgotten := false
	err := c.retry(fmt.Sprint("repeat a batch of ", b.partition), func() (err error) {
		if forgotten = !c.mustRemember(b); !forgotten {
			offset, err = c.sendOnce(b, nil, -1)
		}
		return err
	})
	// As in checkOffsets: a trimmed batch may be appended again, and a replica may know the first.
	forgotten = forgotten || err == nil && offset < get(c.history, func() int64 { return b.partition.trimmedTo() })
	if !forgotten && (isRefusal(err) || err == nil && offset != b.offset) && !ignoresSequences(err) && c.mustRemember(b) {
		c.fail("retry", "a retry of the batch at offset %d of %v gets offset %d, error %v", b.offset, b.partition, offset, err)
	}
}

func drawReinit(d *draw) string { return fmt.Sprint("after=", d.span()) }

// reinit asks for a producer's next epoch, and repeats the request "after" some time, as if the
// response had been lost. It must get the same epoch.
func reinit(r *run, s step) {
	p := r.newTransactionalProducer(s)
	defer p.close()
	// An attempt without an epoch that arrives late fences the producer, and rightly so.
	if p.init(-1, -1) != nil || p.timeouts > 0 {
		return
	}
	id, epoch := p.id, p.epoch
	if p.init(id, epoch) != nil {
		return
	}
	next := p.epoch
	r.sleep(s.duration("after"))
	err := p.init(id, epoch)
	if (isRefusal(err) || p.epoch != next) && !r.history.isBeyondBudget() {
		r.fail("reinit", "a repeated InitProducerId with epoch %d gets epoch %d, error %v; want epoch %d", epoch, p.epoch, err, next)
	}
}
