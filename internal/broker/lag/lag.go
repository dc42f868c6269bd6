// Package lag measures how far groups lag behind the partitions that they read, in records and in
// time. It asks the leaders of the partitions that have no replica on this broker.
package lag

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/observe/grouplag"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/replica"
)

// A Meter measures lags from one broker. Many goroutines use it.
type Meter struct {
	view     *view.View
	replicas *replica.Set
	peers    *network.Peers
}

// NewMeter returns the meter of a broker.
func NewMeter(v *view.View, replicas *replica.Set, peers *network.Peers) *Meter {
	return &Meter{view: v, replicas: replicas, peers: peers}
}

// A Partition says how far a group has read a partition.
type Partition struct {
	ID        int32
	Committed int64 // or [grouplag.NoCommit]
	grouplag.Lag
}

// forLags is the purpose of connections on which coordinators ask how far groups are.
const forLags = "lags"

// countingTime is how long a call of [Meter.Groups] reads this broker's disks. It estimates the
// remaining lags, so that there is time left to ask the other brokers.
const countingTime = 500 * time.Millisecond

// Groups returns how far groups have read their topics: by group, in the order of groups, and by
// topic. A topic that is gone is left out. What this broker has a replica of, it knows by itself.
// It asks the leaders of the other partitions, for all groups together. What they have not answered
// when ctx ends is unknown.
func (m *Meter) Groups(ctx context.Context, groups []coordinator.GroupStatus) []map[string][]Partition {
	counting, cancel := context.WithTimeout(ctx, countingTime)
	defer cancel()
	img, elsewhere := m.view.Image(), map[int32][]remoteLag{}
	out := make([]map[string][]Partition, len(groups))
	for i, g := range groups {
		out[i] = make(map[string][]Partition, len(g.Offsets))
		for _, name := range slices.Sorted(maps.Keys(g.Offsets)) {
			topic := img.TopicByName(name)
			if topic == nil {
				continue
			}
			lags := make([]Partition, 0, topic.PartitionCount()) // never grows: others point into it
			for id, p := range topic.Partitions() {
				at := grouplag.Position{Topic: name, Partition: id, Committed: grouplag.NoCommit, Start: -1, End: -1, NoMembers: g.Members == 0}
				if offset, committed := g.Offsets[name][id]; committed {
					at.Committed = offset
				}
				needsLog := at.Committed != grouplag.NoCommit || at.NoMembers
				isRemote := needsLog && !m.countHere(counting, topic.ID, &at) && p.Leader != m.view.NodeID && p.Leader >= 0
				finished := g.Finished[name][id]
				if lags = append(lags, partitionAt(&at, finished)); isRemote {
					elsewhere[p.Leader] = append(elsewhere[p.Leader], remoteLag{at, finished, &lags[len(lags)-1]})
				}
			}
			out[i][name] = lags
		}
	}
	var asking sync.WaitGroup
	for leader, lags := range elsewhere {
		asking.Go(func() { peer{m.peers, leader}.measure(ctx, lags) })
	}
	asking.Wait()
	return out
}

// countHere sets the backlog of a position from this broker's replica, and reports whether one
// serves. Without a committed offset it only sets the range of the log.
func (m *Meter) countHere(ctx context.Context, topic uuid.UUID, at *grouplag.Position) bool {
	part, err := m.replicas.Get(topic, at.Partition)
	if err != nil {
		return false
	}
	if at.Committed == grouplag.NoCommit {
		none, err := part.Backlog(ctx, math.MaxInt64, true) // it reads no disk, and fails unless the replica serves
		if err == nil {
			at.Start, at.End = part.LogStartOffset(), none.End
		}
		return err == nil
	}
	backlog, err := part.Backlog(ctx, at.Committed, true)
	if err == nil {
		at.Backlog = &backlog
	}
	return err == nil
}

// partitionAt returns the lag at a position. finished are the offsets after it that a share group
// is done with.
func partitionAt(at *grouplag.Position, finished int64) Partition {
	lag := at.Lag()
	if finished > 0 {
		lag = lag.OfQueue(lag.End - at.Committed - finished)
	}
	return Partition{at.Partition, at.Committed, lag}
}

// A remoteLag is a lag that another broker can tell of.
type remoteLag struct {
	at       grouplag.Position
	finished int64
	result   *Partition
}

// A peer is a broker that this one asks.
type peer struct {
	peers *network.Peers
	id    int32
}

// Request implements [kmsg.Requestor].
func (l peer) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return l.peers.CallBroker(ctx, l.id, forLags, req)
}

// measure fills in lags of partitions that the peer leads.
func (l peer) measure(ctx context.Context, lags []remoteLag) {
	all := map[topicpartition.ByName]bool{}
	for i := range lags {
		all[topicpartition.ByName{Topic: lags[i].at.Topic, Partition: lags[i].at.Partition}] = true
	}
	ranges := l.ranges(ctx, all)
	var unread []*grouplag.Position
	for i := range lags {
		at := &lags[i].at
		if r, known := ranges[topicpartition.ByName{Topic: at.Topic, Partition: at.Partition}]; known {
			at.Start, at.End = r.Start, r.End
		}
		if at.HasUnread() {
			unread = append(unread, at)
		}
	}
	if len(unread) > 0 && l.hasAPI(ctx, protocol.DescribeLagKey) {
		grouplag.AskBacklogs(ctx, l, unread)
	}
	for i := range lags {
		*lags[i].result = partitionAt(&lags[i].at, lags[i].finished)
	}
}

// offsets asks for the first or the last offset of partitions. It leaves out those that the broker
// does not lead any more.
func (l peer) offsets(ctx context.Context, timestamp int64, of map[topicpartition.ByName]bool) map[topicpartition.ByName]int64 {
	if len(of) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 9, -1 // a consumer
	at := map[string]int{}             // indexes in req.Topics
	for p := range of {
		i, known := at[p.Topic]
		if !known {
			i, at[p.Topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition, partition.Timestamp = p.Partition, timestamp
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, partition)
	}
	answer, err := l.Request(ctx, req)
	if err != nil {
		return nil
	}
	found := map[topicpartition.ByName]int64{}
	for _, t := range answer.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				found[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return found
}

// hasAPI reports whether the broker has one of ottla's private APIs.
func (l peer) hasAPI(ctx context.Context, key int16) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, protocol.OwnSoftware, "0"
	answer, err := l.Request(ctx, req)
	return err == nil && handshake.HasAPI(answer.(*kmsg.ApiVersionsResponse), key)
}

// TransactionalIDs returns the transactional ids of producers that have a transaction open, as far
// as their coordinators have responded when ctx ends.
func (m *Meter) TransactionalIDs(ctx context.Context, producers []int64) map[int64]string {
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		all    = map[int64]string{}
	)
	for b := range m.view.Image().Brokers() {
		if !b.Fenced {
			asking.Go(func() {
				ids := grouplag.TransactionalIDs(ctx, peer{m.peers, b.ID}, producers)
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(all, ids)
			})
		}
	}
	asking.Wait()
	return all
}

// Delayed returns the partitions in which a share group has delayed records, of those that another
// broker leads. A broker that does not respond, or one of Apache Kafka, has none.
func (m *Meter) Delayed(ctx context.Context, leader int32, group string) []protocol.DescribeQueuesResponsePartition {
	if l := (peer{m.peers, leader}); !l.hasAPI(ctx, protocol.DescribeQueuesKey) {
		return nil
	}
	resp, err := m.peers.CallBroker(ctx, leader, forLags, &protocol.DescribeQueuesRequest{Group: group})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(resp.(*protocol.DescribeQueuesResponse).Partitions, func(p protocol.DescribeQueuesResponsePartition) bool { return p.Delayed <= 0 })
}
