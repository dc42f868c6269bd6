package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
)

// Estimates of live heap in bytes, without strings. TestFootprint compares them with the heap.
const (
	packedBytes    = 30
	activeBytes    = 540 // with the timer or the markers of its transaction
	topicBytes     = 64
	partitionBytes = 8
)

// bytes returns what the owner of a transactional id is charged for it.
func (t *transaction) bytes() int64 {
	if t.packable() {
		return idleBytes(t.id)
	}
	n := activeBytes + len(t.id) + len(t.owner)
	for _, topic := range t.last.TransactionPartitions {
		n += topicBytes + len(topic.Topic) + partitionBytes*len(topic.PartitionIDs)
	}
	return int64(n)
}

// idleBytes returns the charge of a packed id. The quarter is for the allocator's size classes.
func idleBytes(id string) int64 { return int64(packedBytes + len(id) + len(id)/4) }

// admit reports whether there is memory for a new transactional id, and refuses the operation if
// not. The transactions of an id that exists are charged, but never refused.
func (m *Machine) admit(op Op, id string) bool {
	err := m.account.Admit(capacity.Transactions, capacity.Claim{Principal: op.Principal, Bytes: idleBytes(id)})
	if err != nil {
		m.out.Tasks = append(m.out.Tasks, runner.Refusal{Err: err, ID: id, ClientID: op.ClientID, ClientHost: op.ClientHost})
		m.refuse(op, kerr.PolicyViolation)
	}
	return err == nil
}

// ownerOf returns the owner of a transactional id, which need not exist.
func (m *Machine) ownerOf(id string) string {
	if t := m.ids.use(id); t != nil {
		return t.owner
	}
	return capacity.Unowned
}
