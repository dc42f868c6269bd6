package pages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
)

// A NewTopic is a topic to create. Without partitions or replicas, the brokers' settings
// num.partitions and default.replication.factor say how many there are.
type NewTopic struct {
	Name       string            `json:"name"`
	Partitions *int32            `json:"partitions,omitempty"`
	Replicas   *int16            `json:"replicas,omitempty"`
	Configs    map[string]string `json:"configs,omitempty"` // times and sizes may have units, as in 7d
}

// request returns the request for the topic, and the command that sends the same.
func (t NewTopic) request() (_ *kmsg.CreateTopicsRequest, command string, err error) {
	partitions, replicas, configs := int32(-1), int16(-1), map[string]string{}
	var flags []string
	if t.Partitions != nil && *t.Partitions < 1 || t.Replicas != nil && *t.Replicas < 1 {
		return nil, "", wrong("a topic needs at least 1 partition and 1 replica; leave the number out for the brokers' default")
	}
	if t.Partitions != nil {
		partitions, flags = *t.Partitions, append(flags, "-p", fmt.Sprint(*t.Partitions))
	}
	if t.Replicas != nil {
		replicas, flags = *t.Replicas, append(flags, "--replication-factor", fmt.Sprint(*t.Replicas))
	}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		if configs[key], err = admin.FromHuman(kmsg.ConfigResourceTypeTopic, key, t.Configs[key]); err != nil {
			return nil, "", wrong("%s: %s", key, err)
		}
		flags = append(flags, "-c", key+"="+t.Configs[key])
	}
	return admin.CreateRequest([]string{t.Name}, partitions, replicas, configs), quote.Command("ottla topic create", quote.Words(flags...), t.Name), nil
}

// CreateTopic creates a topic.
func (p *Pages) CreateTopic(ctx context.Context, _ string, t NewTopic) (*admin.Plan[[]admin.TopicCreated], error) {
	if err := p.authorizeTopic(auth.Create, t.Name); err != nil {
		return nil, err
	}
	req, command, err := t.request()
	if err != nil {
		return nil, err
	}
	req.ValidateOnly = true
	created, err := p.createTopic(ctx, req)
	if err != nil {
		return nil, err
	}
	each := ""
	if created[0].Partitions > 1 {
		each = "each "
	}
	plan := &admin.Plan[[]admin.TopicCreated]{Result: created, Preview: admin.Preview{Command: command, Done: "created " + t.Name, Effects: []string{
		fmt.Sprintf("creates %s with %s, %son %s", t.Name, humanize.Plural(created[0].Partitions, "partition"), each, humanize.Plural(created[0].Replicas, "broker")),
	}}}
	if len(created[0].Configs) > 0 {
		plan.Effects = append(plan.Effects, aboutRetention(created[0].Configs))
	}
	if created[0].Replicas == 1 {
		plan.Notef("with one replica, records are lost if that broker's disk fails")
	}
	plan.RestOn("the brokers' defaults have changed", plan.Effects)
	plan.Apply = func(ctx context.Context) ([]admin.TopicCreated, error) {
		req.ValidateOnly = false
		return p.createTopic(ctx, req)
	}
	return thenAwait(p, plan, t.Name, int(created[0].Partitions)), nil
}

// createTopic sends a request for one topic, and returns what the visitor may know of the outcome.
func (p *Pages) createTopic(ctx context.Context, req *kmsg.CreateTopicsRequest) ([]admin.TopicCreated, error) {
	name := req.Topics[0].Topic
	created, err := p.ask().CreateTopics(ctx, req, false)
	switch {
	case errors.Is(err, kerr.TopicAlreadyExists):
		return nil, admin.Failed("create topic "+name, err, "", "choose another name")
	case errors.Is(err, kerr.InvalidTopicException) && strings.Contains(err.Error(), "collides") && !p.rights.MayAll(auth.Describe, auth.Topic): // it names the other topic
		return nil, admin.Failed("create topic "+name, kerr.InvalidTopicException, "its name differs from another topic's only in . and _", "choose another name")
	case err == nil && !p.rights.May(auth.DescribeConfigs, auth.Topic, name):
		created[0].Configs = map[string]string{}
	}
	return created, err
}

// aboutRetention says how long a topic keeps records.
func aboutRetention(configs map[string]string) string {
	policy, ms := configs["cleanup.policy"], configs["retention.ms"]
	kept := admin.InWords(kmsg.ConfigResourceTypeTopic, "retention.ms", ms)
	switch {
	case policy == "compact":
		return "it keeps the last record of each key"
	case ms == "" || ms[0] == '-':
		return "it keeps records indefinitely"
	case strings.Contains(policy, "compact"):
		return "it keeps the last record of each key, for " + kept
	}
	return "it keeps records for " + kept
}

// thenAwait returns the plan, which then ends with [Pages.await].
func thenAwait[R any](p *Pages, plan *admin.Plan[R], topic string, partitions int) *admin.Plan[R] {
	apply := plan.Apply
	plan.Apply = func(ctx context.Context) (R, error) {
		result, err := apply(ctx)
		if err == nil {
			p.await(ctx, topic, partitions)
		}
		return result, err
	}
	return plan
}

// await waits until the broker that is asked for the next page knows that a topic has so many
// partitions, but not for longer than a second. Brokers learn of a change a little later than the
// controller has made it.
func (p *Pages) await(ctx context.Context, topic string, partitions int) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for sleep.For(ctx, metadataAge) == nil { // then the client has forgotten a topic that is gone
		all, err := p.client.RequestCachedMetadata(ctx, kmsg.NewPtrMetadataRequest(), 1) // not older than a nanosecond
		if err != nil {
			return
		}
		has := 0
		for _, t := range all.Topics {
			if *t.Topic == topic {
				has = len(t.Partitions)
			}
		}
		if has == partitions {
			return
		}
	}
}

// MorePartitions says how many partitions a topic is to have.
type MorePartitions struct {
	Partitions int32 `json:"partitions"`
}

// AddPartitions gives a topic more partitions.
func (p *Pages) AddPartitions(ctx context.Context, name string, wanted MorePartitions) (*admin.Plan[admin.PartitionsAdded], error) {
	if err := p.authorize(auth.Alter, auth.Topic, name); err != nil {
		return nil, err
	}
	if _, err := p.Topic(ctx, name); err != nil {
		return nil, err
	}
	plan, err := p.planner(ctx).Partitions(ctx, name, int(wanted.Partitions))
	if err != nil {
		return nil, err
	}
	return thenAwait(p, plan, name, int(wanted.Partitions)), nil
}

// DeleteTopic deletes a topic with all its records.
func (p *Pages) DeleteTopic(ctx context.Context, name string, _ Typed) (*admin.Plan[[]admin.Deleted], error) {
	if err := p.authorizeTopic(auth.Delete, name); err != nil {
		return nil, err
	}
	t, err := p.Topic(ctx, name)
	if err != nil {
		return nil, err
	}
	plan, err := p.planner(ctx).DeleteTopics(ctx, name)
	if err != nil {
		return nil, err
	}
	var readers []string
	for _, g := range t.Groups {
		readers = append(readers, g.Name)
	}
	if len(readers) > 0 {
		plan.Notef("it is read by %s", list(readers))
	}
	return thenAwait(p, plan, name, 0), nil
}
