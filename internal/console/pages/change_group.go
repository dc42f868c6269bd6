package pages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/observe/health"
)

// A Goal says where a group is to go on reading.
type Goal struct {
	To        string    `json:"to"`                  // earliest, latest, offset or time
	Offset    int64     `json:"offset,omitempty"`    // for offset
	Time      time.Time `json:"time,omitzero"`       // for time: the first record at or after it
	Topic     string    `json:"topic,omitempty"`     // only there; empty: wherever the group has committed an offset
	Partition *int32    `json:"partition,omitempty"` // only there; null: all partitions of the topic
}

// rule returns the goal as the command line has it, and as its flag.
func (g *Goal) rule() (rule admin.StartRule, flag string, err error) {
	switch {
	case g.Partition != nil && g.Topic == "":
		return rule, "", wrong("partition %d needs a topic", *g.Partition)
	case g.To == "earliest":
		return admin.StartRule{Kind: "start"}, "--to-earliest", nil
	case g.To == "latest":
		return admin.StartRule{Kind: "end"}, "--to-latest", nil
	case g.To == "offset" && g.Offset >= 0:
		return admin.StartRule{Kind: "at", N: g.Offset}, fmt.Sprint("--to-offset=", g.Offset), nil
	case g.To == "offset":
		return rule, "", wrong("%d is not a valid offset: give 0 or more", g.Offset)
	case g.To == "time" && !g.Time.IsZero():
		return admin.StartRule{Kind: "time", N: g.Time.UnixMilli()}, "--to-datetime=" + g.Time.UTC().Format(time.RFC3339Nano), nil
	case g.To == "time":
		return rule, "", wrong("a time is required, such as 2026-01-02T15:04:05Z")
	}
	return rule, "", wrong("offsets can be reset to earliest, latest, offset or time, not to %q", g.To)
}

// partitions returns where the group is to go, and as the command line has it. A nil set stands for
// wherever the group has committed an offset.
func (g *Goal) partitions() (kadm.TopicsSet, string) {
	switch {
	case g.Topic == "":
		return nil, "--all-topics"
	case g.Partition == nil:
		return kadm.TopicsSet{g.Topic: {}}, g.Topic
	}
	return kadm.TopicsSet{g.Topic: {*g.Partition: {}}}, fmt.Sprintf("%s:%d", g.Topic, *g.Partition)
}

// Seek has a group without members go on reading elsewhere.
func (p *Pages) Seek(ctx context.Context, group string, goal Goal, dryRun bool) (Change, error) {
	if err := p.authorize(auth.Read, auth.Group, group); err != nil {
		return Change{}, err
	}
	rule, flag, err := goal.rule()
	if err != nil {
		return Change{}, err
	}
	set, where := goal.partitions()
	command := quote.Command("ottla group seek", flag, group, where)
	if set == nil { // where is a flag
		command = quote.Command("ottla group seek", where+" "+flag, group)
	}
	c := newChange(dryRun, command)
	if set, err = p.authorizeSeek(ctx, group, set); err != nil {
		return c, err
	}
	plan, err := p.ask().PlanSeek(ctx, group, set, admin.SeekGoal{Rule: rule})
	if err != nil {
		return c, err
	}
	if len(plan) == 0 {
		return c, wrong("group %s has committed nothing; name a topic in which it is to begin", group)
	}
	for i := range plan {
		plan[i].DryRun = dryRun
	}
	would := aboutSeek(plan)
	if !dryRun {
		if plan, err = p.ask().Seek(ctx, group, plan); err != nil {
			return c, err
		}
	}
	c.Result = plan
	c.say("", would, fmt.Sprintf("Reset the offsets of group %s in %s.", group, humanize.Plural(len(plan), "partition")))
	return c, nil
}

// authorizeSeek checks that the visitor may read the topics of set, and returns the partitions to
// reset. A nil set means those with a committed offset. As for a client, that does not include
// topics that the visitor may not describe.
func (p *Pages) authorizeSeek(ctx context.Context, group string, set kadm.TopicsSet) (kadm.TopicsSet, error) {
	if set == nil && (!p.rights.MayAll(auth.Describe, auth.Topic) || !p.rights.MayAll(auth.Read, auth.Topic)) {
		g, err := p.Group(ctx, group)
		if err != nil {
			return nil, err
		}
		set = kadm.TopicsSet{}
		for _, partition := range g.Partitions {
			if partition.Committed != -1 {
				set.Add(partition.Topic, partition.Partition)
			}
		}
	}
	for topic := range set {
		if err := p.authorizeRecords(auth.Read, topic); err != nil {
			return nil, err
		}
	}
	return set, nil
}

// aboutSeek says what a group does not read, or reads again. Offsets are counted, of which there
// may be a few more than records.
func aboutSeek(plan []admin.Seek) string {
	var skipped, again int64
	fresh := 0
	for _, s := range plan {
		switch from := max(s.Before, s.Start); { // what is deleted cannot be read again
		case s.Before < 0:
			fresh++
		case s.After > from:
			skipped += s.After - from
		default:
			again += from - s.After
		}
	}
	var parts []string
	if skipped > 0 {
		parts = append(parts, "skips "+humanize.Plural(skipped, "record"))
	}
	if again > 0 {
		parts = append(parts, fmt.Sprintf("reads %s again", humanize.Plural(again, "record")))
	}
	if fresh > 0 {
		parts = append(parts, fmt.Sprintf("begins in %s without a committed offset", humanize.Plural(fresh, "partition")))
	}
	if len(parts) == 0 {
		return "The offsets do not change: the group skips nothing, and reads nothing again."
	}
	return fmt.Sprintf("The group %s.", list(parts))
}

// DeleteGroup deletes a group without members.
func (p *Pages) DeleteGroup(ctx context.Context, name string, typed Typed, dryRun bool) (Change, error) {
	if err := p.authorize(auth.Delete, auth.Group, name); err != nil {
		return Change{}, err
	}
	c := newChange(dryRun, quote.Command("ottla group delete", "", quote.Glob(name)))
	g, err := p.Group(ctx, name)
	if err != nil {
		return c, err
	}
	if len(g.Members) > 0 {
		return c, admin.Failed("delete group "+name, kerr.NonEmptyGroup, "it is "+g.State, admin.GroupHint(kerr.NonEmptyGroup, name))
	}
	if err := typed.check(name, dryRun); err != nil {
		return c, err
	}
	if !dryRun {
		failed, err := p.ask().DeleteGroups(ctx, name)
		if err := errors.Join(err, failed[name]); err != nil {
			return c, err
		}
	}
	committed := 0
	for _, partition := range g.Partitions {
		if partition.Committed != -1 {
			committed++
		}
	}
	c.Result = []admin.Deleted{{Name: name}}
	c.say(health.Warning, fmt.Sprintf("Permanently deletes the group %s and its committed offsets in %s.", name, humanize.Plural(committed, "partition")), fmt.Sprintf("Deleted the group %s.", name))
	reset := "their auto.offset.reset"
	if admin.IsShare(g.Type) {
		reset = "the group's share.auto.offset.reset"
	}
	c.note("Members that return start where %s says, not at their previous offsets.", reset)
	return c, nil
}
