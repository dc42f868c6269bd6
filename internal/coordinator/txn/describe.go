package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/idletxns"
	"ottla/internal/protocol/records"
)

// describeTransactions tells of transactional ids of this partition (KIP-664).
func (m *Machine) describeTransactions(req *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		s := kmsg.NewDescribeTransactionsResponseTransactionState()
		s.TransactionalID = id
		if t := m.ids.peek(id); t == nil {
			s.ErrorCode = kerr.TransactionalIDNotFound.Code
		} else {
			s.State, s.TimeoutMillis, s.StartTimestamp = t.state().String(), t.last.TransactionTimeoutMs, t.last.TransactionStartTimestampMs
			s.ProducerID, s.ProducerEpoch = t.last.ProducerID, t.last.ProducerEpoch
			for _, p := range t.last.TransactionPartitions {
				s.Topics = append(s.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic, Partitions: p.PartitionIDs})
			}
		}
		resp.TransactionStates = append(resp.TransactionStates, s)
	}
	return resp
}

// listTransactions lists the transactional ids that pass the filters of the request. It does not
// look at its TransactionalIDPattern: to match that may take long.
func (m *Machine) listTransactions(req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	producers, states := setOf(req.ProducerIDFilters), setOf(req.StateFilters)
	idle := m.shareOf(idletxns.Limit(req))
	for t := range m.ids.all() {
		switch age := m.now.UnixMilli() - t.last.TransactionStartTimestampMs; {
		case len(producers) > 0 && !producers[t.last.ProducerID],
			len(states) > 0 && !states[t.state().String()],
			req.DurationFilterMillis >= 0 && age <= req.DurationFilterMillis:
			continue
		case t.packable() && idle == 0:
			idletxns.SetTruncated(resp)
			return resp // only packed ids follow
		case t.packable():
			idle--
		}
		s := kmsg.NewListTransactionsResponseTransactionState()
		s.TransactionalID, s.ProducerID, s.TransactionState = t.id, t.last.ProducerID, t.state().String()
		resp.TransactionStates = append(resp.TransactionStates, s)
	}
	return resp
}

// shareOf returns this partition's part of a number for the cluster, rounded up.
func (m *Machine) shareOf(n int32) int64 {
	partitions := int64(1)
	if t := m.image.TopicByName(records.TransactionTopic); t != nil {
		partitions = max(int64(t.PartitionCount()), 1)
	}
	return (int64(n) + partitions - 1) / partitions
}

func setOf[T comparable](all []T) map[T]bool {
	set := map[T]bool{}
	for _, one := range all {
		set[one] = true
	}
	return set
}

// IsState reports whether a filter of ListTransactions names a state.
func IsState(name string) bool { return slices.Contains(stateNames[:], name) }

// Survey asks for the [Status] of the partition.
type Survey struct{}

// A Status is what metrics show of a partition.
type Status struct {
	Open   int // transactions that are open
	Ending int // transactions whose markers are being written
	// OldestMs is when the oldest of them began, in ms since 1970. It is 0 if there is none.
	OldestMs int64
}

func (m *Machine) survey() Status {
	var s Status
	for _, t := range m.ids.active {
		if t.idle() {
			continue
		}
		if t.ending() {
			s.Ending++
		} else {
			s.Open++
		}
		if began := t.last.TransactionStartTimestampMs; s.OldestMs == 0 || began < s.OldestMs {
			s.OldestMs = began
		}
	}
	return s
}
