package admin

import (
	"context"
	"errors"
)

// A TopicGroup is a group with its lag in one topic.
type TopicGroup struct {
	Name    string `json:"name"`
	Members int    `json:"members"`
	Backlog        // in this topic
}

// AddGroups fills in the groups that read topics, as far as the user may describe them. After an
// error they stay unknown.
func (c *Cluster) AddGroups(ctx context.Context, topics []TopicDetail) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, errors.New("the groups' coordinators do not respond"))
	defer cancel()
	listed, err := Groups(ctx, c.admin)
	if err != nil {
		return err
	}
	groups, err := c.DescribeGroups(ctx, listed.Sorted())
	if err != nil {
		return err
	}
	byName := map[string]*TopicDetail{}
	for i := range topics {
		topics[i].Groups, byName[topics[i].Name] = []TopicGroup{}, &topics[i]
	}
	for _, g := range groups {
		for i, p := range g.Partitions { // sorted by topic
			if t := byName[p.Topic]; t != nil && (i == 0 || p.Topic != g.Partitions[i-1].Topic) {
				part := g.OnlyTopics(func(topic string) bool { return topic == t.Name })
				t.Groups = append(t.Groups, TopicGroup{g.Name, len(g.Members), part.Backlog})
			}
		}
	}
	return nil
}
