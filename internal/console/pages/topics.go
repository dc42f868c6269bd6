package pages

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// Topics is the page of all topics.
type Topics struct {
	Answer Answer  `json:"answer"`
	Topics []Topic `json:"topics"`
}

// A Topic is a topic with those who read it.
type Topic struct {
	admin.Topic
	Groups []Reader `json:"groups" doc:"the one furthest behind first; null if unknown"`
}

// A Reader is a group as a topic sees it.
type Reader struct {
	Name    string `json:"name"`
	Members int    `json:"members"`
	admin.Backlog
	Behind bool  `json:"behind" doc:"lag_seconds is above the threshold for lagging groups"`
	Trend  Trend `json:"trend" doc:"of the group's lag: growing, steady or shrinking; empty if unknown"`
}

// visibleTopics returns the topics that the visitor may describe.
func (p *Pages) visibleTopics(ctx context.Context) ([]admin.Topic, error) {
	rows, err := remember(ctx, &p.memory, "topics", func(ctx context.Context) ([]admin.Topic, error) {
		topics, err := p.admin().ListTopicsWithInternal(ctx)
		if err != nil {
			return nil, admin.Failed("list topics", err, "", "")
		}
		return p.askPromptly().Topics(ctx, topics.Sorted())
	})
	return only(rows, func(t admin.Topic) bool { return p.seesTopic(t.Name) }), err
}

// Topics lists the topics that the visitor may describe, internal ones as well.
func (p *Pages) Topics(ctx context.Context) (Topics, error) {
	rows, err := p.visibleTopics(ctx)
	if err != nil {
		return Topics{}, err
	}
	page, readersOf := Topics{Answer: aboutTopics(rows), Topics: make([]Topic, 0, len(rows))}, p.readersByTopic(ctx)
	if len(rows) == 0 && !p.rights.MayAll(auth.Describe, auth.Topic) {
		page.Answer.Text = "There are no topics that you may describe."
	}
	for _, t := range rows {
		page.Topics = append(page.Topics, Topic{t, readersOf(t.Name)})
	}
	return page, nil
}

// readersByTopic returns a function that lists the groups that read a topic, as far as the visitor
// may describe them, the one furthest behind first. Its result is nil if they are unknown.
func (p *Pages) readersByTopic(ctx context.Context) func(topic string) []Reader {
	all, err := p.details(ctx)
	if err != nil || all.missing {
		return func(string) []Reader { return nil }
	}
	byTopic := map[string][]Reader{}
	for i := range all.groups {
		if g := &all.groups[i]; p.seesGroup(g.Name) {
			addReader(byTopic, g, p.trend(g))
		}
	}
	return func(topic string) []Reader {
		readers := append([]Reader{}, byTopic[topic]...)
		slices.SortStableFunc(readers, func(a, b Reader) int { return -cmp.Compare(seconds(a.LagSeconds), seconds(b.LagSeconds)) })
		return readers
	}
}

// addReader adds a group to the readers of each topic that it reads.
func addReader(byTopic map[string][]Reader, g *admin.GroupDetail, trend Trend) {
	for rest := g.Partitions; len(rest) > 0; { // sorted by topic
		topic, n := rest[0].Topic, 1
		for n < len(rest) && rest[n].Topic == topic {
			n++
		}
		b := admin.TotalBacklog(rest[:n])
		byTopic[topic] = append(byTopic[topic], Reader{Name: g.Name, Members: len(g.Members), Backlog: b, Behind: isBehind(b.LagSeconds), Trend: trend})
		rest = rest[n:]
	}
}

// A TopicDetail is the page of a topic.
type TopicDetail struct {
	admin.TopicDetail
	Answer      Answer    `json:"answer"`
	Bytes       int64     `json:"bytes" doc:"of its replicas on the brokers' disks; -1 if unknown"`
	RemoteBytes int64     `json:"remote_bytes" doc:"of its records in the object store"`
	Groups      []Reader  `json:"groups" doc:"the one furthest behind first; null if unknown"`
	Settings    []Setting `json:"settings"`
	Operations  []string  `json:"operations" doc:"that the visitor may do to it"`
}

// Topic describes a topic. The error is a [NotFoundError] if there is none of that name.
func (p *Pages) Topic(ctx context.Context, name string) (TopicDetail, error) {
	if err := p.require(auth.Describe, auth.Topic, name); err != nil {
		return TopicDetail{}, err
	}
	page, err := p.topic(ctx, name)
	if err != nil {
		return TopicDetail{}, err
	}
	if !p.rights.May(auth.DescribeConfigs, auth.Topic, name) {
		page.Configs, page.Settings, page.ConfigsDenied = map[string]string{}, []Setting{}, true
	}
	page.Groups = p.readersByTopic(ctx)(name)
	page.Operations = p.operations(auth.Topic, name, auth.Read, auth.Write, auth.Alter, auth.AlterConfigs, auth.Delete)
	return page, nil
}

// topic returns the part of a topic's page that is the same for all visitors.
func (s *Source) topic(ctx context.Context, name string) (TopicDetail, error) {
	return remember(ctx, &s.memory, "topic "+name, func(ctx context.Context) (page TopicDetail, err error) {
		named, err := s.admin().ListTopicsWithInternal(ctx, name)
		if err != nil {
			return page, admin.Failed("list topics", err, "", "")
		}
		found, ok := named[name]
		if !ok || errors.Is(found.Err, kerr.UnknownTopicOrPartition) || errors.Is(found.Err, kerr.InvalidTopicException) {
			return page, &NotFoundError{"topic", name}
		}
		these := []kadm.TopicDetail{found}
		described, err := s.askPromptly().DescribeTopics(ctx, these)
		if err != nil {
			return page, err
		}
		if len(described) == 0 {
			return page, &NotFoundError{"topic", name}
		}
		rows, err := s.askPromptly().Topics(ctx, these)
		if err != nil {
			return page, err
		}
		settings, err := s.ask().Settings(ctx, admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, nil)
		if err != nil {
			return page, err
		}
		page = TopicDetail{TopicDetail: described[0], Answer: aboutTopic(described[0]), Bytes: rows[0].Bytes, RemoteBytes: rows[0].RemoteBytes, Settings: withDefaults(settings)}
		if len(page.Configs) > 0 {
			for key, value := range s.ask().TopicDefaults(ctx, name, s.shown(found.Partitions[0].ISR)) {
				if i := slices.IndexFunc(page.Settings, func(s Setting) bool { return s.Key == key }); i >= 0 {
					page.Settings[i].Default = &value
				}
			}
		}
		return page, nil
	})
}
