// Package topicpartition has the two keys that identify a partition: [ByName] and [ByID]. Both are
// comparable values, for maps and arguments. They are not part of any file or wire format.
package topicpartition

import (
	"cmp"
	"strconv"

	"ottla/internal/base/uuid"
)

// ByName identifies a partition by its topic's name. A topic that is deleted and created again has
// the same keys, so state that must not outlive the topic needs [ByID].
type ByName struct {
	Topic     string
	Partition int32
}

// String returns Kafka's notation, such as orders-3. Package storage names directories with it, so
// it must not change.
func (k ByName) String() string { return k.Topic + "-" + strconv.Itoa(int(k.Partition)) }

// Compare orders keys by topic, then by partition number. It returns -1, 0 or +1.
func (k ByName) Compare(other ByName) int {
	return cmp.Or(cmp.Compare(k.Topic, other.Topic), cmp.Compare(k.Partition, other.Partition))
}

// ByID identifies a partition by its topic's id, which no later topic reuses (KIP-516).
type ByID struct {
	TopicID   uuid.UUID
	Partition int32
}
