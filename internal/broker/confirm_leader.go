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
	"ottla/internal/transport"
)

// A leader that was replaced without noticing lacks records that its successor has. So it must not
// conclude from its log that an offset is out of range or that a sequence number has a gap. Clients
// take these errors as final: a consumer resets its position, and a producer reports lost records.
// It responds with NOT_LEADER_OR_FOLLOWER, unless its leadership is confirmed after the request has
// arrived. Apache Kafka leaves this to clients that keep track of leader epochs (KIP-320).
//
// Coordinators are confirmed by another rule, in package hosting. They must keep serving while the
// controllers are down or a follower hangs, and need only rule out that a successor has
// acknowledged a write. Here any successor counts, also one that is alone in its ISR or was elected
// uncleanly, and a doubt only delays an error.

// confirmTimeout bounds how long a request waits for that confirmation.
const confirmTimeout = time.Second

// A topicPartition is a partition of a topic in a request's metadata.
type topicPartition struct {
	topic *metadata.Topic
	index int32
}

// confirmLeader reports whether this broker still leads all the partitions, which are of img. It
// blocks for up to confirmTimeout. If it cannot tell, it logs that for the client of r.
//
// A cleanly elected successor is in the ISR, so its members must respond. The other replicas that
// could be elected are asked too, as img may be old, but they need not respond. If the successor is
// one of them and unreachable, only the controller's silence tells of it.
func (b *Broker) confirmLeader(ctx context.Context, r *transport.Request, img *metadata.Image, partitions []topicPartition) bool {
	queries, leads := epochQueries(img, b.view.NodeID, partitions)
	if !leads {
		return false
	}
	if b.contact.MayBeReplaced() {
		r.Note(transport.UnconfirmedLeader, "error", "the active controller does not respond")
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	asking, ctx := errgroup.WithContext(ctx)
	for follower, query := range queries {
		asking.Go(func() error {
			if err := b.askForSuccessor(ctx, follower, query); query.inSync || errors.Is(err, kerr.FencedLeaderEpoch) {
				return err
			}
			return nil
		})
	}
	if err := asking.Wait(); err != nil {
		if !errors.Is(err, kerr.FencedLeaderEpoch) && !errors.Is(err, context.Canceled) {
			r.Note(transport.UnconfirmedLeader, "error", err)
		}
		return false
	}
	return true
}

// An epochQuery has this broker's leader epochs of the partitions that one other broker follows.
type epochQuery struct {
	byTopic map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition
	inSync  bool // that broker is in the ISR of one of them
}

// epochQueries returns what to ask each follower about the partitions; false if the metadata has
// another leader for one of them.
func epochQueries(img *metadata.Image, leader int32, partitions []topicPartition) (map[int32]*epochQuery, bool) {
	queries := map[int32]*epochQuery{}
	for _, tp := range partitions {
		p := tp.topic.Partition(tp.index) // nil if the replica is newer than the metadata
		if p == nil || p.Leader != leader {
			return nil, false
		}
		for _, id := range p.Replicas {
			broker, inSync := img.Broker(id), slices.Contains(p.ISR, id)
			mayLead := inSync || slices.Contains(p.ELR, id) || broker != nil && !broker.Fenced
			if id == leader || !mayLead {
				continue
			}
			q := queries[id]
			if q == nil {
				q = &epochQuery{byTopic: map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}}
				queries[id] = q
			}
			q.inSync = q.inSync || inSync
			q.byTopic[tp.topic.Name] = append(q.byTopic[tp.topic.Name], kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: tp.index, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch,
			})
		}
	}
	return queries, true
}

// askForSuccessor fails if a broker does not respond, or knows a later leader epoch than the query
// has. Other error codes say that it does not lead; Apache Kafka's followers always send one.
func (b *Broker) askForSuccessor(ctx context.Context, broker int32, query *epochQuery) error {
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: debugConsumerID}
	for topic, partitions := range query.byTopic {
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
