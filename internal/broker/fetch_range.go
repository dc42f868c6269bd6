package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// A leader that was replaced without noticing lacks offsets that its successor has. If it called
// them out of range, many consumers would reset their position, and repeat or skip records. So it
// responds with NOT_LEADER_OR_FOLLOWER, unless its leadership is confirmed after the request has
// arrived. Apache Kafka leaves this to clients that keep track of leader epochs (KIP-320).

// confirmTimeout bounds how long a fetch waits for that confirmation.
const confirmTimeout = time.Second

// successorMayHave reports whether err calls a consumer's offset out of range that a later leader
// of the partition may have.
func (f *fetching) successorMayHave(r *fetchResult, err error) bool {
	missing := new(storage.OffsetOutOfRangeError)
	if f.replica >= 0 || !errors.As(err, &missing) || missing.Offset < missing.Start {
		return false
	}
	_, p := f.partitionOf(r)
	return r.from.IsLeader() || p != nil && p.Leader == f.broker.view.NodeID
}

// partitionOf returns the topic's name and the partition of a result that has a replica. The
// partition is nil if the replica is newer than the fetch's metadata.
func (f *fetching) partitionOf(r *fetchResult) (string, *metadata.Partition) {
	topic := topicIn(f.img, f.req.Version >= 13, r.want.topic, r.want.topicID)
	return topic.Name, topic.Partition(r.want.partition)
}

// confirmOutOfRange gives the results their unconfirmed errors, if this broker still leads all
// their partitions. It blocks for up to confirmTimeout, and only if there are such results.
//
// A cleanly elected successor is in the ISR, so its members are asked. Any other election needs
// this broker to be fenced, which it has to infer from the controller's silence.
func (f *fetching) confirmOutOfRange() {
	isUnconfirmed := func(r fetchResult) bool { return r.unconfirmed != nil }
	if !slices.ContainsFunc(f.results, isUnconfirmed) || f.broker.contact.MayBeReplaced() {
		return
	}
	queries, leads := f.epochQueries()
	if !leads {
		return
	}
	ctx, cancel := context.WithTimeout(f.ctx, confirmTimeout)
	defer cancel()
	asking, ctx := errgroup.WithContext(ctx)
	for follower, query := range queries {
		asking.Go(func() error { return f.broker.askForSuccessor(ctx, follower, query) })
	}
	if err := asking.Wait(); err != nil {
		f.broker.logger.Debug("the ISR does not confirm the leader of an offset that is out of range", "error", err)
		return
	}
	for i := range f.results {
		if r := &f.results[i]; r.unconfirmed != nil {
			f.setError(r, r.unconfirmed)
		}
	}
}

// An epochQuery has this broker's leader epochs of some partitions, by topic name.
type epochQuery map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition

// epochQueries returns what to ask each in-sync follower about the unconfirmed results; false if
// the metadata has another leader for one of them.
func (f *fetching) epochQueries() (map[int32]epochQuery, bool) {
	queries := map[int32]epochQuery{}
	for i := range f.results {
		r := &f.results[i]
		if r.unconfirmed == nil {
			continue
		}
		topic, p := f.partitionOf(r)
		if p == nil || p.Leader != f.broker.view.NodeID {
			return nil, false
		}
		for _, id := range p.ISR {
			if id == p.Leader {
				continue
			}
			if queries[id] == nil {
				queries[id] = epochQuery{}
			}
			queries[id][topic] = append(queries[id][topic], kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: r.want.partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch,
			})
		}
	}
	return queries, true
}

// askForSuccessor fails if a broker does not respond, or knows a later leader epoch than the query
// has. Other error codes say that it does not lead; Apache Kafka's followers always send one.
func (b *Broker) askForSuccessor(ctx context.Context, broker int32, query epochQuery) error {
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: debugConsumerID}
	for topic, partitions := range query {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := b.peers.CallBroker(ctx, broker, "confirm leader", req)
	if err != nil {
		return fmt.Errorf("broker %d: %w", broker, err)
	}
	for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.FencedLeaderEpoch.Code {
				return fmt.Errorf("broker %d about %s-%d: %w", broker, t.Topic, p.Partition, kerr.FencedLeaderEpoch)
			}
		}
	}
	return nil
}
