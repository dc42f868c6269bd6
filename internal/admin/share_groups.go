package admin

import (
	"cmp"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol"
)

// IsShare reports whether a type, as ListGroups names it, is that of share groups (KIP-932).
func IsShare(groupType string) bool { return strings.EqualFold(groupType, "share") }

// A Queue is what more is known of a partition that a share group reads.
type Queue struct {
	Members       int      `json:"members" doc:"how many the partition is assigned to"`
	InFlight      int64    `json:"in_flight" doc:"records that members hold and have not acknowledged; -1 if unknown"`
	Delayed       int64    `json:"delayed" doc:"records that are held back until their time, as far as the leader has read ahead; -1 if unknown"`
	OldestSeconds *float64 `json:"oldest_seconds" doc:"longest time since the first delivery of a record that is not finished; null if there is none, or if unknown"`

	lag    int64 // as the broker counts it, without finished records behind the start offset; -1 if unknown
	failed bool  // the start offset is not known
}

func newQueue() *Queue { return &Queue{InFlight: -1, Delayed: -1, lag: -1} }

// describeShare fills in the members and the partitions of share groups.
func (c *Cluster) describeShare(ctx context.Context, names []string, into map[string]*GroupDetail) error {
	if len(names) == 0 {
		return nil // no names would stand for all groups
	}
	described, err := c.admin.DescribeShareGroups(ctx, names...)
	if err != nil {
		return Failed("describe groups", err, "", "")
	}
	offsets, err := c.admin.DescribeShareGroupOffsets(ctx, names...)
	if err != nil {
		return Failed("offsets of groups", err, "", "")
	}
	for name, d := range described {
		err := cmp.Or(d.Err, offsets[name].Err)
		if into[name].noteGone(err) {
			continue
		}
		if err != nil {
			return Failed("describe group "+name, err, "", "")
		}
		into[name].setShare(d, offsets[name].Offsets)
	}
	return nil
}

func (g *GroupDetail) setShare(d kadm.DescribedShareGroup, offsets kadm.ShareOffsets) {
	g.State, g.Assignor, g.Epoch = d.GroupState, d.Assignor, d.GroupEpoch
	for _, m := range d.Members {
		member := GroupMember{ID: m.MemberID, ClientID: m.ClientID, Host: host(m.ClientHost), Epoch: m.MemberEpoch, Assigned: map[string][]int32{}}
		for _, t := range m.Assignment.Sorted() {
			member.Assigned[t.Topic] = t.Partitions
		}
		g.Members = append(g.Members, member)
	}
	for _, o := range offsets.Sorted() {
		q := newQueue()
		q.lag, q.failed = o.Lag, o.Err != nil
		for _, m := range d.Members {
			if m.Assignment.Lookup(o.Topic, o.Partition) {
				q.Members++
			}
		}
		g.Partitions = append(g.Partitions, GroupPartition{Topic: o.Topic, Partition: o.Partition, Committed: o.StartOffset, Queue: q})
	}
}

// addQueues fills in what a share group has in flight. Only ottla's brokers tell that. It stays
// unknown with other brokers, and where a leader does not answer.
func (c *Cluster) addQueues(ctx context.Context, g *GroupDetail) {
	byTopic := map[string][]*GroupPartition{}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if p.Queue == nil { // the group has not seen this partition yet
			p.Queue = newQueue()
		}
		byTopic[p.Topic] = append(byTopic[p.Topic], p)
	}
	var builtIn []string
	for leader, topics := range byLeader(ctx, c, byTopic, func(p *GroupPartition) int32 { return p.Partition }) {
		answer, err := c.client.Broker(int(leader)).Request(ctx, &protocol.DescribeQueuesRequest{Group: g.Name})
		if resp, ok := answer.(*protocol.DescribeQueuesResponse); err == nil && ok && resp.ErrorCode == 0 {
			setQueues(topics, resp.Partitions)
			g.addDeadLetters(resp)
			g.addMissed(resp.Missed)
			builtIn = append(builtIn, resp.BuiltInDeadLetters...)
		}
	}
	g.BuiltInDeadLetters = c.builtInDeadLetters(ctx, builtIn)
}

// setQueues takes over a leader's answer. A partition that it leaves out has nothing in flight.
func setQueues(led map[string][]*GroupPartition, answered []protocol.DescribeQueuesResponsePartition) {
	queues := map[string]map[int32]*Queue{}
	for topic, partitions := range led {
		queues[topic] = map[int32]*Queue{}
		for _, p := range partitions {
			p.Queue.InFlight, queues[topic][p.Partition] = 0, p.Queue
		}
	}
	for _, r := range answered {
		q := queues[r.Topic][r.Partition]
		if q == nil {
			continue
		}
		q.InFlight, q.Delayed = r.Acquired, r.Delayed
		if r.OldestMs >= 0 {
			q.OldestSeconds = new(float64(r.OldestMs) / 1000)
		}
	}
}

// startOffsets returns the start offsets of a share group as if it had committed them.
func startOffsets(ctx context.Context, adm *kadm.Client, group string) (kadm.OffsetResponses, error) {
	described, err := adm.DescribeShareGroupOffsets(ctx, group)
	offsets := kadm.OffsetResponses{}
	described[group].Offsets.Each(func(o kadm.ShareOffset) {
		offsets.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset}, Err: o.Err})
	})
	return offsets, cmp.Or(err, described[group].Err)
}

// alterStartOffsets sets start offsets of a share group, and answers as a commit would.
func (c *Cluster) alterStartOffsets(ctx context.Context, group string, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	altered, err := c.admin.AlterShareGroupOffsets(ctx, group, offsets)
	answers := kadm.OffsetResponses{}
	offsets.Each(func(o kadm.Offset) { answers.Add(kadm.OffsetResponse{Offset: o, Err: altered[o.Topic][o.Partition]}) })
	return answers, err
}

// DeleteOffsets deletes what a group has committed in some partitions, and returns an error or nil
// for each. A share group forgets the whole topics of the partitions.
func DeleteOffsets(ctx context.Context, adm *kadm.Client, group string, share bool, set kadm.TopicsSet) (kadm.DeleteOffsetsResponses, error) {
	if !share {
		return adm.DeleteOffsets(ctx, group, set)
	}
	deleted, err := adm.DeleteShareGroupOffsets(ctx, group, set.Topics()...)
	answers := kadm.DeleteOffsetsResponses{}
	for topic, partitions := range set {
		answers[topic] = map[int32]error{}
		for p := range partitions {
			answers[topic][p] = deleted[topic]
		}
	}
	return answers, err
}
