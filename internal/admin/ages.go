package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol"
)

// addAges fills in how far groups are behind in time. Only ottla's brokers know that. It stays
// unknown with other brokers, and where a leader does not answer.
func (c *Cluster) addAges(ctx context.Context, details []GroupDetail) {
	byTopic := map[string][]*GroupPartition{}
	for i := range details {
		for j := range details[i].Partitions {
			if p := &details[i].Partitions[j]; p.Lag >= 0 {
				byTopic[p.Topic] = append(byTopic[p.Topic], p)
			}
		}
	}
	for leader, topics := range c.byLeader(ctx, byTopic) {
		c.askAges(ctx, leader, topics)
	}
	for i := range details {
		details[i].sumAges()
	}
}

// byLeader groups partitions by leader and topic.
func (c *Cluster) byLeader(ctx context.Context, byTopic map[string][]*GroupPartition) map[int32]map[string][]*GroupPartition {
	if len(byTopic) == 0 {
		return nil
	}
	set := kadm.TopicsSet{}
	for topic := range byTopic {
		set.Add(topic)
	}
	metadata, err := c.admin.Metadata(ctx, set.Topics()...)
	if err != nil {
		return nil
	}
	leaders := map[int32]map[string][]*GroupPartition{}
	for topic, partitions := range byTopic {
		for _, p := range partitions {
			leader := metadata.Topics[topic].Partitions[p.Partition].Leader
			if leaders[leader] == nil {
				leaders[leader] = map[string][]*GroupPartition{}
			}
			leaders[leader][topic] = append(leaders[leader][topic], p)
		}
	}
	return leaders
}

// agesPerRequest is for how many partitions of groups a request asks, in some 200 kB each way.
const agesPerRequest = 10_000

// askAges asks a leader for the ages of its partitions. It gives up at the first failure.
func (c *Cluster) askAges(ctx context.Context, leader int32, topics map[string][]*GroupPartition) {
	all := slices.Concat(slices.Collect(maps.Values(topics))...)
	for asked := range slices.Chunk(all, agesPerRequest) {
		answer, err := c.client.Broker(int(leader)).Request(ctx, lagRequest(asked))
		resp, ok := answer.(*protocol.DescribeLagResponse)
		if err != nil || !ok {
			return
		}
		for _, t := range resp.Topics { // in the order of the request
			for _, answered := range t.Partitions {
				if len(asked) == 0 {
					return
				}
				asked[0].setAge(answered)
				asked = asked[1:]
			}
		}
	}
}

// lagRequest asks for the ages of partitions, of which those of a topic are adjacent.
func lagRequest(partitions []*GroupPartition) *protocol.DescribeLagRequest {
	req := new(protocol.DescribeLagRequest)
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			req.Topics = append(req.Topics, protocol.DescribeLagRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.DescribeLagRequestPartition{Partition: p.Partition, Offset: p.unread})
	}
	return req
}

func (p *GroupPartition) setAge(r protocol.DescribeLagResponsePartition) {
	if r.ErrorCode != 0 || r.AgeMs < 0 || r.Partition != p.Partition {
		return
	}
	seconds := float64(r.AgeMs) / 1000
	if p.Lag == 0 { // a record that came after End was read does not count
		seconds = 0
	}
	p.LagSeconds, p.LagEstimated = &seconds, r.Estimated && p.Lag > 0
}

// sumAges sets the group's age, which is the largest of its partitions'.
func (g *GroupDetail) sumAges() {
	for _, p := range g.Partitions {
		if p.LagSeconds != nil && (g.LagSeconds == nil || *p.LagSeconds > *g.LagSeconds) {
			g.LagSeconds, g.LagEstimated = p.LagSeconds, p.LagEstimated
		}
	}
}
