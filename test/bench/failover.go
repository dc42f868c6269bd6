//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fault ends one node of three while a client writes to a partition. sick.go has the faults that
// a node survives.
type fault struct {
	name     string
	signal   syscall.Signal
	leads    bool // the node leads the partition; else it follows, and is not the active controller
	controls bool // the node that leads the partition is the active controller, too
}

var faults = []fault{
	{name: "kill-leader", signal: syscall.SIGKILL, leads: true},
	{name: "kill-follower", signal: syscall.SIGKILL},
	{name: "stop-leader", signal: syscall.SIGTERM, leads: true},
	{name: "kill-leader-and-controller", signal: syscall.SIGKILL, leads: true, controls: true},
}

// cast returns the nodes that have the partition, the leader first, and the one that is struck. It
// is never the last.
func (f fault) cast(controller int32) (replicas []int32, struck int32) {
	one, other := controller%3+1, (controller+1)%3+1 // the nodes are 1, 2 and 3
	if f.controls {
		return []int32{controller, one, other}, controller
	}
	if f.leads {
		return []int32{one, other, controller}, one
	}
	return []int32{one, other, controller}, other
}

// failover files, for each fault, how long a client got no acknowledgement,
// and how long the node took after its restart until all replicas were in sync.
func (s *session) failover() {
	for _, f := range faults {
		values, err := s.strike(f, f.name)
		if err != nil {
			s.fail("/"+f.name, "failover", err)
			return // the cluster may not be whole
		}
		s.add("/"+f.name, values)
	}
}

// strike makes a topic, and has the fault happen while a client writes to it.
func (s *session) strike(f fault, topic string) (map[string]any, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 3*time.Minute)
	defer cancel()
	addresses := s.cluster.addresses()
	// The client gives up and tries again soon, for it is the brokers that are measured. With
	// several requests in flight, as idempotence has them, it would wait for each in turn while a
	// node hangs.
	const patience = 250 * time.Millisecond
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.DisableIdempotentWrite(), kgo.AlwaysRetryEOF(), kgo.MaxProduceRequestsInflightPerBroker(1),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.DialTimeout(patience), kgo.ProduceRequestTimeout(patience), kgo.RequestTimeoutOverhead(patience))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	controller, err := activeController(ctx, client)
	if err != nil {
		return nil, err
	}
	replicas, struck := f.cast(controller)
	if err := createReplicated(ctx, client, topic, replicas); err != nil {
		return nil, err
	}
	witness, err := kgo.NewClient(kgo.SeedBrokers(addresses[replicas[2]-1]))
	if err != nil {
		return nil, err
	}
	defer witness.Close()
	whole := func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) == len(s.cluster) }
	if err := await(ctx, witness, whole); err != nil {
		return nil, fmt.Errorf("before the fault: %w", err)
	}

	p := newPulse(ctx, client)
	defer p.end()
	if err := p.last(ctx, 500*time.Millisecond); err != nil {
		return nil, fmt.Errorf("before the fault: %w", err)
	}
	p.forgetLongest()
	node := s.cluster[struck-1]
	if err := node.process.Process.Signal(f.signal); err != nil {
		return nil, err
	}
	if err := await(ctx, witness, func(p kmsg.MetadataResponseTopicPartition) bool { return !slices.Contains(p.ISR, struck) }); err != nil {
		return nil, fmt.Errorf("until node %d is out of sync: %w", struck, err)
	}
	if err := p.last(ctx, time.Second); err != nil { // the acknowledgements may stop once more
		return nil, fmt.Errorf("after the fault: %w", err)
	}
	_, gap, _ := p.seen()

	select {
	case <-node.exited:
	case <-ctx.Done():
		return nil, fmt.Errorf("node %d does not end: %w", struck, ctx.Err())
	}
	again := time.Now()
	if err := s.revive(int(struck) - 1); err != nil {
		return nil, err
	}
	if err := await(ctx, witness, whole); err != nil {
		return nil, fmt.Errorf("after the restart: %w", err)
	}
	values := map[string]any{"cmd": "failover", "gap_s": gap.Seconds(), "in_sync_s": time.Since(again).Seconds()}
	p.end()
	flushed := client.Flush(ctx)
	acknowledged, _, err := p.seen()
	if err := errors.Join(flushed, err); err != nil {
		return nil, err
	}
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	if end, _ := ends.Lookup(topic, 0); end.Offset < acknowledged {
		return nil, fmt.Errorf("%d of %d acknowledged records are lost", acknowledged-end.Offset, acknowledged)
	}
	return values, nil
}

// activeController returns the node id of the active controller.
func activeController(ctx context.Context, client *kgo.Client) (int32, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.LeaderID > 0 {
				return p.LeaderID, nil
			}
		}
	}
	return 0, errors.New("the brokers know no active controller")
}

// createReplicated creates a topic of one partition on these nodes, of which the first leads. It
// refuses writes once two of them are gone.
func createReplicated(ctx context.Context, client *kgo.Client, topic string, replicas []int32) error {
	least := strconv.Itoa(len(replicas) - 1)
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, -1, -1
	t.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: &least}}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return nil
}

// await waits until something holds for all partitions of the cluster, as the witness's one seed
// broker knows them.
func await(ctx context.Context, witness *kgo.Client, holds func(kmsg.MetadataResponseTopicPartition) bool) error {
	req := kmsg.NewPtrMetadataRequest()
	for {
		resp, err := req.RequestWith(ctx, witness.SeedBrokers()[0])
		if err == nil && !slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return !holds(p) })
		}) {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// A pulse is a client that writes a record every 10 ms, and notes when it is acknowledged.
type pulse struct {
	stop  context.CancelFunc
	ended chan struct{}

	mu struct {
		sync.Mutex
		acknowledged int64
		last         time.Time     // when the last record was
		longest      time.Duration // without an acknowledgement, since it was forgotten
		err          error         // why a record was given up
	}
}

func newPulse(ctx context.Context, client *kgo.Client) *pulse {
	p := &pulse{ended: make(chan struct{})}
	p.mu.last = time.Now()
	beating, stop := context.WithCancel(ctx)
	p.stop = stop
	go func() {
		defer close(p.ended)
		beat := time.NewTicker(10 * time.Millisecond)
		defer beat.Stop()
		for {
			select {
			case <-beat.C:
				client.Produce(ctx, &kgo.Record{Value: []byte("pulse")}, p.answered)
			case <-beating.Done():
				return
			}
		}
	}()
	return p
}

// end ends the writing. Records may still be on their way.
func (p *pulse) end() {
	p.stop()
	<-p.ended
}

func (p *pulse) answered(_ *kgo.Record, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.mu.err = err
		return
	}
	now := time.Now()
	p.mu.longest = max(p.mu.longest, now.Sub(p.mu.last))
	p.mu.last = now
	p.mu.acknowledged++
}

func (p *pulse) forgetLongest() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.longest = 0
}

func (p *pulse) seen() (acknowledged int64, longest time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.acknowledged, p.mu.longest, p.mu.err
}

// last waits for d, and then for one more acknowledgement.
func (p *pulse) last(ctx context.Context, d time.Duration) error {
	wait, before := d, int64(-1)
	for {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return fmt.Errorf("nothing more is acknowledged: %w", ctx.Err())
		}
		now, _, err := p.seen()
		if err != nil || before >= 0 && now > before {
			return err
		}
		wait, before = 5*time.Millisecond, max(before, now)
	}
}
