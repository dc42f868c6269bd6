package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/humanize"
	"ottla/internal/base/lists"
	"ottla/internal/base/quote"
)

// Seek plans to reset a group's offsets in the partitions of set. A topic without partitions stands
// for all of them, and a nil set for those in which the group has committed an offset.
func (p *Planner) Seek(ctx context.Context, group string, set kadm.TopicsSet, goal SeekGoal) (*Plan[[]Seek], error) {
	if goal.Rule.Kind == "time" && goal.Rule.N < 0 {
		return nil, invalid("records have no time before 1970; choose a later one, or the earliest offset")
	}
	plan := &Plan[[]Seek]{Preview: Preview{Command: seekCommand(group, set, goal)}}
	set = maps.Clone(set) // the caller's keeps its whole topics
	for topic, partitions := range set {
		set[topic] = maps.Clone(partitions)
	}
	seeks, err := p.c.seeks(ctx, group, set, goal)
	if err != nil {
		return nil, err
	}
	var skipped, again int64
	fresh, atStart, atEnd := 0, 0, 0
	for _, s := range seeks {
		// What is deleted cannot be read again. Without an offset, the group may begin there.
		from := max(s.Before, s.Start)
		skipped, again = skipped+max(s.After-from, 0), again+max(from-s.After, 0)
		if s.Before == -1 {
			fresh++
		}
		if s.clamped && s.After == s.End {
			atEnd++
		} else if s.clamped && s.After == s.Start {
			atStart++
		}
		plan.RestOn("the group or its offsets have changed", s.Topic, s.Partition, s.Before, s.exists, s.share)
		plan.Offsets.Add(s.Topic, s.Partition, s.After)
		s.DryRun = true
		plan.Result = append(plan.Result, s)
	}
	what := fmt.Sprintf("%s of group %s", humanize.Plural(len(seeks), "committed offset"), group)
	plan.Action, plan.Effects, plan.Done = "reset "+what, []string{"resets " + what}, "reset "+what
	var parts []string
	if skipped > 0 {
		parts = append(parts, "skips up to "+humanize.Plural(skipped, "record"))
	}
	if again > 0 {
		parts = append(parts, "reads up to "+humanize.Plural(again, "record")+" again")
	}
	if len(parts) > 0 {
		plan.Warnings = []string{"the group " + humanize.Series(parts)}
	} else {
		plan.Effects = append(plan.Effects, "the group skips nothing, and reads nothing again")
	}
	if fresh == len(seeks) {
		plan.Notef("group %s has no committed offsets in these partitions yet", group)
	}
	if atEnd > 0 {
		plan.Notef("the goal is after the last record of %s, so the group goes to the end there", humanize.Plural(atEnd, "partition"))
	}
	if atStart > 0 {
		plan.Notef("the goal is before the first record of %s, so the group goes to the start there", humanize.Plural(atStart, "partition"))
	}
	plan.Apply = func(ctx context.Context) ([]Seek, error) {
		if len(seeks) == 0 {
			return nil, nil
		}
		return p.c.Seek(ctx, group, seeks)
	}
	return plan, nil
}

// seekCommand returns "" for the goals that only the command has.
func seekCommand(group string, set kadm.TopicsSet, goal SeekGoal) string {
	if goal.From != SeekRule || goal.Share {
		return ""
	}
	flags := map[string]string{
		"start": "--to-earliest", "end": "--to-latest", "at": fmt.Sprint("--to-offset=", goal.Rule.N),
		"time": "--to-datetime=" + time.UnixMilli(goal.Rule.N).UTC().Format(time.RFC3339Nano),
	}[goal.Rule.Kind]
	if set == nil {
		flags = "--all-topics " + flags
	}
	return quote.Command("ottla group seek", flags, append([]string{group}, partitionArguments(set)...)...)
}

// partitionArguments returns partitions as commands take them: hello, or hello:0,1.
func partitionArguments(set kadm.TopicsSet) (words []string) {
	for _, t := range set.Sorted() {
		words = append(words, strings.TrimSuffix(t.Topic+":"+humanize.JoinIDs(t.Partitions, ","), ":"))
	}
	return words
}

// DeleteGroups plans to delete groups with their offsets. It refuses those with members.
func (p *Planner) DeleteGroups(ctx context.Context, groups ...kadm.ListedGroup) (*Plan[[]Deleted], error) {
	details := make([]GroupDetail, len(groups))
	for i, g := range groups {
		details[i] = GroupDetail{Name: g.Group, Type: g.GroupType, State: g.State, Coordinator: g.Coordinator}
	}
	for some := range slices.Chunk(details, GroupsPerRequest) {
		if err := p.c.askCoordinators(ctx, some); err != nil {
			return nil, err
		}
	}
	var names, patterns, resets []string
	var state []any
	var refusal error
	offsets := 0
	for _, g := range details {
		if len(g.Members) > 0 {
			refusal = errors.Join(refusal, Failed("delete group "+g.Name, kerr.NonEmptyGroup, "it is "+g.State, GroupHint(kerr.NonEmptyGroup, g.Name)))
			continue
		}
		names, patterns, resets = append(names, g.Name), append(patterns, quote.Glob(g.Name)), append(resets, resetSetting(IsShare(g.Type)))
		for _, partition := range g.Partitions {
			if partition.Committed != -1 {
				offsets, state = offsets+1, append(state, g.Name, partition.Topic, partition.Partition, partition.Committed)
			}
		}
	}
	plan := deletion("group", names, func(ctx context.Context) (map[string]error, error) { return p.c.DeleteGroups(ctx, names...) })
	if len(names) == 0 {
		return plan, refusal
	}
	plan.Effects = []string{fmt.Sprintf("deletes %s with %s: %s", humanize.Plural(len(names), "group"), humanize.Plural(offsets, "committed offset"), strings.Join(names, ", "))}
	plan.Warnings = []string{"members that return start where " + strings.Join(lists.Distinct(resets), " or ") + " says, not at their previous offsets"}
	plan.Command, plan.Refusal = quote.Command("ottla group delete", "", patterns...), refusal
	plan.RestOn("the groups or their offsets have changed", state)
	return plan, nil
}

// resetSetting names the setting by which members start in a partition without an offset.
func resetSetting(share bool) string {
	if share {
		return "share.auto.offset.reset"
	}
	return "their auto.offset.reset"
}

// An OffsetDeleted is a committed offset that was, or with DryRun would be, deleted.
type OffsetDeleted struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed" doc:"the offset that is deleted"`
	DryRun    bool   `json:"dry_run,omitempty"`
}

// DeleteOffsets plans to delete the offsets that a group has committed in the partitions of set. A
// topic without partitions stands for all of them.
func (p *Planner) DeleteOffsets(ctx context.Context, group string, share bool, set kadm.TopicsSet) (*Plan[[]OffsetDeleted], error) {
	for topic, partitions := range set {
		if share && len(partitions) > 0 {
			return nil, invalid("a share group's offsets are deleted by topic; specify %s without partitions", topic)
		}
	}
	committed, err := CommittedOffsets(ctx, p.c.admin, group, share, p.c.timeout)
	if err != nil {
		return nil, err
	}
	plan := &Plan[[]OffsetDeleted]{}
	for _, o := range committed.Sorted() {
		if partitions, named := set[o.Topic]; named && o.At != -1 && (len(partitions) == 0 || set.Lookup(o.Topic, o.Partition)) {
			plan.Result = append(plan.Result, OffsetDeleted{group, o.Topic, o.Partition, o.At, true})
		}
	}
	plan.RestOn("the group or its offsets have changed", share, plan.Result)
	plan.Apply = func(ctx context.Context) ([]OffsetDeleted, error) {
		return p.c.deleteOffsets(ctx, group, share, plan.Result)
	}
	if len(plan.Result) > 0 {
		what := humanize.Plural(len(plan.Result), "committed offset") + " of group " + group
		plan.Action, plan.Effects = "delete "+what, []string{"deletes " + what}
		plan.Warnings = []string{"members that read these partitions again start where " + resetSetting(share) + " says, not at their previous offsets"}
	}
	return plan, nil
}

// deleteOffsets returns those of the planned offsets that it has deleted.
func (c *Cluster) deleteOffsets(ctx context.Context, group string, share bool, planned []OffsetDeleted) (deleted []OffsetDeleted, err error) {
	if len(planned) == 0 {
		return nil, nil
	}
	var set kadm.TopicsSet
	for _, o := range planned {
		set.Add(o.Topic, o.Partition)
	}
	resp, err := DeleteOffsets(ctx, c.admin, group, share, set)
	if err != nil {
		return nil, Failed("delete offsets of group "+group, err, "", GroupHint(err, group))
	}
	deleted = []OffsetDeleted{}
	var errs []error
	for _, o := range planned {
		if err, _ := resp.Lookup(o.Topic, o.Partition); err != nil {
			errs = append(errs, Failed(fmt.Sprintf("delete offset of group %s in %s-%d", group, o.Topic, o.Partition), err, "", GroupHint(err, group)))
			continue
		}
		o.DryRun = false
		deleted = append(deleted, o)
	}
	return deleted, errors.Join(errs...)
}

const abortLoss = "consumers with read_committed never see the aborted records"

// AbortTxns plans to abort those of some transactions that are open.
func (p *Planner) AbortTxns(txns ...Txn) *Plan[[]Txn] {
	plan := &Plan[[]Txn]{Result: slices.DeleteFunc(slices.Clone(txns), func(t Txn) bool { return !t.IsOpen() })}
	var ids, patterns []string
	for _, t := range plan.Result {
		ids, patterns = append(ids, t.ID), append(patterns, quote.Glob(t.ID))
		plan.RestOn("that transaction has ended, and its producer has begun another", t.ProducerID, t.ProducerEpoch, t.Started.UnixMilli())
	}
	plan.Apply = func(ctx context.Context) ([]Txn, error) {
		aborted, err := AbortTxns(ctx, p.c, ids)
		return slices.DeleteFunc(slices.Clone(plan.Result), func(t Txn) bool { return !slices.Contains(aborted, t.ID) }), err
	}
	if len(ids) == 0 {
		plan.Notef("no transaction is open")
		return plan
	}
	what := humanize.Word(len(ids), "the transaction of ", "the transactions of ") + humanize.Few(ids, namesShown)
	plan.Action, plan.Effects, plan.Done = "abort "+humanize.Plural(len(ids), "transaction"), []string{"aborts " + what}, "aborted "+what
	plan.Losses = []string{abortLoss}
	plan.Warnings = []string{humanize.Word(len(ids), "its producer is", "their producers are") + " fenced, and must be restarted"}
	plan.Command = quote.Command("ottla txn abort", "", patterns...)
	return plan
}
