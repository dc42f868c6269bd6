package coordinator

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/group"
	"ottla/internal/coordinator/txn"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// Versions of TxnOffsetCommit in which something changed for the coordinator.
const (
	commitKnowsLoading   = 2 // the client knows COORDINATOR_LOAD_IN_PROGRESS
	commitKnowsAbortable = 4 // the client knows TRANSACTION_ABORTABLE
	commitJoins          = 5 // the broker adds the partition to the transaction
	commitNamesTopicIDs  = 6
)

// txnOffsetCommit commits offsets as a part of a transaction.
func (r *request) txnOffsetCommit(req *kmsg.TxnOffsetCommitRequest, done func(kmsg.Response)) {
	switch {
	case !r.groups.authorize(r.ctx, auth.Write, auth.TransactionalID, req.TransactionalID):
		done(protocol.ErrorAnswer(req, kerr.TransactionalIDAuthorizationFailed.Code))
		return
	case req.Group == "":
		done(protocol.ErrorAnswer(req, kerr.InvalidGroupID.Code))
		return
	}
	plain := kmsg.NewPtrOffsetCommitRequest()
	if plain.Version = 9; req.Version >= commitNamesTopicIDs {
		plain.Version = 10
	}
	plain.Group, plain.Generation, plain.MemberID, plain.InstanceID = req.Group, req.Generation, req.MemberID, req.InstanceID
	for _, t := range req.Topics {
		pt := kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			pt.Partitions = append(pt.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata})
		}
		plain.Topics = append(plain.Topics, pt)
	}
	operation := func(part *kmsg.OffsetCommitRequest) any {
		return &group.TxnOffsetCommit{
			OffsetCommitRequest: part, TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
			VerifyOnly: req.Version < commitJoins, Abortable: req.Version >= commitKnowsAbortable,
		}
	}
	r.commitOffsets(plain, operation, func(resp kmsg.Response) {
		out := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
			rt := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.CoordinatorLoadInProgress.Code && req.Version < commitKnowsLoading {
					p.ErrorCode = kerr.CoordinatorNotAvailable.Code
				}
				rt.Partitions = append(rt.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
			}
			out.Topics = append(out.Topics, rt)
		}
		done(out)
	})
}

// join asks the coordinator of a transaction to have a partition of __consumer_offsets take part.
func (g *Groups) join(partition int32, t group.JoinTxn) {
	g.transactions.Join(Join{
		AddPartitions: txn.AddPartitions{TransactionalID: t.TransactionalID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
			Partitions: []topicpartition.ByName{{Topic: records.GroupTopic, Partition: partition}}, VerifyOnly: t.VerifyOnly},
		Abortable: t.Abortable, Retry: kerr.CoordinatorLoadInProgress.Code,
		Done: func(codes []int16) {
			// Without an answer the commit is refused, as the state is dropped then.
			g.runner.Enqueue(partition, group.Op{Request: group.Joined{JoinTxn: t, Code: codes[0]}}, func(any, error) {})
		},
	})
}

// EndTxn writes the marker that ends a transaction to a partition of __consumer_offsets. done is
// called as that of [Groups.Handle], with an error code. It is NOT_LEADER_OR_FOLLOWER while the
// partition is not served here.
func (g *Groups) EndTxn(partition int32, producerID int64, producerEpoch int16, marker record.EndTxnMarker, version int8, done func(code int16)) {
	op := group.EndTxn{ProducerID: producerID, ProducerEpoch: producerEpoch, EndTxnMarker: marker, Version: version}
	g.runner.Submit(partition, group.Op{Request: op}, func(response any, err error) {
		if err != nil {
			done(kerr.NotLeaderForPartition.Code)
			return
		}
		done(response.(int16))
	})
}
