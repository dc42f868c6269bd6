package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator"
	"ottla/internal/errcode"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// Versions of Produce in which something changed for transactions.
const (
	produceKnowsAbortable = 11 // the client knows TRANSACTION_ABORTABLE
	produceJoins          = 12 // the broker adds the partitions to the transaction, and each transaction has its own epoch
)

// A joined is a partition about which the coordinator of the transaction was asked.
type joined struct {
	joining *storage.Joining
	err     error // why no batch of the transaction may be appended
}

// joinTransaction asks the coordinator of the transaction about the partitions in which this
// request opens it. The connection waits: what the client has sent behind this request must not be
// appended before.
func (p *producing) joinTransaction() {
	producer, epoch := record.NoProducerID, record.NoProducerEpoch
	var partitions []topicpartition.ByName
	var parts []*replica.Partition
	for i := range p.req.Topics {
		topic, err := p.topic(&p.req.Topics[i])
		if err != nil {
			continue // append says so
		}
		for j := range p.req.Topics[i].Partitions {
			in := &p.req.Topics[i].Partitions[j]
			h, err := record.ParseHeader(in.Records)
			if err != nil || !h.Attributes.Transactional() {
				continue
			}
			if producer != record.NoProducerID && h.ProducerID != producer {
				p.txnErr = errcode.New(kerr.InvalidProducerIDMapping, "The records of transaction %.255s are of more than one producer.", *p.req.TransactionID)
				return
			}
			producer, epoch = h.ProducerID, h.ProducerEpoch
			part, err := p.hosted(topic, in.Partition)
			if err != nil {
				continue
			}
			if joining, err := part.JoinTxn(&h, p.req.Version >= produceJoins, p.now.UnixMilli()); err == nil && joining != nil {
				if p.joined == nil {
					p.joined = map[*replica.Partition]joined{}
				}
				p.joined[part] = joined{joining: joining}
				parts, partitions = append(parts, part), append(partitions, topicpartition.ByName{Topic: topic.Name, Partition: in.Partition})
			}
		}
	}
	if len(parts) == 0 {
		return
	}
	retry := kerr.NotEnoughReplicas.Code // nothing was appended, and all clients try again
	join := coordinator.Join{Abortable: p.req.Version >= produceKnowsAbortable, Retry: retry}
	join.TransactionalID, join.ProducerID, join.ProducerEpoch = *p.req.TransactionID, producer, epoch
	join.Partitions, join.VerifyOnly = partitions, p.req.Version < produceJoins
	codes := p.askCoordinator(join)
	for i, part := range parts {
		j, code := p.joined[part], retry
		if codes != nil {
			code = codes[i]
		}
		if j.err = p.txnRefusal(code); code != 0 && code != retry {
			part.LeaveTxn(producer, j.joining)
		}
		p.joined[part] = j
	}
}

// askCoordinator returns nil if there is no answer before the request times out.
func (p *producing) askCoordinator(join coordinator.Join) []int16 {
	answer := make(chan []int16, 1)
	join.Done = func(codes []int16) { answer <- codes }
	p.broker.Transactions.Join(join)
	timeout := time.NewTimer(time.Until(p.deadline))
	defer timeout.Stop()
	select {
	case codes := <-answer:
		return codes
	case <-timeout.C:
	case <-p.ctx.Done():
	}
	return nil
}

func (p *producing) txnRefusal(code int16) error {
	switch code {
	case 0:
		return nil
	case kerr.InvalidTxnState.Code, kerr.TransactionAbortable.Code:
		return errcode.New(kerr.TypedErrorForCode(code), "The partition was not added to transaction %.255s.", *p.req.TransactionID)
	case kerr.NotEnoughReplicas.Code:
		return errcode.New(kerr.NotEnoughReplicas, "The coordinator of transaction %.255s is not available yet to verify the partition.", *p.req.TransactionID)
	}
	return kerr.TypedErrorForCode(code)
}

// checkTransaction returns an error if a transactional batch may not be appended to a partition.
func (p *producing) checkTransaction(part *replica.Partition) error {
	if p.req.TransactionID == nil {
		return kerr.TransactionalIDAuthorizationFailed
	}
	if p.txnErr != nil {
		return p.txnErr
	}
	return p.joined[part].err
}
