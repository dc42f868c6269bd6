package pages

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/observe/health"
)

// Groups is the page of all groups.
type Groups struct {
	Answer Answer  `json:"answer"`
	Groups []Group `json:"groups" doc:"the one furthest behind first"`
}

// A Group is a group in a line.
type Group struct {
	admin.Group
	Topics     []string  `json:"topics" doc:"that it reads"`
	Members    int       `json:"members"`
	Lag        int64     `json:"lag" doc:"records behind, over all partitions whose lag is known; -1 if there is none"`
	LagSeconds *float64  `json:"lag_seconds" doc:"age of the oldest unread record of all partitions; 0 if all is read, null if unknown"`
	Behind     bool      `json:"behind" doc:"lag_seconds is above the threshold for lagging groups"`
	History    []float32 `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; see history for the times"`
}

// Groups lists all groups.
func (p *Pages) Groups(ctx context.Context) (Groups, error) {
	return remember(ctx, &p.memory, "groups", func(ctx context.Context) (Groups, error) {
		all, err := p.details(ctx)
		if err != nil {
			return Groups{}, err
		}
		page := Groups{Groups: make([]Group, 0, len(all.groups))}
		for _, g := range all.groups {
			row := Group{Group: admin.Group{Name: g.Name, Type: g.Type, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator},
				Topics: []string{}, Members: len(g.Members), Lag: g.Lag, LagSeconds: g.LagSeconds, Behind: isBehind(g.LagSeconds), History: p.history.ofGroup(g.Name)}
			for _, partition := range g.Partitions { // sorted by topic
				if n := len(row.Topics); n == 0 || row.Topics[n-1] != partition.Topic {
					row.Topics = append(row.Topics, partition.Topic)
				}
			}
			page.Groups = append(page.Groups, row)
		}
		slices.SortStableFunc(page.Groups, func(a, b Group) int { return -cmp.Compare(seconds(a.LagSeconds), seconds(b.LagSeconds)) })
		page.Answer = aboutGroups(page.Groups, all.missing)
		return page, nil
	})
}

// A GroupPartition is a partition as a group reads it.
type GroupPartition struct {
	admin.GroupPartition
	History []float32 `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; empty for what is beyond 10,000 partitions"`
}

// A GroupDetail is the page of a group.
type GroupDetail struct {
	admin.GroupDetail
	Partitions  []GroupPartition `json:"partitions"`
	Answer      Answer           `json:"answer"`
	Stuck       []health.Stuck   `json:"stuck" doc:"partitions in which it does not get on, the longest first"`
	BehindAfter float64          `json:"behind_after_seconds" doc:"a partition whose lag_seconds are more is behind"`
	History     []float32        `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; see history for the times"`
}

// Group describes a group. The error is a [NotFoundError] if there is none of that name.
func (p *Pages) Group(ctx context.Context, name string) (GroupDetail, error) {
	all, err := p.details(ctx)
	if err != nil {
		return GroupDetail{}, err
	}
	i := slices.IndexFunc(all.groups, func(g admin.GroupDetail) bool { return g.Name == name })
	switch {
	case i < 0 && all.missing:
		return GroupDetail{}, fmt.Errorf("group %s is not known to the brokers that respond; some brokers do not respond", name)
	case i < 0:
		return GroupDetail{}, &NotFoundError{"group", name}
	}
	g := all.groups[i]
	stuck := p.readers.Stuck(time.Now(), name)
	partitions := make([]GroupPartition, len(g.Partitions))
	for i, history := range p.history.ofPartitions(&g) {
		partitions[i] = GroupPartition{g.Partitions[i], history}
	}
	return GroupDetail{GroupDetail: g, Partitions: partitions, Answer: aboutGroup(g, stuck), Stuck: stuck, BehindAfter: health.BehindAfter.Seconds(), History: p.history.ofGroup(name)}, nil
}

// readings yields how far groups with members have read their partitions. It leaves out share
// groups: one delayed record holds their start offset while they get on.
func readings(groups []admin.GroupDetail) iter.Seq[health.Reading] {
	return func(yield func(health.Reading) bool) {
		for _, g := range groups {
			for _, p := range g.Partitions {
				r := health.Reading{Group: g.Name, Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, Unread: p.Lag}
				if len(g.Members) > 0 && p.Committed >= 0 && p.Queue == nil && !yield(r) {
					return
				}
			}
		}
	}
}

// A groupList has all groups, by name.
type groupList struct {
	groups  []admin.GroupDetail
	missing bool // those of brokers that do not answer
}

// details describes all groups, and adds how far they are behind to the history.
func (p *Pages) details(ctx context.Context) (groupList, error) {
	return remember(ctx, &p.memory, "group details", func(ctx context.Context) (groupList, error) {
		listed, missing := admin.Groups(ctx, p.admin())
		if len(listed) == 0 {
			return groupList{}, missing
		}
		groups, err := p.ask().DescribeGroups(ctx, listed.Sorted())
		if err == nil {
			now := time.Now()
			p.history.addGroups(now, groups)
			p.readers.Look(now, readings(groups))
		}
		return groupList{groups, missing != nil}, err
	})
}
