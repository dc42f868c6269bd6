package admin

import (
	"context"

	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// DeadLetters are the jobs that a share group has given up on. Package deadletters counts and
// replays them.
type DeadLetters struct {
	Topic   string `json:"topic" doc:"the dead-letter topic"`
	Count   int64  `json:"count" doc:"letters of the group that no replay has passed; -1 if unknown"`
	More    bool   `json:"more" doc:"the count has stopped early, so there may be more"`
	Waiting int64  `json:"waiting" doc:"failed jobs whose letters are not written yet, in partitions that members are using"`
	Problem string `json:"problem,omitempty" doc:"why letters cannot be written"`

	Countable bool `json:"-"` // the user has the permissions for Count
}

// String returns the subject of a sentence: "2 dead letters in dlq.workers".
func (d *DeadLetters) String() string {
	switch {
	case d.Count < 0 || d.More && d.Count == 0:
		return "an unknown number of dead letters in " + d.Topic
	case d.More:
		return "at least " + humanize.Plural(d.Count, "dead letter") + " in " + d.Topic
	}
	return humanize.Plural(d.Count, "dead letter") + " in " + d.Topic
}

// addDeadLetters adds a leader's response about the group.
func (g *GroupDetail) addDeadLetters(resp *protocol.DescribeQueuesResponse) {
	described := resp.DeadLetters
	if described.Topic == "" {
		return
	}
	if g.DeadLetters == nil {
		g.DeadLetters = &DeadLetters{Topic: described.Topic, Count: -1, Countable: described.Countable}
	}
	if g.DeadLetters.Problem == "" {
		g.DeadLetters.Problem = described.Problem
	}
	for _, p := range resp.Partitions {
		g.DeadLetters.Waiting += p.Archiving
	}
}

// markReplays finds out whether a group only holds the progress of a share group's replays. Such a
// group has no lag: the records after its offsets are not for a consumer, and may be other groups'.
func (c *Cluster) markReplays(ctx context.Context, g *GroupDetail) {
	if _, ok := protocol.ReplayedGroup(g.Name); !ok || len(g.Members) > 0 {
		return
	}
	answer, err := c.client.Broker(int(g.Coordinator)).Request(ctx, &protocol.DescribeQueuesRequest{Group: g.Name})
	resp, ok := answer.(*protocol.DescribeQueuesResponse)
	if err != nil || !ok || resp.ReplaysOf == "" {
		return // other brokers than ottla's do not tell
	}
	g.ReplaysOf, g.Lag, g.LagSeconds, g.LagEstimated = resp.ReplaysOf, 0, new(0.0), false
	for i := range g.Partitions {
		p := &g.Partitions[i]
		p.Lag, p.LagSeconds, p.LagEstimated = 0, new(0.0), false
	}
}
