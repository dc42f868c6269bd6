package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

// A readRange is what to read of a partition: from its first offset up to, but not including,
// --until or the end that the partition had when the command began.
type readRange struct {
	from, to int64
	// heldBack is how many offsets the range lacks because a transaction is open at lastStable.
	heldBack, lastStable int64
}

func topicsOf(plan map[topicpartition.ByName]readRange) []string {
	topics := kadm.TopicsSet{}
	for tp := range plan {
		topics.Add(tp.Topic, tp.Partition)
	}
	return topics.Topics()
}

// awaitPlan is planConsume, tried again while partitions have no leader that answers.
func (a *app) awaitPlan(ctx context.Context, client *kgo.Client, c consumeFlags, start admin.StartRule) (map[topicpartition.ByName]readRange, error) {
	var o admin.Outage
	for tries := 1; ; tries++ {
		plan, err := a.planConsume(ctx, client, c, start)
		if err == nil || !o.Tolerates(err, a.retryTimeout()) {
			return plan, err
		}
		if tries == 1 {
			a.note("%s; retrying for %s", err, a.retryTimeout())
		}
		if sleep.For(ctx, retryPause) != nil {
			return plan, err
		}
	}
}

// topicsToConsume returns the topics that the command line names. There is at least one.
func (a *app) topicsToConsume(ctx context.Context, adm *kadm.Client, c consumeFlags) (kadm.TopicDetails, error) {
	matched, err := a.matchTopics(ctx, adm, c.topics, c.regex, false)
	if err != nil {
		return nil, err
	}
	if len(matched) == 0 {
		hint := "no topic matches; see: ottla topic list"
		if !c.regex && slices.ContainsFunc(c.topics, func(pattern string) bool { return strings.Contains(pattern, ".*") }) {
			hint = "no topic matches the glob; -r treats it as a regular expression"
		}
		return nil, admin.Failed("topic "+strings.Join(c.topics, ", "), kerr.UnknownTopicOrPartition, "", hint)
	}
	topics := kadm.TopicDetails{}
	for _, t := range matched {
		topics[t.Topic] = t
	}
	return topics, nil
}

func (a *app) planConsume(ctx context.Context, client *kgo.Client, c consumeFlags, start admin.StartRule) (map[topicpartition.ByName]readRange, error) {
	adm := kadm.NewClient(client)
	topics, err := a.topicsToConsume(ctx, adm, c)
	if err != nil {
		return nil, err
	}
	names := topics.Names()
	at, err := admin.FindLandmarks(ctx, adm, names, start)
	if err != nil {
		return nil, err
	}
	stop, stops, stable := cmp.Or(c.stop, &admin.StartRule{Kind: "end"}), kadm.ListedOffsets{}, at.End
	if stop.Kind == "time" {
		stops, err = adm.ListOffsetsAfterMilli(ctx, stop.N, names...)
	}
	if err == nil && c.committed {
		stable, err = adm.ListCommittedOffsets(ctx, names...)
	}
	if err != nil {
		return nil, admin.Failed("find offsets of "+strings.Join(names, ", "), err, "", "")
	}
	plan := map[topicpartition.ByName]readRange{}
	var bad error
	at.End.Each(func(end kadm.ListedOffset) {
		if bad != nil || len(c.partitions) > 0 && !slices.Contains(c.partitions, end.Partition) {
			return
		}
		first, _ := at.Start.Lookup(end.Topic, end.Partition)
		later, _ := at.After.Lookup(end.Topic, end.Partition)
		last, _ := stops.Lookup(end.Topic, end.Partition)
		lso, _ := stable.Lookup(end.Topic, end.Partition)
		err := errors.Join(end.Err, first.Err, later.Err, last.Err, lso.Err)
		r := readRange{from: start.From(first.Offset, end.Offset, later.Offset), to: stop.From(first.Offset, end.Offset, last.Offset)}
		if transactionIsOpen := lso.Offset < end.Offset; err == nil && transactionIsOpen {
			r.lastStable = max(lso.Offset, first.Offset)
			if start.Kind == "end" { // as in Java, the end is the last stable offset
				r.from = start.From(first.Offset, r.lastStable, later.Offset)
			}
			r.heldBack, r.to = max(r.to-r.lastStable, 0), min(r.to, r.lastStable)
			if c.toEnd {
				r.to, err = deliveredEnd(ctx, client, topics[end.Topic], end.Partition, first.Offset, r.to)
			}
		}
		bad = admin.Failed(fmt.Sprintf("find offsets of %s-%d", end.Topic, end.Partition), err, "", "")
		plan[topicpartition.ByName{Topic: end.Topic, Partition: end.Partition}] = r
	})
	if bad == nil && len(plan) == 0 {
		bad = usagef("consume: %s has no such partition", strings.Join(names, ", "))
	}
	return plan, bad
}
