package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ottla/internal/metadata"
)

// A leader that was replaced without noticing lacks records that its successor has. So it must not
// conclude from its log that an offset is out of range or that a sequence number has a gap. Clients
// take these errors as final: a consumer resets its position, and a producer reports lost records.
// It responds with NOT_LEADER_OR_FOLLOWER, unless its leadership is confirmed after the request has
// arrived. Apache Kafka leaves this to clients that keep track of leader epochs (KIP-320).

// confirmTimeout bounds how long a request waits for that confirmation.
const confirmTimeout = time.Second

// A topicPartition is a partition of a topic in a request's metadata.
type topicPartition struct {
	topic *metadata.Topic
	index int32
}

// confirmLeader reports whether this broker still leads all the partitions. It blocks for up to
// confirmTimeout.
//
// A cleanly elected successor is in the ISR, so its members are asked. Any other election needs
// this broker to be fenced, which it has to infer from the controller's silence.
func (b *Broker) confirmLeader(ctx context.Context, partitions ...topicPartition) bool {
	queries, leads := epochQueries(b.view.NodeID, partitions)
	if !leads || b.contact.MayBeReplaced() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	asking, ctx := errgroup.WithContext(ctx)
	for follower, query := range queries {
		asking.Go(func() error { return b.askForSuccessor(ctx, follower, query) })
	}
	if err := asking.Wait(); err != nil {
		b.logger.Debug("the ISR does not confirm the leader", "error", err)
		return false
	}
	return true
}

// An epochQuery has this broker's leader epochs of some partitions, by topic name.
type epochQuery map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition

// epochQueries returns what to ask each in-sync follower about the partitions; false if the
// metadata has another leader for one of them.
func epochQueries(leader int32, partitions []topicPartition) (map[int32]epochQuery, bool) {
	queries := map[int32]epochQuery{}
	for _, tp := range partitions {
		p := tp.topic.Partition(tp.index) // nil if the replica is newer than the metadata
		if p == nil || p.Leader != leader {
			return nil, false
		}
		for _, id := range p.ISR {
			if id == leader {
				continue
			}
			if queries[id] == nil {
				queries[id] = epochQuery{}
			}
			queries[id][tp.topic.Name] = append(queries[id][tp.topic.Name], kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: tp.index, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch,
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
