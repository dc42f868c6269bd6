package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tasks are what a member of a streams group works on. Each is named as Kafka Streams logs it: 1_0
// is partition 0 of subtopology 1.
type Tasks struct {
	Process string   `json:"process" doc:"id of the instance of the application; the member is one of its threads"`
	Active  []string `json:"active" doc:"active tasks"`
	Standby []string `json:"standby" doc:"standby tasks"`
	Warmup  []string `json:"warmup" doc:"warm-up tasks, which it takes over once it has their state"`
}

// describeStreams fills in the members of a streams group, and the topics that it waits for.
func (c *Cluster) describeStreams(ctx context.Context, g *GroupDetail) error {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{g.Name}}
	resp, err := c.client.Broker(int(g.Coordinator)).RetriableRequest(ctx, req)
	if err != nil {
		return Failed("describe group "+g.Name, err, "", "")
	}
	for _, d := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
		err := kerr.ErrorForCode(d.ErrorCode)
		if g.noteGone(err) {
			continue
		}
		if err != nil {
			return Failed("describe group "+g.Name, err, deref(d.ErrorMessage), "")
		}
		g.State, g.Assignor, g.Epoch = d.State, deref(d.AssignorName), d.Epoch
		sources, needed := topicsOfTopology(d.Topology)
		partitions, err := c.partitionCounts(ctx, needed)
		if err != nil {
			return Failed("topics of group "+g.Name, err, "", "")
		}
		g.MissingTopics = slices.DeleteFunc(needed, func(topic string) bool { return partitions[topic] > 0 })
		for i := range d.Members {
			g.Members = append(g.Members, streamsMember(&d.Members[i], sources, partitions))
		}
	}
	return nil
}

// topicsOfTopology returns the topics that each subtopology reads, and all that have to exist.
func topicsOfTopology(t *kmsg.StreamsGroupDescribeResponseGroupTopology) (sources map[string][]string, needed []string) {
	if t == nil {
		return nil, nil
	}
	sources = map[string][]string{}
	for _, s := range t.Subtopologies {
		reads := s.SourceTopics
		for _, topic := range s.RepartitionSourceTopics {
			reads = append(reads, topic.Topic)
		}
		sources[s.SubtopologyID], needed = reads, append(needed, reads...)
		for _, topic := range s.StateChangelogTopics {
			needed = append(needed, topic.Topic)
		}
	}
	return sources, needed
}

// partitionCounts returns how many partitions some topics have: 0 if they do not exist.
func (c *Cluster) partitionCounts(ctx context.Context, topics []string) (map[string]int, error) {
	if len(topics) == 0 {
		return nil, nil // no names would stand for all topics
	}
	details, err := c.admin.ListTopics(ctx, topics...)
	counts := map[string]int{}
	for name, t := range details {
		counts[name] = len(t.Partitions)
	}
	return counts, err
}

// streamsMember returns a member with the partitions of its active tasks. A topic may have fewer
// partitions than its subtopology has tasks.
func streamsMember(m *kmsg.StreamsGroupDescribeResponseGroupMember, sources map[string][]string, partitions map[string]int) GroupMember {
	a := m.Assignment
	member := GroupMember{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: host(m.ClientHost), Epoch: m.MemberEpoch,
		Assigned: map[string][]int32{}, Tasks: &Tasks{m.ProcessID, taskNames(a.ActiveTasks), taskNames(a.StandbyTasks), taskNames(a.WarmupTasks)}}
	for _, t := range a.ActiveTasks {
		for _, topic := range sources[t.SubtopologyID] {
			member.Assigned[topic] = slices.DeleteFunc(slices.Clone(t.Partitions), func(p int32) bool { return int(p) >= partitions[topic] })
		}
	}
	return member
}

func taskNames(tasks []kmsg.TaskIDs) []string {
	names := []string{}
	for _, t := range tasks {
		for _, p := range t.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
		}
	}
	return names
}
