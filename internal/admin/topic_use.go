package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/topicpartition"
	"ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// A TopicUse says when clients last used a topic. Followers do not count, and neither does a fetch
// that returns no records.
type TopicUse struct {
	LastWrite    *time.Time `json:"last_write" doc:"null if none is known"`
	LastRead     *time.Time `json:"last_read" doc:"by a consumer; null if none is known"`
	WatchedSince *time.Time `json:"watched_since" doc:"from then on no write or read was missed; null if that cannot be told now"`
}

// Unused reports whether a topic has had neither a write nor a read since a time. If it was not
// watched for so long and shows no use, known is false, and so is unused.
func (u TopicUse) Unused(since time.Time) (unused, known bool) {
	if u.LastWrite != nil && u.LastWrite.After(since) || u.LastRead != nil && u.LastRead.After(since) {
		return false, true
	}
	known = u.WatchedSince != nil && !u.WatchedSince.After(since)
	return known, known
}

// topicUses has what the brokers say of the use of topics.
type topicUses struct {
	byID      map[string]history.Use
	rates     map[topicpartition.ByName]protocol.DescribeTopicUseResponsePartition // by the topic's id
	blind     int64                                                                // see [history.TopicUses]
	unwatched map[string]bool                                                      // by at least one broker
	// err says why the use of any topic may be missing.
	err error
}

// askUses asks all brokers in the background, so that an unresponsive one is not waited for twice.
// The caller calls the result once, which waits.
func (c *Cluster) askUses(ctx context.Context, topics []kadm.TopicDetail) func() *topicUses {
	var names []string
	if len(topics) <= maxNamedTopics {
		for _, t := range topics {
			names = append(names, t.Topic)
		}
	}
	result := make(chan *topicUses, 1)
	go func() { result <- c.topicUses(ctx, names) }()
	return func() *topicUses { return <-result }
}

// maxNamedTopics is how many topics a request names. For more it asks for all, and gets no rates.
const maxNamedTopics = 10_000

func (c *Cluster) topicUses(ctx context.Context, topics []string) *topicUses {
	replies, err := askBrokersFor(ctx, c, c.wait, func() *protocol.DescribeTopicUseRequest { return &protocol.DescribeTopicUseRequest{Topics: topics} },
		func(r *protocol.DescribeTopicUseResponse) int16 { return r.ErrorCode })
	if err != nil {
		return &topicUses{err: err}
	}
	u := mergeUses(replies)
	if u.err == nil {
		for _, b := range c.fenced(ctx) {
			u.err = fmt.Errorf("broker %d is out of service", b.NodeID)
		}
	}
	return u
}

func mergeUses(replies []reply[*protocol.DescribeTopicUseResponse]) *topicUses {
	u := &topicUses{byID: map[string]history.Use{}, unwatched: map[string]bool{}, rates: map[topicpartition.ByName]protocol.DescribeTopicUseResponsePartition{}}
	for _, r := range replies {
		if r.err != nil {
			u.err = fmt.Errorf("broker %d does not respond, or does not record the use of topics", r.NodeID)
			continue
		}
		if r.received.Sub(time.UnixMilli(r.resp.NowMs)).Abs() > history.MaxClockError {
			u.err = fmt.Errorf("the clock of broker %d differs from this machine's", r.NodeID)
		}
		u.blind = max(u.blind, r.resp.BlindMs)
		for _, t := range r.resp.Topics {
			id := t.TopicID.String()
			if t.SinceMs == 0 { // this broker has too many topics to watch it
				u.unwatched[id] = true
			}
			u.byID[id] = u.byID[id].Merge(history.Use{Since: t.SinceMs, Written: t.WrittenMs, Read: t.ReadMs})
			for _, p := range t.Partitions {
				u.rates[topicpartition.ByName{Topic: id, Partition: p.Partition}] = p
			}
		}
	}
	return u
}

// of returns the use of the topic with an id.
func (u *topicUses) of(id string) TopicUse {
	at := func(ms int64) *time.Time {
		if ms == 0 {
			return nil
		}
		return new(time.UnixMilli(ms).UTC())
	}
	seen := u.byID[id]
	use := TopicUse{LastWrite: at(seen.Written), LastRead: at(seen.Read)}
	if u.err == nil && seen.Since != 0 && !u.unwatched[id] {
		use.WatchedSince = at(max(seen.Since, u.blind))
	}
	return use
}

// addTo fills in the use of a topic and the rates of its partitions. Unlike those from the leaders'
// replication status, these rates need no permission on the cluster.
func (u *topicUses) addTo(d *TopicDetail) {
	d.TopicUse = u.of(d.ID)
	for i := range d.Partitions {
		p := &d.Partitions[i]
		if rate, ok := u.rates[topicpartition.ByName{Topic: d.ID, Partition: p.Partition}]; ok {
			p.In, p.Out = rate.In, rate.Out
		}
	}
}

// WhyUseIsUnknown returns why the last call of [Cluster.Topics] could not tell since when topics
// were watched, or nil.
func (c *Cluster) WhyUseIsUnknown() error { return c.useErr }
