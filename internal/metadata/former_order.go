package metadata

import (
	"fmt"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// formerOrderPrefix begins the name of a setting of levelResource. The topic id, a slash and the
// partition follow.
const formerOrderPrefix = "ottla.former.order/"

// FormerOrderRecord returns the record that keeps the order which a partition's replicas had before
// its reassignment. Kafka's records have only the target's order of the replicas that stay. It
// follows the record that begins the reassignment, and ends with the reassignment.
func FormerOrderRecord(topicID uuid.UUID, partition int32, replicas []int32) *records.ConfigRecord {
	return jsonRecord(fmt.Sprintf("%s%s/%d", formerOrderPrefix, topicID, partition), &replicas)
}

// setFormerOrder applies a [FormerOrderRecord]. Apache Kafka keeps that of a reassignment which has
// ended, and it is dropped here.
func (d *Delta) setFormerOrder(key string, value *string) error {
	order, err := decodeJSON[[]int32](value)
	if err != nil {
		return err
	}
	return d.extendPartition(key, func(p *Partition) {
		if p.FormerOrder = nil; order != nil && p.Reassigning() {
			p.FormerOrder = *order
		}
	})
}
