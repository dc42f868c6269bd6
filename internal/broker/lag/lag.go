// Package lag measures how far groups lag behind the partitions that they read, in records and in
// time. It asks the leaders of the partitions that have no replica on this broker.
package lag

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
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
	Committed int64         // -1 if nothing was committed; below 0, all records count as unread
	unread    int64         // offset of the first record that is yet to be read
	finished  int64         // records behind unread that a share group is done with
	Records   int64         // that are yet to be read; -1 if unknown
	Age       time.Duration // of the first of them, 0 if there is none; -1 if unknown
}

const (
	// forLags is the purpose of connections on which coordinators ask how far groups are.
	forLags = "lags"
	// maxAgesAsked is for how many ages a broker is asked at a time, in some 200 kB each way. With
	// thousands of groups there may be more. Those are unknown, but all records are counted.
	maxAgesAsked = 10_000
)

// Groups returns how far groups have read their topics: by group, in the order of groups, and by
// topic. A topic that is gone is left out. What this broker has a replica of, it knows by itself.
// It asks the leaders of the other partitions, for all groups together. What they have not answered
// when ctx ends is unknown.
func (m *Meter) Groups(ctx context.Context, groups []coordinator.GroupStatus) []map[string][]Partition {
	img, elsewhere := m.view.Image(), map[int32]*leaderLags{}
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
				l := Partition{ID: id, Committed: -1, Records: -1, Age: -1}
				if offset, committed := g.Offsets[name][id]; committed {
					l.Committed, l.unread, l.finished = offset, offset, g.Finished[name][id]
				}
				lags = append(lags, l)
				if part, err := m.replicas.Get(topic.ID, id); err == nil && lags[len(lags)-1].measure(part) {
					continue
				}
				if p.Leader == m.view.NodeID || p.Leader < 0 {
					continue
				}
				if elsewhere[p.Leader] == nil {
					elsewhere[p.Leader] = &leaderLags{peers: m.peers, leader: p.Leader}
				}
				elsewhere[p.Leader].lags = append(elsewhere[p.Leader].lags, remoteLag{name, &lags[len(lags)-1]})
			}
			out[i][name] = lags
		}
	}
	var asking sync.WaitGroup
	for _, l := range elsewhere {
		asking.Go(func() { l.ask(ctx) })
	}
	asking.Wait()
	return out
}

// measure compares the group's offset with a replica, and returns false if that cannot be read.
func (l *Partition) measure(part *replica.Partition) bool {
	if l.Committed < 0 {
		l.unread = part.LogStartOffset()
	}
	age, err := part.Age(l.unread, true)
	if err != nil {
		return false
	}
	l.Records = max(part.HighWatermark()-l.unread-l.finished, 0)
	if l.Records == 0 && l.finished > 0 { // a leader of Apache stores the start offset late
		l.Age = 0
	} else if age.Known {
		l.Age = age.Duration
	}
	return true
}

// leaderLags are those that another broker can tell of.
type leaderLags struct {
	peers  *network.Peers
	leader int32
	lags   []remoteLag
}

type remoteLag struct {
	topic string
	*Partition
}

// ask fills in the lags. Records are counted by the offsets that any broker tells. Only one of
// ottla knows ages.
func (l *leaderLags) ask(ctx context.Context) {
	all, uncommitted := map[topicpartition.ByName]bool{}, map[topicpartition.ByName]bool{}
	for _, lag := range l.lags {
		all[topicpartition.ByName{Topic: lag.topic, Partition: lag.ID}] = true
		if lag.Committed < 0 {
			uncommitted[topicpartition.ByName{Topic: lag.topic, Partition: lag.ID}] = true
		}
	}
	ends, starts := l.offsets(ctx, replica.LatestTimestamp, all), l.offsets(ctx, replica.EarliestTimestamp, uncommitted)
	var waiting []remoteLag // those with unread records
	for _, lag := range l.lags {
		at := topicpartition.ByName{Topic: lag.topic, Partition: lag.ID}
		end, known := ends[at]
		if lag.Committed < 0 {
			start, ok := starts[at]
			lag.unread, known = start, known && ok
		}
		if !known {
			continue
		}
		if lag.Records = max(end-lag.unread-lag.finished, 0); lag.Records > 0 {
			waiting = append(waiting, lag)
		} else {
			lag.Age = 0
		}
	}
	if len(waiting) > 0 && l.hasAPI(ctx, protocol.DescribeLagKey) {
		l.askAges(ctx, waiting[:min(len(waiting), maxAgesAsked)])
	}
}

// offsets asks for the first or the last offset of partitions. It leaves out those that the broker
// does not lead any more.
func (l *leaderLags) offsets(ctx context.Context, timestamp int64, of map[topicpartition.ByName]bool) map[topicpartition.ByName]int64 {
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
	answer, err := l.peers.CallBroker(ctx, l.leader, forLags, req)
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
func (l *leaderLags) hasAPI(ctx context.Context, key int16) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, protocol.OwnSoftware, "0"
	answer, err := l.peers.CallBroker(ctx, l.leader, forLags, req)
	return err == nil && handshake.HasAPI(answer.(*kmsg.ApiVersionsResponse), key)
}

func (l *leaderLags) askAges(ctx context.Context, lags []remoteLag) {
	req := new(protocol.DescribeLagRequest)
	for _, lag := range lags { // those of a group and topic stand together
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != lag.topic {
			req.Topics = append(req.Topics, protocol.DescribeLagRequestTopic{Topic: lag.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.DescribeLagRequestPartition{Partition: lag.ID, Offset: lag.unread})
	}
	answer, err := l.peers.CallBroker(ctx, l.leader, forLags, req)
	if err != nil {
		return
	}
	for _, t := range answer.(*protocol.DescribeLagResponse).Topics { // in the order of the request
		for _, p := range t.Partitions {
			if len(lags) > 0 && p.ErrorCode == 0 && p.AgeMs >= 0 {
				lags[0].Age = time.Duration(p.AgeMs) * time.Millisecond
			}
			lags = lags[min(1, len(lags)):]
		}
	}
}

// Delayed returns the partitions in which a share group has delayed records, of those that another
// broker leads. A broker that does not respond, or one of Apache Kafka, has none.
func (m *Meter) Delayed(ctx context.Context, leader int32, group string) []protocol.DescribeQueuesResponsePartition {
	if l := (leaderLags{peers: m.peers, leader: leader}); !l.hasAPI(ctx, protocol.DescribeQueuesKey) {
		return nil
	}
	resp, err := m.peers.CallBroker(ctx, leader, forLags, &protocol.DescribeQueuesRequest{Group: group})
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(resp.(*protocol.DescribeQueuesResponse).Partitions, func(p protocol.DescribeQueuesResponsePartition) bool { return p.Delayed <= 0 })
}
