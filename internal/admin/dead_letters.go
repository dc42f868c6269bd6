package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// The settings of a group about its dead letters.
const (
	DeadLetterTopicKey       = "errors.deadletterqueue.topic.name"
	DeadLetterCopyRecordKey  = "errors.deadletterqueue.copy.record.enable"
	DeadLetterCopyHeadersKey = "ottla.deadletterqueue.copy.headers.enable"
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

// DeadLetterTopics returns the topics that may have dead letters of a share group, as far as the
// user may know of them: the one that the group names, and then the built-in ones.
func (c *Cluster) DeadLetterTopics(ctx context.Context, group string) (topics []string, err error) {
	answer, err := c.askAnyWithAPI(ctx, &protocol.DescribeQueuesRequest{Group: group})
	if errors.Is(err, kerr.UnsupportedVersion) { // Apache Kafka has only named topics
		settings, err := c.Settings(ctx, Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: group}, []string{DeadLetterTopicKey})
		if len(settings) == 1 && deref(settings[0].Value) != "" {
			topics = append(topics, *settings[0].Value)
		}
		return topics, err
	}
	resp, ok := answer.(*protocol.DescribeQueuesResponse)
	if err == nil && ok {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, Failed("find the dead letters of group "+group, err, "", "")
	}
	if resp.DeadLetters.Topic != "" {
		topics = append(topics, resp.DeadLetters.Topic)
	}
	return append(topics, resp.BuiltInDeadLetters...), nil
}

// deadLettersFrom returns the failed jobs of sources that built-in dead-letter topics hold.
func (c *Cluster) deadLettersFrom(ctx context.Context, all kadm.TopicDetails, sources []string) []DeadLetters {
	var topics []string
	for name := range all {
		id, ok := records.DeadLetterSource(name)
		if ok && slices.ContainsFunc(sources, func(source string) bool { return all[source].ID == kadm.TopicID(id) }) {
			topics = append(topics, name)
		}
	}
	return c.builtInDeadLetters(ctx, topics)
}

// builtInDeadLetters counts the letters in built-in dead-letter topics, and returns the topics that
// may have some. All letters of one are a single group's, and a replay deletes those that it has
// passed.
func (c *Cluster) builtInDeadLetters(ctx context.Context, topics []string) (letters []DeadLetters) {
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	starts, _ := c.admin.ListStartOffsets(ctx, topics...) // without a leader, the count is unknown
	ends, _ := c.admin.ListEndOffsets(ctx, topics...)
	for _, topic := range topics {
		d := DeadLetters{Topic: topic, Count: -1}
		start, hasStart := starts.Lookup(topic, 0)
		if end, hasEnd := ends.Lookup(topic, 0); hasStart && hasEnd && start.Err == nil && end.Err == nil {
			d.Count = max(end.Offset-start.Offset, 0)
		}
		if d.Count != 0 {
			letters = append(letters, d)
		}
	}
	return letters
}

// addDeadLetters adds a leader's response about the topic that the group names.
func (g *GroupDetail) addDeadLetters(resp *protocol.DescribeQueuesResponse) {
	described := resp.DeadLetters
	if described.Topic == "" {
		return
	}
	if g.DeadLetters == nil {
		g.DeadLetters = &DeadLetters{Topic: described.Topic, Count: -1, Countable: described.Countable}
	}
	g.DeadLetters.Problem = cmp.Or(g.DeadLetters.Problem, described.Problem)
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
	g.ReplaysOf, g.Backlog = resp.ReplaysOf, Backlog{LagSeconds: new(0.0)}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		p.Backlog, p.WaitsFor = g.Backlog, nil
	}
}
