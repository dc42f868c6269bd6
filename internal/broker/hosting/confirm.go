package hosting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
)

// Cluster is what a hosted log knows of the other nodes.
type Cluster struct {
	View  *view.View
	Peers *network.Peers
	// MayBeStale reports whether the controller's silence leaves the metadata in doubt.
	MayBeStale func() bool
}

// errTooFewInSync says that all in-sync replicas have confirmed a leader, but that another replica
// may have been elected, see [onlyISRCanLead].
var errTooFewInSync = errors.New("too few replicas are in sync")

// minISR returns how many replicas of a partition a write needs.
func (c Cluster) minISR(img *metadata.Image, topic string, p *metadata.Partition) int {
	settings := c.View.Config().Topic(img.Config(metadata.TopicResource(topic)))
	return min(len(p.Replicas), settings.IntOr("min.insync.replicas", img.DefaultMinISR(p.Factor())))
}

// onlyISRCanLead reports whether the next leader of a partition is one of its in-sync replicas.
// With min.insync.replicas=1, one that has left stays eligible until the leader has released it.
func onlyISRCanLead(p *metadata.Partition, minISR int) bool {
	return len(p.ISR) >= minISR && len(p.ELR)+len(p.LastKnownELR) == 0
}

// confirmEpoch returns nil if no leader of a later epoch than img has for a partition has
// acknowledged a write before the call. The error wraps kerr.FencedLeaderEpoch if a replica knows
// such an epoch, errTooFewInSync, or the error of a replica that has not responded.
//
// A leader that is cut off does not learn that it was replaced, nor does a broker that is cut off
// with it. So this asks the replicas. It does not ask the controllers: they may be down, their
// barrier appends to the metadata log, and any reader could cause one.
//
// Either of two results rules the write out. Fewer replicas are left than it needs. Or all in-sync
// replicas have responded, and one of them would lead.
func (c Cluster) confirmEpoch(ctx context.Context, img *metadata.Image, topic string, partition int32) error {
	p := img.PartitionByName(topic, partition)
	left := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == c.View.NodeID })
	if len(left) == 0 {
		return nil
	}
	minISR := c.minISR(img, topic, p)
	inSync := func(id int32) bool { return slices.Contains(p.ISR, id) }
	isrSuffices := onlyISRCanLead(p, minISR)
	confirmed := func() bool { return len(left) < minISR || isrSuffices && !slices.ContainsFunc(left, inSync) }

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Go(func() { // a replica that has left the ISR may never respond
		_ = c.View.Await(ctx, func(img *metadata.Image) bool {
			now := img.PartitionByName(topic, partition)
			return now == nil || now.LeaderEpoch != p.LeaderEpoch || !slices.Equal(now.ISR, p.ISR) || onlyISRCanLead(now, minISR) != isrSuffices
		})
		cancel()
	})
	responses, pending := make(chan epochResponse, len(left)), 0
	for _, id := range left {
		if inSync(id) || !isrSuffices {
			pending++
			running.Go(func() { responses <- epochResponse{id, c.askEpoch(ctx, id, topic, partition, p.LeaderEpoch)} })
		}
	}
	var failure error
	for ; pending > 0 && !confirmed() && !errors.Is(failure, kerr.FencedLeaderEpoch); pending-- {
		if r := <-responses; r.err != nil {
			failure = fmt.Errorf("broker %d: %w", r.broker, r.err)
		} else {
			left = slices.DeleteFunc(left, func(id int32) bool { return id == r.broker })
		}
	}
	switch {
	case confirmed():
		defer time.AfterFunc(stragglerWait, cancel).Stop()
		for range pending {
			<-responses
		}
		return nil
	case pending > 0, slices.ContainsFunc(left, inSync), errors.Is(ctx.Err(), context.Canceled):
		return failure
	}
	return fmt.Errorf("%w: %w", errTooFewInSync, failure)
}

// stragglerWait is how long a replica has to respond once others have confirmed the leader. If its
// request were cancelled at once, it might never finish connecting, and begin again each time.
const stragglerWait = 50 * time.Millisecond

// An epochResponse is the result of askEpoch.
type epochResponse struct {
	broker int32
	err    error
}

// askEpoch fails unless a broker responds that it knows no later leader epoch of a partition.
func (c Cluster) askEpoch(ctx context.Context, broker int32, topic string, partition, epoch int32) error {
	const version, anyReplica = 4, -2 // with this replica id, followers respond too
	response, err := c.Peers.CallBroker(ctx, broker, "confirm epoch", &kmsg.OffsetForLeaderEpochRequest{
		Version: version, ReplicaID: anyReplica, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic:      topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: epoch, LeaderEpoch: epoch}},
		}},
	})
	if err != nil {
		return err
	}
	topics := response.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return fmt.Errorf("the OffsetForLeaderEpoch response has %d topics instead of one partition", len(topics))
	}
	switch code := topics[0].Partitions[0].ErrorCode; code {
	case kerr.UnknownLeaderEpoch.Code, // its metadata is behind
		kerr.NotLeaderForPartition.Code, // Apache Kafka's followers always say so
		kerr.KafkaStorageError.Code:     // its replica is offline
		return nil
	default:
		return kerr.ErrorForCode(code)
	}
}
