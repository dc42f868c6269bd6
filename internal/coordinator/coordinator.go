// Package coordinator answers the requests about state that lives in internal topics: those about
// groups and their offsets, in __consumer_offsets, about transactions, in __transaction_state, and
// about the progress of share groups, in __share_group_state. It authorises a request, finds the
// partitions of the internal topic that it concerns, and puts their answers together. Package
// runner runs the partitions; packages group, txn and share hold the rules.
//
// What is needed of other brokers is here, too: join.go asks the coordinator of a transaction to
// have a partition take part, markers.go ends it in all partitions, and share_calls.go asks share
// coordinators.
//
// Read [Groups.Handle], [Transactions.Handle] and [Shares.Ask].
package coordinator

import (
	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// PartitionFor returns the partition of an internal topic that a key belongs to: a group id, a
// transactional id or a share-partition. Source: Kafka's Utils.abs(String.hashCode()) % partitions,
// which differs from clearing the sign bit.
func PartitionFor(key string, partitions int32) int32 {
	h := javaHash(key)
	if h < 0 {
		h = -h // the least int32 stays negative
	}
	return max(h, 0) % partitions
}

// partitionOf returns the partition of an internal topic that a key belongs to. It is -1, which no
// broker leads, until the topic exists.
func partitionOf(img *metadata.Image, topic, key string) int32 {
	t := img.TopicByName(topic)
	if t == nil {
		return -1
	}
	return PartitionFor(key, int32(t.PartitionCount()))
}

// OfGroup returns the broker that coordinates a group, or -1.
func OfGroup(img *metadata.Image, group string) int32 {
	return leaderOf(img, records.GroupTopic, group)
}

// leaderOf returns the broker that coordinates a key, or nobody.
func leaderOf(img *metadata.Image, topic, key string) int32 {
	t := img.TopicByName(topic)
	if t == nil {
		return nobody
	}
	return t.Partition(PartitionFor(key, int32(t.PartitionCount()))).Leader
}

// ownerFor returns the principal that owns the state which a client creates. That of anonymous
// clients has no owner, so a cluster without authentication stores none with each offset.
func ownerFor(s *auth.Session) string {
	if s.Principal == auth.Anonymous {
		return capacity.Unowned
	}
	return s.Principal.String()
}

// javaHash is Java's String.hashCode, over UTF-16 units.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r >= 0x10000 {
			r -= 0x10000
			h = 31*h + 0xd800 + r>>10
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return h
}
