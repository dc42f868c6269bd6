package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/lists"
	"ottla/internal/base/quote"
)

// A Trimmed is a partition whose oldest records are to be deleted, or were.
type Trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before" doc:"log start offset before the trim"`
	After     int64  `json:"after" doc:"log start offset after the trim"`
}

// A TrimOffsetsError reports a partition whose offsets are unknown, so that no trim can be planned.
type TrimOffsetsError struct {
	Topic     string
	Partition int32
}

func (e *TrimOffsetsError) Error() string {
	return fmt.Sprintf("trim %s-%d: no leader reports its offsets, so nothing was deleted", e.Topic, e.Partition)
}

// Trim plans to delete the oldest records of a topic. keep names the first record to keep. only
// selects partitions; empty is all. If the offsets of a selected partition are unknown, it returns
// a [*TrimOffsetsError].
func (p *Planner) Trim(ctx context.Context, topic kadm.TopicDetail, only []int32, keep StartRule) (*Plan[[]Trimmed], error) {
	for _, p := range only {
		if _, ok := topic.Partitions[p]; !ok {
			return nil, Failed(fmt.Sprintf("trim %s-%d", topic.Topic, p), kerr.UnknownTopicOrPartition, "", "see: "+quote.Command("ottla topic describe", "", topic.Topic))
		}
	}
	var byTime kadm.ListedOffsets
	if keep.Kind == "time" {
		var err error
		if byTime, err = p.c.admin.ListOffsetsAfterMilli(ctx, keep.N, topic.Topic); err != nil {
			return nil, Failed("find offsets of "+topic.Topic, err, "", "")
		}
	}
	partitions := slices.DeleteFunc(Offsets(ctx, p.c.admin, []kadm.TopicDetail{topic}), func(p Partition) bool {
		return len(only) > 0 && !slices.Contains(only, p.Partition)
	})
	points, err := trimPoints(partitions, keep, byTime)
	if err != nil {
		return nil, err
	}
	return p.trim(ctx, kadm.TopicDetails{topic.Topic: topic}, points)
}

// trim returns the plan of trimming some of the topics. It ends at the points, whatever is written
// meanwhile.
func (p *Planner) trim(ctx context.Context, topics kadm.TopicDetails, points []Trimmed) (*Plan[[]Trimmed], error) {
	points, refusal := p.withoutCompacted(ctx, points)
	if len(points) == 0 && refusal != nil {
		return nil, refusal
	}
	plan := &Plan[[]Trimmed]{Preview: Preview{Refusal: refusal}, Result: points, Apply: func(ctx context.Context) ([]Trimmed, error) {
		trimmed, err := Trim(ctx, p.c, points)
		return trimmed, errors.Join(err, refusal)
	}}
	for _, t := range topics.Sorted() {
		plan.RestOn("a topic was created again, or its records are already deleted", t.ID)
	}
	if len(points) == 0 {
		return plan, nil
	}
	var records int64
	var names []string
	for _, t := range points {
		records, names = records+t.After-t.Before, append(names, t.Topic)
	}
	names = lists.Distinct(names)
	what := humanize.Plural(records, "record") + " of " + strings.Join(names, ", ")
	plan.Action, plan.Losses = "delete "+what, []string{fmt.Sprintf("the start of %s is deleted: up to %s", humanize.Plural(len(points), "partition"), what)}
	tiered, grace := p.c.GraceTime(ctx, names...)
	for _, topic := range tiered {
		plan.Notef("tiered storage keeps the deleted records for %s (ottla.remote.delete.delay.ms); to bring them back until then: %s",
			humanize.ExactMillis(grace.Milliseconds()), quote.Command("ottla tier undelete", "", topic))
	}
	all, err := p.topics()
	for _, d := range p.c.deadLettersFrom(ctx, all, names) {
		plan.Notef("keeps %s; ottla group replay --discard deletes those", &d)
	}
	return plan, err
}

// withoutCompacted refuses the topics that are only compacted, as their leaders would.
func (p *Planner) withoutCompacted(ctx context.Context, points []Trimmed) (_ []Trimmed, refusal error) {
	var set kadm.TopicsSet
	for _, t := range points {
		set.Add(t.Topic, t.Partition)
	}
	settings, _ := p.c.Describe(ctx, kmsg.ConfigResourceTypeTopic, set.Topics(), policyKey) // the leaders decide about the others
	for _, t := range set.Sorted() {
		if policy := deref(settings[t.Topic][policyKey].Value); has(policy, "compact") && !has(policy, "delete") {
			points = slices.DeleteFunc(points, func(point Trimmed) bool { return point.Topic == t.Topic })
			refusal = errors.Join(refusal, Failed("trim topic "+t.Topic, kerr.PolicyViolation, "its cleanup.policy lacks delete",
				"with cleanup.policy=compact,delete it can be trimmed, and its retention applies too"))
		}
	}
	return points, refusal
}

// trimPoints applies keep to each partition. byTime has the offsets for a rule with a time.
func trimPoints(partitions []Partition, keep StartRule, byTime kadm.ListedOffsets) (plan []Trimmed, err error) {
	for _, p := range partitions {
		after, found := byTime.Lookup(p.Topic, p.Partition)
		if p.Start < 0 || p.End < 0 || keep.Kind == "time" && (!found || after.Err != nil || after.Offset < 0) {
			return nil, &TrimOffsetsError{p.Topic, p.Partition}
		}
		if to := keep.From(p.Start, p.End, after.Offset); to > p.Start {
			plan = append(plan, Trimmed{p.Topic, p.Partition, p.Start, to})
		}
	}
	return plan, nil
}

// Trim deletes the records of a plan. Only with tiered storage can [Undelete] take that back. It
// returns a copy of the plan with the log start offsets that the leaders report. The copy is nil if
// the request failed. Otherwise the error joins the errors of single partitions.
func Trim(ctx context.Context, c *Cluster, plan []Trimmed) ([]Trimmed, error) {
	if len(plan) == 0 {
		return nil, nil
	}
	offsets := kadm.Offsets{}
	for _, t := range plan {
		offsets.AddOffset(t.Topic, t.Partition, t.After, -1)
	}
	resp, err := c.admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return nil, Failed("trim topic "+plan[0].Topic, err, "", "")
	}
	trimmed := slices.Clone(plan)
	var errs []error
	for i, t := range trimmed {
		r, _ := resp.Lookup(t.Topic, t.Partition)
		trimmed[i].After = r.LowWatermark
		errs = append(errs, Failed(fmt.Sprintf("trim %s-%d", t.Topic, t.Partition), r.Err, "", ""))
	}
	return trimmed, errors.Join(errs...)
}
