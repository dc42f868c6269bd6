package pages

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// A Goal says where a group is to go on reading.
type Goal struct {
	To        string    `json:"to"`                  // earliest, latest, offset or time
	Offset    *int64    `json:"offset,omitempty"`    // for offset
	Time      time.Time `json:"time,omitzero"`       // for time: the first record at or after it
	Topic     string    `json:"topic,omitempty"`     // only there; empty: wherever the group has committed an offset
	Partition *int32    `json:"partition,omitempty"` // only there; null: all partitions of the topic
	Previewed
}

// Previewed has the [Change.Offsets] of the preview that is confirmed.
type Previewed struct {
	Offsets admin.PlannedOffsets `json:"offsets,omitempty"`
}

func (g *Goal) rule() (rule admin.StartRule, err error) {
	switch {
	case g.Partition != nil && g.Topic == "":
		return rule, wrong("partition %d needs a topic", *g.Partition)
	case g.To == "earliest":
		return admin.StartRule{Kind: "start"}, nil
	case g.To == "latest":
		return admin.StartRule{Kind: "end"}, nil
	case g.To == "offset" && g.Offset != nil && *g.Offset >= 0:
		return admin.StartRule{Kind: "at", N: *g.Offset}, nil
	case g.To == "offset":
		return rule, wrong("an offset is required: give 0 or more")
	case g.To == "time" && !g.Time.IsZero():
		return admin.StartRule{Kind: "time", N: g.Time.UnixMilli()}, nil
	case g.To == "time":
		return rule, wrong("a time is required, such as 2026-01-02T15:04:05Z")
	}
	return rule, wrong("offsets can be reset to earliest, latest, offset or time, not to %q", g.To)
}

// Seek has a group without members go on reading elsewhere. It creates no group.
func (p *Pages) Seek(ctx context.Context, group string, goal Goal) (*admin.Plan[[]admin.Seek], error) {
	if err := p.authorize(auth.Read, auth.Group, group); err != nil {
		return nil, err
	}
	rule, err := goal.rule()
	if err != nil {
		return nil, err
	}
	var set kadm.TopicsSet
	if goal.Partition != nil {
		set.Add(goal.Topic, *goal.Partition)
	} else if goal.Topic != "" {
		set = kadm.TopicsSet{goal.Topic: {}}
	}
	if set, err = p.authorizeSeek(ctx, group, set); err != nil {
		return nil, err
	}
	plan, err := p.planner(ctx).Seek(ctx, group, set, admin.SeekGoal{Rule: rule, MustExist: true, Offsets: goal.Offsets})
	if err == nil && len(plan.Result) == 0 {
		err = wrong("group %s has committed nothing; name a topic in which it is to begin", group)
	}
	return plan, err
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

// DeleteGroup deletes a group without members.
func (p *Pages) DeleteGroup(ctx context.Context, name string, _ Typed) (*admin.Plan[[]admin.Deleted], error) {
	if err := p.authorize(auth.Delete, auth.Group, name); err != nil {
		return nil, err
	}
	g, err := p.Group(ctx, name)
	if err != nil {
		return nil, err
	}
	return p.planner(ctx).DeleteGroups(ctx, kadm.ListedGroup{Group: name, GroupType: g.Type, State: g.State, Coordinator: g.Coordinator})
}
