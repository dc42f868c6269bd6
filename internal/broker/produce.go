package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/broker/hosting"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/quota"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/schema/validate"
	"ottla/internal/storage"
	"ottla/internal/transport"
)

// Values of acks.
const (
	acksNone   int16 = 0
	acksLeader int16 = 1
	acksAll    int16 = -1
)

// adminClientID is the client id with which Apache's own tools may write to internal
// topics (AdminUtils).
const adminClientID = "__admin_client"

// produce appends the batches of all partitions. It answers at once or, with acks=all, when the
// durable offset has passed the batches or the request has timed out. Each batch is checked before
// it is written. An invalid one does not affect other partitions.
func (b *Broker) produce(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.ProduceRequest)
	now := time.Now()
	size := recordBytes(req)
	r.Conn.Usage().Produced(size)
	b.charge(ctx, r, quota.Produce, size)
	p := produces.Get().(*producing)
	p.lookup, p.r, p.req, p.now = b.lookup(ctx, now), r, req, now
	p.deadline = now.Add(time.Duration(req.TimeoutMillis) * time.Millisecond)
	if err := p.checkRequest(); err != nil {
		p.recycle()
		r.ErrorCode = errcode.Of(err)
		if req.Acks == acksNone {
			return transport.Close("produce with acks=0: " + err.Error()), nil
		}
		return errcode.Response[*kmsg.ProduceResponse](req, err), nil
	}
	if req.TransactionID != nil {
		p.joinTransaction()
	}
	waiting := p.append()
	if waiting {
		return nil, p
	}
	resp, firstError := p.resp, p.firstError
	p.recycle()
	switch {
	case req.Acks != acksNone:
		return resp, nil
	case firstError != nil:
		// A closed connection is the only error that the client notices.
		return transport.Close("produce with acks=0: " + firstError.Error()), nil
	}
	return nil, nil
}

// A producing is a Produce request that is being handled. It is a transport.Pending while batches
// wait for the durable offset. After the answer it is reused.
type producing struct {
	lookup
	r    *transport.Request
	req  *kmsg.ProduceRequest
	now  time.Time
	resp *kmsg.ProduceResponse
	// deadline is when the request times out. Until then only now, resp and waits are used.
	deadline time.Time

	group      replica.AppendGroup
	waits      []produceWait
	gaps       []sequenceGap
	firstError error
	validation *validate.Request // nil unless a topic has schema validation

	// txnErr says why the request's transaction is refused in all partitions.
	txnErr error
	joined map[*replica.Partition]joined // nil unless the request opens a transaction
}

var produces = sync.Pool{New: func() any { return new(producing) }}

// recycle makes p ready for another request. None of its batches may be waiting.
func (p *producing) recycle() {
	clear(p.waits)
	*p = producing{group: p.group, waits: p.waits[:0]}
	produces.Put(p)
}

// A produceWait is an appended batch that waits for the durable offset, see [replica.Waiter].
type produceWait struct {
	replica.Waiter
	over bool
	out  *kmsg.ProduceResponseTopicPartition
}

// checkRequest returns an error if the request as a whole is invalid.
func (p *producing) checkRequest() error {
	switch {
	case p.req.Acks != acksAll && p.req.Acks != acksLeader && p.req.Acks != acksNone:
		return kerr.InvalidRequiredAcks
	case p.req.TransactionID != nil && !p.broker.authorizer.Allows(p.ctx, auth.Write, auth.TransactionalID, *p.req.TransactionID):
		return kerr.TransactionalIDAuthorizationFailed
	}
	return nil
}

// append appends all batches and reports whether one of them waits for the durable offset.
func (p *producing) append() (waiting bool) {
	partitions := 0
	for i := range p.req.Topics {
		partitions += len(p.req.Topics[i].Partitions)
	}
	answer := produceAnswers.Get().(*produceAnswer)
	outs := answer.begin(p.req.Version, len(p.req.Topics), partitions)
	p.resp = &answer.resp
	p.r.Lend(answer)
	if p.req.Acks == acksAll && cap(p.waits) < partitions {
		p.waits = make([]produceWait, 0, partitions) // it never grows, because waiters must not move
	}
	for i := range p.req.Topics {
		t, out := &p.req.Topics[i], &p.resp.Topics[i]
		n := len(t.Partitions)
		out.Topic, out.TopicID, out.Partitions, outs = t.Topic, t.TopicID, outs[:n:n], outs[n:]
		if p.appendTopic(t, out.Partitions) {
			waiting = true
		}
	}
	p.group.Release()
	if p.validation != nil {
		p.validation.End()
		p.validation = nil
	}
	if len(p.gaps) > 0 {
		p.refuseGaps()
	}
	return waiting
}

// A produceAnswer is an answer with its arrays, which are reused.
type produceAnswer struct {
	resp       kmsg.ProduceResponse
	topics     []kmsg.ProduceResponseTopic
	partitions []kmsg.ProduceResponseTopicPartition
}

var produceAnswers = sync.Pool{New: func() any { return new(produceAnswer) }}

// begin starts an answer with this number of topics, and returns space for all their partitions.
// Nothing is filled in yet.
func (a *produceAnswer) begin(version int16, topics, partitions int) []kmsg.ProduceResponseTopicPartition {
	a.topics, a.partitions = slices.Grow(a.topics, topics)[:topics], slices.Grow(a.partitions, partitions)[:partitions]
	a.resp.Version, a.resp.Topics = version, a.topics
	a.resp.Default()
	return a.partitions
}

// Recycle implements transport.Recycler.
func (a *produceAnswer) Recycle() {
	clear(a.topics)
	clear(a.partitions)
	*a = produceAnswer{topics: a.topics[:0], partitions: a.partitions[:0]}
	produceAnswers.Put(a)
}

func (p *producing) appendTopic(t *kmsg.ProduceRequestTopic, outs []kmsg.ProduceResponseTopicPartition) (waiting bool) {
	topic, err := p.topic(t)
	for i := range t.Partitions {
		out := &outs[i]
		out.Default()
		out.Partition, out.BaseOffset, out.LogAppendTime, out.LogStartOffset = t.Partitions[i].Partition, -1, -1, -1
		if err != nil {
			p.refuse(out, err)
			continue
		}
		over, err := p.appendPartition(topic, &t.Partitions[i], out)
		switch {
		case err == nil:
		case errcode.Is[*storage.OutOfOrderSequenceError](err):
			p.gaps = append(p.gaps, sequenceGap{topicPartition{topic, out.Partition}, err, out})
		default:
			p.refuse(out, err)
		}
		waiting = waiting || !over
	}
	return waiting
}

// topic returns the topic of a part of the request, or an error if the client may not write to it.
func (p *producing) topic(t *kmsg.ProduceRequestTopic) (*metadata.Topic, error) {
	byID := p.req.Version >= 13
	topic := topicIn(p.img, byID, t.Topic, t.TopicID)
	switch {
	case topic == nil && byID:
		return nil, kerr.UnknownTopicID
	case topic == nil && !p.broker.authorizer.AllowsTopic(p.ctx, auth.Write, t.Topic):
		return nil, kerr.TopicAuthorizationFailed
	case topic == nil:
		return nil, kerr.UnknownTopicOrPartition
	case !p.broker.authorizer.AllowsTopic(p.ctx, auth.Write, topic.Name):
		return nil, kerr.TopicAuthorizationFailed
	case topic.Name == records.RemoteTopic && !p.broker.authorizer.MayWriteRemoteMetadata(p.ctx):
		return nil, kerr.TopicAuthorizationFailed
	case records.IsInternal(topic.Name) && auth.From(p.ctx).ClientID != adminClientID && !(records.IsDeadLetterTopic(topic.Name) && p.hasDeadLetters()):
		return nil, errcode.New(kerr.InvalidTopicException, "Cannot append to internal topic %s", topic.Name)
	}
	return topic, nil
}

// appendPartition checks and appends one partition's batch. over is false if the
// answer must wait for it.
func (p *producing) appendPartition(topic *metadata.Topic, in *kmsg.ProduceRequestTopicPartition, out *kmsg.ProduceResponseTopicPartition) (over bool, err error) {
	part, err := hosting.Locate(p.broker.Replicas, topic, in.Partition)
	if err != nil {
		return true, err
	}
	defer func() {
		if err != nil {
			excuseFirstBatch(part, in.Records, err)
		}
	}()
	if !part.IsLeader() { // the client may already know that the leader is here
		p.releaseAndAwait(part)
	}
	settings := part.Config()
	rules := settings.Produce
	rules.Now, rules.NoZstd, rules.Done = p.now.UnixMilli(), p.req.Version < 7, p.ctx.Done()
	batch := in.Records
	switch {
	case p.req.Version >= firstBatchVersion:
	case len(batch) == 0: // an empty message set
		return true, nil
	case record.IsMessageSet(batch):
		c := convertedBatches.Get().(*convertedBatch)
		defer convertedBatches.Put(c)
		if batch, err = c.convert(&rules, batch); err != nil {
			return true, err
		}
	}
	v, err := p.validate(topic.Name, settings.Schemas, &rules, batch)
	if err != nil {
		return true, err
	}
	if v.Header.Attributes.Transactional() {
		if err := p.checkTransaction(part); err != nil {
			return true, err
		}
	}
	if v.Header.HasProducer() && v.Header.BaseSequence == 0 && part.IsProducerTooMany(v.Header.ProducerID) {
		p.r.Note(transport.TooManyProducers, "topic", topic.Name)
	}
	options := replica.AppendOptions{LeaderEpoch: -1, Acks: p.req.Acks, Now: rules.Now, Group: &p.group, Joined: p.joined[part].joining}
	a, err := part.Append(v.Batch, v.Header, options)
	if errors.Is(err, replica.ErrHandingOver) || errors.Is(err, replica.ErrOpening) { // led by another broker soon, or open in another directory
		p.releaseAndAwait(part)
		a, err = part.Append(v.Batch, v.Header, options) // its error names the new leader
	}
	if err != nil {
		return true, err
	}
	out.BaseOffset, out.LogStartOffset = a.FirstOffset, a.StartOffset
	if rules.TimestampType == record.LogAppendTime && !a.Duplicate {
		out.LogAppendTime = rules.Now
	}
	if p.req.Acks != acksAll {
		return true, nil
	}
	p.waits = append(p.waits, produceWait{out: out})
	w := &p.waits[len(p.waits)-1]
	if w.over = part.Await(&w.Waiter, a.LeaderEpoch, a.LastOffset+1, p.r.Wake); w.over {
		_, err = w.Done()
	}
	return w.over, err
}

// releaseAndAwait waits until a replica is ready. The request's earlier appends are synced and
// replicated meanwhile.
func (p *producing) releaseAndAwait(part *replica.Partition) {
	p.group.Release()
	p.awaitReady(part)
}

// refuse fills a partition's answer with an error: its code and text, the bad records, and the
// leader if that is another broker.
func (p *producing) refuse(out *kmsg.ProduceResponseTopicPartition, err error) {
	if p.firstError == nil {
		p.firstError = err
	}
	out.BaseOffset, out.LogAppendTime, out.LogStartOffset = -1, -1, -1
	_, out.ErrorMessage = errcode.WithMessage(err)
	out.ErrorCode = errcode.ForVersion(kmsg.Produce, p.resp.Version, err) // the request may be gone
	for _, e := range errcode.RecordErrors(err) {
		re := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		re.RelativeOffset, re.ErrorMessage = e.Index, &e.Message
		out.ErrorRecords = append(out.ErrorRecords, re)
	}
	if leader, epoch, ok := errcode.Leader(err); ok {
		out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = leader, epoch
		p.nameNode(leader)
	}
	if p.r.ErrorCode == 0 {
		p.r.ErrorCode = out.ErrorCode
	}
	if errors.Is(err, storage.ErrProducersLoading) {
		p.r.Note(transport.ProducersLoading)
	}
	if errors.Is(err, kerr.UnknownServerError) || out.ErrorCode == kerr.UnknownServerError.Code {
		unexpected(p.broker.logger, "append", err)
	}
}

// nameNode adds the address of a leader to the answer (KIP-951).
func (p *producing) nameNode(id int32) {
	for i := range p.resp.Brokers {
		if p.resp.Brokers[i].NodeID == id {
			return
		}
	}
	br := p.img.Broker(id)
	if br == nil {
		return
	}
	if e, ok := br.Endpoint(auth.From(p.ctx).Listener); ok {
		n := kmsg.NewProduceResponseBroker()
		n.NodeID, n.Host, n.Port, n.Rack = id, e.Host, int32(e.Port), br.Rack
		p.resp.Brokers = append(p.resp.Brokers, n)
	}
}

// Deadline implements transport.Pending.
func (p *producing) Deadline() time.Time { return p.deadline }

// Bytes implements transport.Pending.
func (p *producing) Bytes() int64 {
	return int64(unsafe.Sizeof(*p)) + int64(len(p.waits))*int64(unsafe.Sizeof(produceWait{})+unsafe.Sizeof(*p.waits[0].out))
}

// Poll implements transport.Pending. It answers when each batch is committed or lost, or when the
// request has timed out.
func (p *producing) Poll(now time.Time) (transport.Response, bool) {
	expired := !now.Before(p.deadline)
	for i := range p.waits {
		w := &p.waits[i]
		if w.over {
			continue
		}
		over, err := w.Done()
		switch {
		case over:
			w.over = true
		case expired:
			w.Cancel()
			w.over, err = true, kerr.RequestTimedOut
		default:
			return nil, false
		}
		if err != nil {
			p.refuse(w.out, err)
		}
	}
	resp := p.resp
	p.recycle()
	return resp, true
}

// Cancel implements transport.Pending.
func (p *producing) Cancel() {
	for i := range p.waits {
		p.waits[i].Cancel()
	}
	p.recycle()
}
