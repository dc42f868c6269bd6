package group

import (
	"bytes"
	"maps"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// An assignment is a set of partitions by topic. Partitions are sorted and distinct, and no topic
// is without partitions. It never changes once it is made.
type assignment map[uuid.UUID][]int32

func (a assignment) equal(b assignment) bool {
	return maps.EqualFunc(a, b, func(p, q []int32) bool { return slices.Equal(p, q) })
}

func (a assignment) has(topic uuid.UUID, partition int32) bool {
	_, ok := slices.BinarySearch(a[topic], partition)
	return ok
}

// topics returns the topics in order.
func (a assignment) topics() []uuid.UUID { return sortedTopics(a) }

// list returns the partitions in order.
func (a assignment) list() (out []topicpartition.ByID) {
	for _, t := range a.topics() {
		for _, p := range a[t] {
			out = append(out, topicpartition.ByID{TopicID: t, Partition: p})
		}
	}
	return out
}

// A recordedTopic is a topic of an assignment as several kinds of records hold it.
type recordedTopic = struct {
	TopicID    uuid.UUID
	Partitions []int32
}

// assignmentOf reads the assignment of a record.
func assignmentOf[T ~recordedTopic](topics []T) assignment {
	a := assignment{}
	for _, t := range topics {
		if t := recordedTopic(t); len(t.Partitions) > 0 {
			a[t.TopicID] = distinct(t.Partitions)
		}
	}
	return a
}

// recordsOf returns an assignment as a record holds it.
func recordsOf[T ~recordedTopic](a assignment) (out []T) {
	for _, t := range a.topics() {
		out = append(out, T{TopicID: t, Partitions: a[t]})
	}
	return out
}

// An owned set holds the partitions of a member, each with the member epoch in which it got the
// partition (KIP-1251). It never changes once it is made.
type owned map[topicpartition.ByID]int32

func (o owned) equal(p owned) bool { return maps.Equal(o, p) }

// samePartitions reports whether two sets differ in their epochs at most.
func (o owned) samePartitions(p owned) bool {
	if len(o) != len(p) {
		return false
	}
	for tp := range o {
		if _, ok := p[tp]; !ok {
			return false
		}
	}
	return true
}

// as returns the same partitions with another epoch.
func (o owned) as(epoch int32) owned {
	out := make(owned, len(o))
	for tp := range o {
		out[tp] = epoch
	}
	return out
}

// assignment returns the partitions without their epochs.
func (o owned) assignment() assignment {
	a := assignment{}
	for tp := range o {
		a[tp.TopicID] = append(a[tp.TopicID], tp.Partition)
	}
	for _, p := range a {
		slices.Sort(p)
	}
	return a
}

// records returns the set as a record holds it.
func (o owned) records() []records.ConsumerGroupCurrentMemberAssignmentTopicPartitions {
	out := []records.ConsumerGroupCurrentMemberAssignmentTopicPartitions{}
	a := o.assignment()
	for _, t := range a.topics() {
		r := records.ConsumerGroupCurrentMemberAssignmentTopicPartitions{TopicID: t, Partitions: a[t], AssignmentEpochs: []int32{}}
		for _, p := range a[t] {
			r.AssignmentEpochs = append(r.AssignmentEpochs, o[topicpartition.ByID{TopicID: t, Partition: p}])
		}
		out = append(out, r)
	}
	return out
}

// ownedOf reads the set of a record. Records from before there were epochs mean that of the
// member.
func ownedOf(topics []records.ConsumerGroupCurrentMemberAssignmentTopicPartitions, memberEpoch int32) owned {
	out := owned{}
	for _, t := range topics {
		for i, p := range t.Partitions {
			epoch := memberEpoch
			if i < len(t.AssignmentEpochs) {
				epoch = t.AssignmentEpochs[i]
			}
			out[topicpartition.ByID{TopicID: t.TopicID, Partition: p}] = epoch
		}
	}
	return out
}

func sortedTopics[V any](m map[uuid.UUID]V) []uuid.UUID {
	return slices.SortedFunc(maps.Keys(m), compareIDs)
}

func compareIDs(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) }
