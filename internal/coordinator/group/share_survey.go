package group

import (
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
)

// SurveyQueues asks for a [QueueStatus] of each share group: the answer is a []QueueStatus, in no
// order.
type SurveyQueues struct{}

// A QueueStatus says which partitions a share group reads.
type QueueStatus struct {
	Group string
	// Changing says that its share-partitions are being initialised or deleted, so their start
	// offsets may be about to fall.
	Changing   bool
	Partitions []share.Key
	Subscribed map[uuid.UUID]bool // the topics to which a member subscribes
}

func (m *Machine) surveyQueues() (all []QueueStatus) {
	for id, g := range m.active { // share groups are never packed
		if g, ok := g.(*shareGroup); ok {
			s := QueueStatus{Group: id, Changing: g.changing != nil, Partitions: m.sharePartitions(id), Subscribed: map[uuid.UUID]bool{}}
			for topicID, t := range g.topics {
				s.Subscribed[topicID] = g.isSubscribed(t.name)
			}
			all = append(all, s)
		}
	}
	return all
}
