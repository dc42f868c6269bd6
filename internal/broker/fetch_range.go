package broker

import (
	"errors"

	"ottla/internal/storage"
)

// successorMayHave reports whether err calls a consumer's offset out of range that a later leader
// of the partition may have.
func (f *fetching) successorMayHave(r *fetchResult, err error) bool {
	missing := new(storage.OffsetOutOfRangeError)
	if f.replica >= 0 || !errors.As(err, &missing) || missing.Offset < missing.Start {
		return false
	}
	tp := f.partitionOf(r)
	p := tp.topic.Partition(tp.index)
	return r.from.IsLeader() || p != nil && p.Leader == f.broker.view.NodeID
}

// partitionOf returns the partition of a result that has a replica.
func (f *fetching) partitionOf(r *fetchResult) topicPartition {
	return topicPartition{topicIn(f.img, f.req.Version >= 13, r.want.topic, r.want.topicID), r.want.partition}
}

// confirmOutOfRange gives the results their unconfirmed errors, if this broker still leads all
// their partitions. It blocks only if there are such results, see [Broker.confirmLeader].
func (f *fetching) confirmOutOfRange() {
	var partitions []topicPartition
	for i := range f.results {
		if r := &f.results[i]; r.unconfirmed != nil {
			partitions = append(partitions, f.partitionOf(r))
		}
	}
	if len(partitions) == 0 || !f.broker.confirmLeader(f.ctx, f.r, f.img, partitions) {
		return
	}
	for i := range f.results {
		if r := &f.results[i]; r.unconfirmed != nil {
			f.setError(r, r.unconfirmed)
		}
	}
}
