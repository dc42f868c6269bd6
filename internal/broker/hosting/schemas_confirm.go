package hosting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/schema/registry"
)

// ConfirmLeader implements [registry.Log].
//
// A leader that is cut off does not learn that it was replaced, nor does a broker that is cut off
// with it. So this asks the replicas whether they know a later leader epoch. It does not ask the
// controllers: their barrier appends to the metadata log, and any reader could cause one.
//
// Either of two results rules out that a later leader has acknowledged a write. Fewer replicas are
// left than that write needs. Or all in-sync replicas have responded, and one of them would lead.
func (l *SchemasLog) ConfirmLeader(ctx context.Context) error {
	if _, err := l.leader(ctx); err != nil {
		return err
	}
	img := l.View.Image()
	p := schemasPartition(img)
	if p == nil {
		return registry.ErrNoLeader
	}
	minISR := l.minISR(img, p)
	left := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == l.View.NodeID })
	confirmed := func() bool {
		return len(left) < minISR || len(p.ISR) >= minISR && !slices.ContainsFunc(left, func(id int32) bool { return slices.Contains(p.ISR, id) })
	}

	type response struct {
		broker int32
		err    error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan response, len(left))
	for _, id := range left {
		asking.Go(func() { responses <- response{id, l.askEpoch(ctx, id, p)} })
	}
	var failure error
	for pending := len(left); !confirmed(); pending-- {
		if pending == 0 || errors.Is(failure, kerr.FencedLeaderEpoch) {
			return fmt.Errorf("%w that its replicas confirm: %w", registry.ErrNoLeader, failure)
		}
		if r := <-responses; r.err != nil {
			failure = fmt.Errorf("broker %d: %w", r.broker, r.err)
		} else {
			left = slices.DeleteFunc(left, func(id int32) bool { return id == r.broker })
		}
	}
	return nil
}

// askEpoch fails unless a broker's replica of _schemas knows no later leader epoch than p has.
func (l *SchemasLog) askEpoch(ctx context.Context, broker int32, p *metadata.Partition) error {
	const version, anyReplica = 4, -2 // with this replica id, followers respond too
	changed := func(now *metadata.Partition) bool {
		return now.LeaderEpoch != p.LeaderEpoch || !slices.Equal(now.ISR, p.ISR)
	}
	response, err := l.callUntil(ctx, changed, broker, "confirm schemas", &kmsg.OffsetForLeaderEpochRequest{
		Version: version, ReplicaID: anyReplica, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic:      records.SchemasTopic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch}},
		}},
	})
	if err != nil {
		return err
	}
	topics := response.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return fmt.Errorf("the OffsetForLeaderEpoch response has %d topics instead of one partition", len(topics))
	}
	if code := topics[0].Partitions[0].ErrorCode; code != kerr.UnknownLeaderEpoch.Code { // that replica is behind
		return kerr.ErrorForCode(code)
	}
	return nil
}
