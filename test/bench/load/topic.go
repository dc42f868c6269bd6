//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pause is how long a client waits that is told to try again: retry.backoff.ms of Kafka's clients.
const pause = 100 * time.Millisecond

// sleep waits for d, or returns the error of ctx if that ends before.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func createRequest(partitions, replicas int, topics ...string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, 60_000
	for _, name := range topics {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, int32(partitions), int16(replicas)
		req.Topics = append(req.Topics, t)
	}
	return req
}

// ensureTopic creates the topic unless it exists, and waits until all its partitions have a leader.
func ensureTopic(ctx context.Context, f *flags) error {
	resp, err := callOnce(ctx, f.addr, createRequest(f.partitions, f.replicas, f.topic))
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		switch t.ErrorCode {
		case 0:
		case kerr.TopicAlreadyExists.Code:
			resp, err := callOnce(ctx, f.addr, metadataRequest(f.topic))
			if err != nil {
				return err
			}
			if n := len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions); n < f.partitions {
				return fmt.Errorf("topic %s has %d partitions, not %d", f.topic, n, f.partitions)
			}
		default:
			return fmt.Errorf("create topic %s: %w", t.Topic, kerr.ErrorForCode(t.ErrorCode))
		}
	}
	for {
		_, err := endOffsets(ctx, f)
		if err == nil {
			return nil
		}
		if ended := sleep(ctx, 5*time.Millisecond); ended != nil {
			return fmt.Errorf("wait for topic %s: %w", f.topic, err)
		}
	}
}

// metadataRequest asks for the given topics, or for all.
func metadataRequest(topics ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = 12, false
	for _, name := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		req.Topics = append(req.Topics, t)
	}
	return req
}

// numbered returns the numbers of n partitions.
func numbered(n int) (partitions []int32) {
	for p := range int32(n) {
		partitions = append(partitions, p)
	}
	return partitions
}

// endsRequest asks for the next offsets of the same partitions of some topics.
func endsRequest(partitions []int32, topics ...string) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 7, -1
	for _, name := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = name
		for _, id := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp, p.CurrentLeaderEpoch = id, -1, -1
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// ends puts the next offsets in an answer into offsets, by partition. Those of several topics
// overwrite one another.
func ends(resp kmsg.Response, offsets []int64) error {
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return fmt.Errorf("next offset of partition %d of %s: %w", p.Partition, t.Topic, kerr.ErrorForCode(p.ErrorCode))
			}
			offsets[p.Partition] = p.Offset
		}
	}
	return nil
}

// leaders returns the partitions that each broker leads, by its address. A lone broker leads all,
// and is not asked.
func leaders(ctx context.Context, f *flags) (map[string][]int32, error) {
	if len(f.brokers) == 1 {
		return map[string][]int32{f.addr: numbered(f.partitions)}, nil
	}
	resp, err := callOnce(ctx, f.addr, metadataRequest(f.topic))
	if err != nil {
		return nil, err
	}
	m := resp.(*kmsg.MetadataResponse)
	addresses := map[int32]string{}
	for _, b := range m.Brokers {
		addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	led, n := map[string][]int32{}, 0
	for _, p := range m.Topics[0].Partitions {
		if addr, ok := addresses[p.Leader]; ok && int(p.Partition) < f.partitions {
			led[addr] = append(led[addr], p.Partition)
			n++
		}
	}
	if n < f.partitions {
		return nil, fmt.Errorf("%d of %d partitions of %s have a leader", n, f.partitions, f.topic)
	}
	return led, nil
}

// A share is what one connection writes to or reads.
type share struct {
	leader     string // its address
	partitions []int32
}

// deal spreads partitions over n connections, each of which goes to one leader. If a leader has
// more connections than partitions, several connections share a partition.
func deal(leaders map[string][]int32, n int) ([]share, error) {
	addresses := slices.Sorted(maps.Keys(leaders))
	if n < len(addresses) {
		return nil, fmt.Errorf("%d brokers lead the partitions, so it takes as many connections, not %d", len(addresses), n)
	}
	shares := make([]share, n)
	for i := range shares {
		s, which := &shares[i], i%len(addresses)
		s.leader = addresses[which]
		led, conns := leaders[s.leader], (n-1-which)/len(addresses)+1
		for p := i / len(addresses) % len(led); p < len(led); p += conns {
			s.partitions = append(s.partitions, led[p])
		}
	}
	return shares, nil
}

// endOffsets returns the next offset of each partition of the topic, all of which must have a
// leader.
func endOffsets(ctx context.Context, f *flags) ([]int64, error) {
	all, err := leaders(ctx, f)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, f.partitions)
	for leader, partitions := range all {
		resp, err := callOnce(ctx, leader, endsRequest(partitions, f.topic))
		if err == nil {
			err = ends(resp, offsets)
		}
		if err != nil {
			return nil, err
		}
	}
	return offsets, nil
}

// stored returns how many records were ever written to the topic.
func stored(ctx context.Context, f *flags) (sum int64, err error) {
	offsets, err := endOffsets(ctx, f)
	for _, o := range offsets {
		sum += o
	}
	return sum, err
}

// copied returns what stored does, once that is want or has stood still for ten seconds: what was
// acknowledged with acks=1 counts when all in-sync replicas have it.
func copied(ctx context.Context, f *flags, want int64) (sum int64, err error) {
	for moved := time.Now(); time.Since(moved) < 10*time.Second; {
		now, err := stored(ctx, f)
		if err != nil || now >= want {
			return now, err
		}
		if now != sum {
			sum, moved = now, time.Now()
		}
		if err := sleep(ctx, 5*time.Millisecond); err != nil {
			return sum, err
		}
	}
	return sum, nil
}

// retriable reports whether an error means that the coordinator is not there yet.
func retriable(code int16) bool {
	return code == kerr.CoordinatorNotAvailable.Code || code == kerr.CoordinatorLoadInProgress.Code || code == kerr.NotCoordinator.Code
}

// A topic is one that members subscribe to.
type topic struct {
	name       string
	id         [16]byte
	partitions int
}

// prepare makes the topic if need be, and waits until the coordinator of a group can be found.
func prepare(ctx context.Context, f *flags, group string) (topic, error) {
	t := topic{name: f.topic, partitions: f.partitions}
	if err := ensureTopic(ctx, f); err != nil {
		return t, err
	}
	resp, err := callOnce(ctx, f.addr, metadataRequest(f.topic))
	if err != nil {
		return t, err
	}
	found := resp.(*kmsg.MetadataResponse).Topics[0]
	if t.id = found.TopicID; len(found.Partitions) != t.partitions {
		return t, fmt.Errorf("topic %s has %d partitions, not %d", t.name, len(found.Partitions), t.partitions)
	}
	return t, findCoordinator(ctx, f, 0, group)
}

// findCoordinator waits until the coordinator of a group (kind 0) or of a transactional id (1) can
// be found.
func findCoordinator(ctx context.Context, f *flags, kind int8, key string) error {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 4, kind, []string{key}
	for {
		resp, err := callOnce(ctx, f.addr, find)
		if err != nil {
			return err
		}
		code := resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode
		if code == 0 {
			return nil
		}
		if err := sleep(ctx, pause); err != nil {
			return unexpected(find, code)
		}
	}
}
