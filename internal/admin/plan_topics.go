package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

func (p *Planner) topic(name string) (kadm.TopicDetail, error) {
	topics, err := p.topics()
	if err == nil && !topics.Has(name) {
		err = Failed("topic "+name, kerr.UnknownTopicOrPartition, "", "see: ottla topic list")
	}
	return topics[name], err
}

// records returns how many records topics have at most; -1 if that is not known.
func (p *Planner) records(ctx context.Context, topics ...kadm.TopicDetail) int64 {
	all := &exposure{reach: allRecords}
	for _, t := range topics {
		all.partitions.Add(t.Topic, t.Partitions.Numbers()...)
	}
	if n, _ := p.count(ctx, all); !all.incomplete {
		return n
	}
	return -1
}

// Partitions plans to give a topic so many partitions in all. The cluster validates that.
func (p *Planner) Partitions(ctx context.Context, name string, total int) (*Plan[PartitionsAdded], error) {
	t, err := p.topic(name)
	if err != nil {
		return nil, err
	}
	if total > math.MaxInt32 || total < math.MinInt32 {
		return nil, invalid("topic %s cannot have %d partitions; %s", name, total, tooManyPartitionsHint)
	}
	added := PartitionsAdded{Topic: name, Before: len(t.Partitions), After: total}
	plan := &Plan[PartitionsAdded]{Result: added, Preview: Preview{
		Action:  fmt.Sprintf("give topic %s %d partitions", name, total),
		Effects: []string{fmt.Sprintf("gives topic %s %s instead of %d", name, humanize.Plural(total, "partition"), added.Before)},
		Done:    fmt.Sprintf("topic %s has %d partitions now", name, total),
		Notes:   []string{"keys hash to other partitions from then on, and partitions cannot be removed again"},
		Command: quote.Command("ottla topic add-partitions", fmt.Sprint("--to ", total), name),
	}}
	plan.Result.DryRun = true
	plan.RestOn("the topic has changed", t.ID, added.Before)
	plan.Apply = func(ctx context.Context) (PartitionsAdded, error) {
		if err := p.c.AddPartitions(ctx, added); err != nil {
			return PartitionsAdded{}, err
		}
		return added, nil
	}
	r := Resource{kmsg.ConfigResourceTypeTopic, name}
	if policy := (view{Resource: r, own: p.entries(ctx, r), planned: p.planned}).value(policyKey, Edit{}); mayHave(policy, "compact") {
		if n := p.records(ctx, t); n != 0 {
			plan.Losses = []string{"in a compacted topic, updates and tombstones then miss the old record of their key, which stays for ever" + heldBy("it has", n)}
		}
	}
	return plan, p.c.AddPartitions(ctx, plan.Result)
}

// heldBy returns the end of a clause about the result of [Planner.records].
func heldBy(subject string, records int64) string {
	switch {
	case records < 0:
		return ""
	case records == 0:
		return " (" + subject + " none now)"
	}
	return " (" + subject + " up to " + humanize.Plural(records, "record") + ")"
}

// DeleteTopics plans to delete topics with all their records.
func (p *Planner) DeleteTopics(ctx context.Context, names ...string) (*Plan[[]Deleted], error) {
	plan := deletion("topic", names, func(ctx context.Context) (map[string]error, error) { return p.c.DeleteTopics(ctx, names...) })
	if len(names) == 0 {
		return plan, nil
	}
	var topics []kadm.TopicDetail
	partitions := 0
	for _, name := range names {
		t, err := p.topic(name)
		if err != nil {
			return nil, err
		}
		if IsInternal(t) && !p.Force {
			return nil, refuseOwn("topic "+name, "its state would be lost")
		}
		topics, partitions = append(topics, t), partitions+len(t.Partitions)
		plan.RestOn("", t.ID, len(t.Partitions))
	}
	n := p.records(ctx, topics...)
	plan.RestOn("a topic was created again, or has got partitions or its first records", n == 0)
	plan.Command = quote.Command("ottla topic delete", "", names...)
	plan.Effects = []string{fmt.Sprintf("deletes %s with %s: %s", humanize.Plural(len(names), "topic"), humanize.Plural(partitions, "partition"), strings.Join(names, ", "))}
	plan.Losses = []string{"all " + humanize.Word(len(names), "its", "their") + " records are deleted" + heldBy(humanize.Word(len(names), "it has", "they have"), n)}
	if tiered, grace := p.c.GraceTime(ctx, names...); grace > 0 {
		plan.Notef("tiered storage keeps the remote segments of %s for %s (ottla.remote.delete.delay.ms); "+
			"until then, ottla tier restore brings them back, but not the records that were not yet uploaded",
			strings.Join(tiered, ", "), humanize.ExactMillis(grace.Milliseconds()))
	}
	all, err := p.topics()
	for _, d := range slices.DeleteFunc(p.c.deadLettersFrom(ctx, all, names), func(d DeadLetters) bool { return !p.SeesTopic(d.Topic) }) {
		plan.Losses = append(plan.Losses, "also deletes "+d.String())
	}
	return plan, err
}
