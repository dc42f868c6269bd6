package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/errcode"
	"ottla/internal/observe/usage"
	"ottla/internal/queue"
	"ottla/internal/queue/state"
	"ottla/internal/quota"
	"ottla/internal/transport"
)

// Values of ShareAcquireMode (KIP-1206).
const (
	batchOptimized int8 = 0
	recordLimit    int8 = 1
)

// shareFetch applies the acknowledgements of a member of a share group, and acquires records for
// it, or waits for some. It acquires nothing until the acknowledgements are stored: meanwhile other
// members can have the records at once.
func (b *Broker) shareFetch(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req, now := r.Body.(*kmsg.ShareFetchRequest), time.Now()
	f := &shareFetching{acknowledging: acknowledging{broker: b, ctx: ctx, r: r, renews: req.IsRenewAck}, epoch: req.ShareSessionEpoch}
	f.options = queue.FetchOptions{
		MinBytes: int(req.MinBytes), MaxBytes: min(int(req.MaxBytes), b.view.Config().Int("fetch.max.bytes")),
		MaxRecords: int64(req.MaxRecords), BatchSize: int64(req.BatchSize), Strict: req.ShareAcquireMode == recordLimit,
		Deadline: now.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond), Check: f.mayRead,
	}
	if f.refused = f.findSession(req); f.refused == nil {
		f.acknowledgeAll(req)
	}
	if resp, done := f.Poll(now); done {
		return resp, nil
	}
	return nil, f
}

// A shareFetching is a ShareFetch that is being handled. It is a transport.Pending while it waits.
type shareFetching struct {
	acknowledging
	member  queue.Member
	epoch   int32
	added   []topicpartition.ByID // to the session
	options queue.FetchOptions
	refused error        // of the request as a whole
	fetch   *queue.Fetch // nil until the acknowledgements are stored
}

func (f *shareFetching) findSession(req *kmsg.ShareFetchRequest) (err error) {
	f.member, err = f.broker.shareMember(f.ctx, req.GroupID, req.MemberID)
	switch {
	case err != nil:
		return err
	case req.ShareAcquireMode != batchOptimized && req.ShareAcquireMode != recordLimit:
		return errcode.New(kerr.InvalidRequest, "There is no ShareAcquireMode %d.", req.ShareAcquireMode)
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		return errcode.New(kerr.InvalidRequest, "With IsRenewAck, each of MaxBytes, MinBytes, MaxRecords and MaxWaitMs has to be 0.")
	}
	var forget []topicpartition.ByID
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if f.epoch == queue.InitialEpoch && len(p.AcknowledgementBatches) > 0 {
				return errcode.New(kerr.InvalidRequest, "The request that opens a share session cannot acknowledge records.")
			}
			f.added = append(f.added, topicpartition.ByID{TopicID: t.TopicID, Partition: p.Partition})
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forget = append(forget, topicpartition.ByID{TopicID: t.TopicID, Partition: p})
		}
	}
	f.session, err = f.broker.Queues.Session(f.ctx, f.member, f.epoch, f.added, forget)
	return err
}

func (f *shareFetching) acknowledgeAll(req *kmsg.ShareFetchRequest) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if len(p.AcknowledgementBatches) == 0 {
				continue
			}
			f.acknowledge(topicpartition.ByID{TopicID: t.TopicID, Partition: p.Partition}, each(p.AcknowledgementBatches,
				func(b kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) state.Acknowledgement {
					return state.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes}
				}))
		}
	}
	if f.epoch == queue.FinalEpoch {
		f.session.Close()
	}
}

// Poll implements transport.Pending.
func (f *shareFetching) Poll(now time.Time) (transport.Response, bool) {
	// Without room for its session a client waits, or it would ask again at once.
	if f.epoch == queue.InitialEpoch && errors.Is(f.refused, kerr.ShareSessionLimitReached) {
		if now.Before(f.options.Deadline) {
			return nil, false
		}
		f.session, f.refused = f.broker.Queues.Session(f.ctx, f.member, f.epoch, f.added, nil)
	}
	switch {
	case f.refused != nil:
		resp := kmsg.NewPtrShareFetchResponse()
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(f.refused)
		return resp, true
	case !f.stored():
		return nil, false
	case f.options.MaxRecords <= 0 || f.options.MaxBytes <= 0:
		return f.answer(nil), true
	case f.fetch == nil:
		f.fetch = f.session.Fetch(f.options, f.r.Wake)
	}
	fetched, done := f.fetch.Poll(now)
	if !done {
		return nil, false
	}
	return f.answer(fetched), true
}

// Deadline implements transport.Pending.
func (f *shareFetching) Deadline() time.Time {
	if f.fetch == nil && f.refused == nil {
		return f.acknowledging.Deadline()
	}
	return f.options.Deadline
}

// Bytes implements transport.Pending.
func (f *shareFetching) Bytes() int64 {
	return f.acknowledging.Bytes() + int64(cap(f.added))*int64(unsafe.Sizeof(topicpartition.ByID{}))
}

// Cancel implements transport.Pending.
func (f *shareFetching) Cancel() {
	if f.fetch != nil {
		f.fetch.Cancel()
	}
}

// A shareResult is what a partition has to say to a fetch, or to its acknowledgements.
type shareResult struct {
	queue.Fetched
	ackErr error
}

// answer names the partitions with acknowledgements, records or errors, and those new in the
// session.
func (f *shareFetching) answer(fetched []queue.Fetched) *kmsg.ShareFetchResponse {
	var results []shareResult
	for _, r := range fetched {
		if r.Err != nil || len(r.Acquired) > 0 || r.New {
			results = append(results, shareResult{Fetched: r})
		}
	}
	for _, ack := range f.acks {
		results = append(results, shareResult{queue.Fetched{ByID: ack.ByID}, ack.err})
	}
	slices.SortFunc(results, func(a, b shareResult) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	resp, size := kmsg.NewPtrShareFetchResponse(), 0
	for i, r := range results {
		if i == 0 || r.TopicID != results[i-1].TopicID {
			resp.Topics = append(resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: r.TopicID})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		if i == 0 || r.ByID != results[i-1].ByID {
			t.Partitions = append(t.Partitions, kmsg.ShareFetchResponseTopicPartition{Partition: r.Partition, CurrentLeader: noShareLeader, Records: []byte{}})
		}
		f.fill(&t.Partitions[len(t.Partitions)-1], &r)
		size += len(r.Records)
	}
	resp.AcquisitionLockTimeoutMillis, resp.NodeEndpoints = int32(f.session.LockDuration().Milliseconds()), f.leaders
	f.r.Conn.Usage().Fetched(size, usage.UnknownRack) // a ShareFetch names none
	f.broker.charge(f.ctx, f.r, quota.Fetch, size)
	return resp
}

func (f *shareFetching) fill(p *kmsg.ShareFetchResponseTopicPartition, r *shareResult) {
	switch {
	case r.ackErr != nil:
		p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage = f.explain(r.ackErr, &p.CurrentLeader)
	case r.Err != nil:
		p.ErrorCode, p.ErrorMessage = f.explain(r.Err, &p.CurrentLeader)
	case len(r.Acquired) > 0:
		p.Records = r.Records
		p.AcquiredRecords = each(r.Acquired, func(a state.Range) kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
			return kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{FirstOffset: a.First, LastOffset: a.Next - 1, DeliveryCount: a.DeliveryCount}
		})
		if part, err := f.broker.Replicas.Get(r.TopicID, r.Partition); err == nil {
			part.CountSent(len(r.Records), consumerID)
		}
	}
}
