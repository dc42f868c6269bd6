package coordinator

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/pattern"
	"ottla/internal/coordinator/txn"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/idletxns"
	"ottla/internal/protocol/records"
)

// Handle answers a request about transactions. It is one of InitProducerId with a transactional id,
// AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, DescribeTransactions and ListTransactions; another
// panics.
//
// done is called once with the answer, by any goroutine: before Handle returns or later. It must
// not block. Handle may have to wait for the disk, also on behalf of other requests. It keeps the
// request.
func (t *Transactions) Handle(ctx context.Context, req kmsg.Request, done func(kmsg.Response)) {
	r := &txnRequest{Transactions: t, ctx: ctx, image: t.runner.Image()}
	switch req := req.(type) {
	case *kmsg.InitProducerIDRequest:
		r.initProducerID(req, done)
	case *kmsg.AddPartitionsToTxnRequest:
		r.addPartitions(req, done)
	case *kmsg.AddOffsetsToTxnRequest:
		r.addOffsets(req, done)
	case *kmsg.EndTxnRequest:
		r.endTxn(req, done)
	case *kmsg.DescribeTransactionsRequest:
		r.describe(req, done)
	case *kmsg.ListTransactionsRequest:
		r.list(req, done)
	default:
		panic("coordinator: no transactions in " + kmsg.NameForKey(req.Key()))
	}
}

// A txnRequest is what is known while a request about transactions is handled.
type txnRequest struct {
	*Transactions
	ctx   context.Context
	image *metadata.Image
}

func (r *txnRequest) may(op auth.Operation, id string) bool {
	return r.options.Authorize(r.ctx, op, auth.TransactionalID, id)
}

func (r *txnRequest) mayTopic(op auth.Operation, name string) bool {
	return r.options.Authorize(r.ctx, op, auth.Topic, name)
}

// forward hands a request about one transactional id to its partition.
func (r *txnRequest) forward(id string, req kmsg.Request, done func(kmsg.Response)) {
	switch {
	case !r.may(auth.Write, id):
		done(refusal(req, kerr.TransactionalIDAuthorizationFailed.Code))
	case id == "":
		done(refusal(req, kerr.InvalidRequest.Code))
	default:
		s := auth.From(r.ctx)
		r.submit(id, txn.Op{Request: req, Principal: ownerFor(s), ClientID: s.ClientID, ClientHost: s.Host}, answering(r.ctx, r.options.LogUnconfirmed, req, done))
	}
}

// fenced returns the code for a fenced producer that a client of an old version knows.
func fenced(code int16, old bool) int16 {
	if old && code == kerr.ProducerFenced.Code {
		return kerr.InvalidProducerEpoch.Code
	}
	return code
}

func (r *txnRequest) initProducerID(req *kmsg.InitProducerIDRequest, done func(kmsg.Response)) {
	most := r.config.Load().Int("transaction.max.timeout.ms")
	switch {
	case (req.ProducerID < 0) != (req.ProducerEpoch < 0):
		done(refusal(req, kerr.InvalidRequest.Code))
	case r.may(auth.Write, *req.TransactionalID) && (req.TransactionTimeoutMillis <= 0 || int(req.TransactionTimeoutMillis) > most):
		done(refusal(req, kerr.InvalidTransactionTimeout.Code))
	default:
		r.forward(*req.TransactionalID, req, func(resp kmsg.Response) {
			out := resp.(*kmsg.InitProducerIDResponse)
			out.ErrorCode = fenced(out.ErrorCode, req.Version < 4)
			done(out)
		})
	}
}

func (r *txnRequest) endTxn(req *kmsg.EndTxnRequest, done func(kmsg.Response)) {
	r.forward(req.TransactionalID, req, func(resp kmsg.Response) {
		out := resp.(*kmsg.EndTxnResponse)
		out.ErrorCode = fenced(out.ErrorCode, req.Version < 2)
		done(out)
	})
}

// addOffsets adds the partition of __consumer_offsets that holds the offsets of a group.
func (r *txnRequest) addOffsets(req *kmsg.AddOffsetsToTxnRequest, done func(kmsg.Response)) {
	switch {
	case !r.may(auth.Write, req.TransactionalID):
		done(refusal(req, kerr.TransactionalIDAuthorizationFailed.Code))
		return
	case !r.options.Authorize(r.ctx, auth.Read, auth.Group, req.Group):
		done(refusal(req, kerr.GroupAuthorizationFailed.Code))
		return
	}
	partition := partitionOf(r.image, records.GroupTopic, req.Group)
	if partition < 0 { // clients look for the coordinator of the group, which makes the topic, only later
		partition = PartitionFor(req.Group, int32(r.config.Load().Int("offsets.topic.num.partitions")))
	}
	add := txn.AddPartitions{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
		Partitions: []topicpartition.ByName{{Topic: records.GroupTopic, Partition: partition}}}
	r.add(&add, func(codes []int16) {
		resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
		resp.ErrorCode = fenced(codes[0], req.Version < 2)
		done(resp)
	})
}

// add hands partitions of one transaction to its partition. done gets a code for each.
func (r *txnRequest) add(a *txn.AddPartitions, done func(codes []int16)) {
	refuse := func(code int16) { done(slices.Repeat([]int16{code}, len(a.Partitions))) }
	if a.TransactionalID == "" {
		refuse(kerr.InvalidRequest.Code)
		return
	}
	r.submit(a.TransactionalID, txn.Op{Request: a}, func(response any, err error) {
		if err != nil {
			r.options.LogUnconfirmed.note(r.ctx, err)
			refuse(codeOf(new(kmsg.AddPartitionsToTxnRequest), err))
			return
		}
		done(response.([]int16))
	})
}

// clientsAddUpTo is the last version of AddPartitionsToTxn that clients send. Later ones come from
// brokers, with several transactions at a time (KIP-890).
const clientsAddUpTo = 3

func (r *txnRequest) addPartitions(req *kmsg.AddPartitionsToTxnRequest, done func(kmsg.Response)) {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if req.Version > clientsAddUpTo {
		r.addForBrokers(req, resp, done)
		return
	}
	a := txn.AddPartitions{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	for _, t := range req.Topics {
		a.Partitions = appendPartitions(a.Partitions, t.Topic, t.Partitions)
	}
	answer := func(codes []int16) {
		for _, t := range req.Topics {
			rt := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: fenced(codes[0], req.Version < 2)})
				codes = codes[1:]
			}
			resp.Topics = append(resp.Topics, rt)
		}
		done(resp)
	}
	if !r.may(auth.Write, req.TransactionalID) {
		answer(slices.Repeat([]int16{kerr.TransactionalIDAuthorizationFailed.Code}, len(a.Partitions)))
		return
	}
	if codes, ok := r.check(a.Partitions, true); !ok {
		answer(codes)
		return
	}
	r.add(&a, answer)
}

// addForBrokers answers when all transactions of the request are handled.
func (r *txnRequest) addForBrokers(req *kmsg.AddPartitionsToTxnRequest, resp *kmsg.AddPartitionsToTxnResponse, done func(kmsg.Response)) {
	if !r.options.Authorize(r.ctx, auth.ClusterAction, auth.Cluster, auth.ClusterName) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		done(resp)
		return
	}
	ask := func(i int, answered func(kmsg.AddPartitionsToTxnResponseTransaction)) {
		in := &req.Transactions[i]
		a := txn.AddPartitions{TransactionalID: in.TransactionalID, ProducerID: in.ProducerID, ProducerEpoch: in.ProducerEpoch, VerifyOnly: in.VerifyOnly}
		if !in.VerifyOnly {
			a.Version = 2
		}
		for _, t := range in.Topics {
			a.Partitions = appendPartitions(a.Partitions, t.Topic, t.Partitions)
		}
		answer := func(codes []int16) {
			out := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: in.TransactionalID}
			for _, t := range in.Topics {
				rt := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: t.Topic}
				for _, p := range t.Partitions {
					rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: codes[0]})
					codes = codes[1:]
				}
				out.Topics = append(out.Topics, rt)
			}
			answered(out)
		}
		if codes, ok := r.check(a.Partitions, false); !ok {
			answer(codes)
			return
		}
		r.add(&a, answer)
	}
	gather(len(req.Transactions), ask, func(transactions []kmsg.AddPartitionsToTxnResponseTransaction) {
		resp.Transactions = transactions
		done(resp)
	})
}

func appendPartitions(to []topicpartition.ByName, topic string, partitions []int32) []topicpartition.ByName {
	for _, p := range partitions {
		to = append(to, topicpartition.ByName{Topic: topic, Partition: p})
	}
	return to
}

// check refuses partitions that do not exist, and those that a client may not write to. If one is
// refused, none is added.
func (r *txnRequest) check(partitions []topicpartition.ByName, ofClient bool) (codes []int16, ok bool) {
	codes, ok = make([]int16, len(partitions)), true
	for i, tp := range partitions {
		codes[i] = kerr.OperationNotAttempted.Code
		if ofClient && (records.IsInternal(tp.Topic) || !r.mayTopic(auth.Write, tp.Topic)) {
			codes[i], ok = kerr.TopicAuthorizationFailed.Code, false
		} else if t := r.image.TopicByName(tp.Topic); t == nil || t.Partition(tp.Partition) == nil {
			codes[i], ok = kerr.UnknownTopicOrPartition.Code, false
		}
	}
	return codes, ok
}

// describe asks the partitions of the transactional ids. It leaves out topics that the client may
// not describe.
func (r *txnRequest) describe(req *kmsg.DescribeTransactionsRequest, done func(kmsg.Response)) {
	ask := func(i int, done func(kmsg.Response)) {
		id := req.TransactionalIDs[i]
		one := &kmsg.DescribeTransactionsRequest{Version: req.Version, TransactionalIDs: []string{id}}
		switch {
		case !r.may(auth.Describe, id):
			done(refusal(one, kerr.TransactionalIDAuthorizationFailed.Code))
		case id == "":
			done(refusal(one, kerr.InvalidRequest.Code))
		default:
			r.submit(id, txn.Op{Request: one}, answering(r.ctx, r.options.LogUnconfirmed, one, done))
		}
	}
	gather(len(req.TransactionalIDs), ask, func(parts []kmsg.Response) {
		resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		for _, part := range parts {
			s := part.(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
			s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !r.mayTopic(auth.Describe, t.Topic)
			})
			resp.TransactionStates = append(resp.TransactionStates, s)
		}
		done(resp)
	})
}

// list asks all partitions. It leaves out transactional ids that the client may not describe, and
// those that do not match its pattern.
func (r *txnRequest) list(req *kmsg.ListTransactionsRequest, done func(kmsg.Response)) {
	matches := func(string) bool { return true }
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		re, err := pattern.Compile(*p, r.config.Load().Int("ottla.regex.max.steps"))
		if err != nil {
			done(protocol.ErrorAnswer(req, kerr.InvalidRegularExpression.Code))
			return
		}
		matches = func(id string) bool { return r.ctx.Err() == nil && re.MatchString(id) }
	}
	partitions := r.runner.Partitions()
	ask := func(i int, done func(kmsg.Response)) {
		r.runner.Submit(partitions[i], txn.Op{Request: req}, answering(r.ctx, r.options.LogUnconfirmed, req, done))
	}
	answer := func(parts []kmsg.Response) {
		resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
		var lists [][]kmsg.ListTransactionsResponseTransactionState
		for _, name := range req.StateFilters {
			if !txn.IsState(name) {
				resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
			}
		}
		for _, part := range parts {
			part := part.(*kmsg.ListTransactionsResponse)
			if part.ErrorCode != 0 {
				done(protocol.ErrorAnswer(req, part.ErrorCode))
				return
			}
			if idletxns.Truncated(part) {
				idletxns.SetTruncated(resp)
			}
			lists = append(lists, slices.DeleteFunc(part.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
				return !r.may(auth.Describe, s.TransactionalID) || !matches(s.TransactionalID)
			}))
		}
		resp.TransactionStates = slices.Concat(lists...)
		done(resp)
	}
	gather(len(partitions), ask, func(parts []kmsg.Response) {
		r.wait.Go(func() { answer(parts) }) // the last partition must not wait until all ids are matched
	})
}
