package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/observe/grouplag"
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
	Topics  []string `json:"topics" doc:"that it reads"`
	Members int      `json:"members"`
	admin.Backlog
	Behind  bool      `json:"behind" doc:"lag_seconds is above the threshold for lagging groups"`
	Trend   Trend     `json:"trend" doc:"of the group's lag: growing, steady or shrinking; empty if unknown"`
	History []float32 `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; see history for the times"`

	lacksOnlyCommits bool // the lag is known in each partition that has a committed offset
}

// Groups lists the groups that the visitor may describe.
func (p *Pages) Groups(ctx context.Context) (Groups, error) {
	all, err := p.allGroups(ctx)
	if err != nil {
		return Groups{}, err
	}
	page := Groups{Groups: []Group{}}
	for _, whole := range all.groups {
		if !p.seesGroup(whole.Name) {
			continue
		}
		g, history := p.visibleGroup(whole)
		page.Groups = append(page.Groups, Group{Group: admin.Group{Name: g.Name, Type: g.Type, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator},
			Topics: topicsOf(&g), Members: len(g.Members), Backlog: g.Backlog, Behind: isBehind(g.LagSeconds), Trend: p.trend(&whole), History: history,
			lacksOnlyCommits: !slices.ContainsFunc(g.Partitions, func(p admin.GroupPartition) bool { return p.Committed != grouplag.NoCommit && p.Lag < 0 })})
	}
	slices.SortStableFunc(page.Groups, func(a, b Group) int { return -cmp.Compare(seconds(a.LagSeconds), seconds(b.LagSeconds)) })
	page.Answer = aboutGroups(page.Groups, all.missing)
	if slices.ContainsFunc(page.Groups, func(g Group) bool { return all.undescribed[g.Name] }) {
		page.Answer = Answer{health.Warning, "This node lacks the memory to describe all groups. Some show their members and lag only on their own page."}
	}
	if len(page.Groups) == 0 && !all.missing && !p.rights.MayAll(auth.Describe, auth.Group) {
		page.Answer.Text = "There are no groups that you may describe."
	}
	return page, nil
}

// visibleGroup returns a group and its last hour, without the topics and transactional ids that the
// visitor may not describe.
func (p *Pages) visibleGroup(whole admin.GroupDetail) (g admin.GroupDetail, history []float32) {
	g = whole.OnlyTopics(p.seesTopic)
	for i := range g.Partitions {
		if t := g.Partitions[i].WaitsFor; t != nil && !p.rights.May(auth.Describe, auth.TransactionalID, t.TransactionalID) {
			g.Partitions[i].WaitsFor = &admin.AwaitedTxn{ProducerID: t.ProducerID, OpenSeconds: t.OpenSeconds}
		}
	}
	return g, p.lastHourOf(g.Name).LagSeconds
}

// topicsOf returns the topics that a group reads.
func topicsOf(g *admin.GroupDetail) []string {
	topics := []string{}
	for _, partition := range g.Partitions { // sorted by topic
		if n := len(topics); n == 0 || topics[n-1] != partition.Topic {
			topics = append(topics, partition.Topic)
		}
	}
	return topics
}

// A GroupPartition is a partition as a group reads it.
type GroupPartition struct {
	admin.GroupPartition
	History []float32 `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; empty if none was recorded"`
}

// A GroupDetail is the page of a group.
type GroupDetail struct {
	admin.GroupDetail
	Partitions  []GroupPartition `json:"partitions"`
	Answer      Answer           `json:"answer"`
	Stuck       []health.Stuck   `json:"stuck" doc:"partitions in which it does not get on, the longest first"`
	BehindAfter float64          `json:"behind_after_seconds" doc:"a partition whose lag_seconds are more is behind"`
	History     []float32        `json:"history" doc:"lag_seconds over the last hour, -1 where unknown; see history for the times"`
	Timeline    Timeline         `json:"timeline" doc:"of the histories"`
	Trend       Trend            `json:"trend" doc:"of the group's lag: growing, steady or shrinking; empty if unknown"`
	Operations  []string         `json:"operations" doc:"that the visitor may do to it"`
}

// Group describes a group. The error is a [NotFoundError] if there is none of that name.
func (p *Pages) Group(ctx context.Context, name string) (GroupDetail, error) {
	if err := p.require(auth.Describe, auth.Group, name); err != nil {
		return GroupDetail{}, err
	}
	all, err := p.groupsWith(ctx, name)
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
	g, history := p.visibleGroup(all.groups[i])
	g.DeadLetters = p.countDeadLetters(ctx, name, g.DeadLetters)
	g.Rebalances = p.rebalancesOf(ctx, name)
	stuck := only(p.readers.Stuck(time.Now(), name), func(s health.Stuck) bool { return p.seesTopic(s.Topic) })
	partitions := make([]GroupPartition, len(g.Partitions))
	for i, history := range p.lastHourOfPartitions(ctx, &g) {
		partitions[i] = GroupPartition{g.Partitions[i], history}
	}
	trend := p.trend(&all.groups[i])
	answer := withDeadLetters(aboutGroup(g, stuck, trend), g.DeadLetters)
	if churn, ok := p.churnOf(ctx, &g); ok {
		answer = churn
	}
	for i := range g.BuiltInDeadLetters {
		answer = withDeadLetters(answer, &g.BuiltInDeadLetters[i])
	}
	return GroupDetail{GroupDetail: g, Partitions: partitions, Answer: answer, Stuck: stuck, BehindAfter: health.BehindAfter.Seconds(), History: history,
		Timeline: p.lastHourOf(name).Timeline, Trend: trend, Operations: p.operations(auth.Group, name, auth.Read, auth.Delete)}, nil
}

// rebalancesOf returns the latest rebalances of a group, or nil if they are unknown.
func (p *Pages) rebalancesOf(ctx context.Context, name string) []admin.Rebalance {
	one := []admin.GroupDetail{{Name: name}}
	_ = p.ask().AddRebalances(ctx, one) // the page says that they are unknown
	return one[0].Rebalances
}

// churnOf returns the problem of a group that keeps rebalancing, as its page's answer. That problem
// names only the group and its members, so the visitor needs no permission on the cluster for it.
func (p *Pages) churnOf(ctx context.Context, g *admin.GroupDetail) (_ Answer, ok bool) {
	if len(g.Rebalances) == 0 || time.Since(g.Rebalances[0].Ended) > 2*time.Hour { // then health need not be asked
		return Answer{}, false
	}
	o, _ := remember(ctx, &p.memory, "overview", p.overview) // without it, the page still lists the rebalances
	for _, problem := range o.Problems {
		if problem.What == health.KeepsRebalancing(g.Name) {
			return Answer{health.Warning, problem.What + ". " + problem.Means}, true
		}
	}
	return Answer{}, false
}

// readings yields how far groups with members have read their partitions. It leaves out share
// groups: one delayed record holds their start offset while they get on.
func readings(groups []admin.GroupDetail) iter.Seq[health.Reading] {
	return func(yield func(health.Reading) bool) {
		for _, g := range groups {
			for _, p := range g.Partitions {
				r := health.Reading{Group: g.Name, Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, Lag: p.GroupLag()}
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
	// undescribed are the groups for whose members and partitions there is no memory.
	undescribed map[string]bool
}

// freshAtLeast implements costly. It is over ten times what the description takes, up to a minute.
func (l groupList) freshAtLeast() time.Duration {
	const forEachPartition = 100 * time.Microsecond
	partitions := 0
	for i := range l.groups {
		partitions += max(len(l.groups[i].Partitions), 1)
	}
	return min(time.Duration(partitions)*forEachPartition, time.Minute)
}

// allGroups is details with an error that names no group that the visitor may not describe.
func (p *Pages) allGroups(ctx context.Context) (groupList, error) {
	all, err := p.details(ctx)
	if err != nil && !SeesAll(p.rights) {
		return groupList{}, errors.New("the groups cannot be described now. " + withheld)
	}
	return all, err
}

// details describes all groups, and notes which of them are stuck or lagging.
func (s *Source) details(ctx context.Context) (groupList, error) {
	return remember(ctx, &s.memory, "group details", func(ctx context.Context) (groupList, error) {
		listed, missing := admin.Groups(ctx, s.admin())
		if len(listed) == 0 {
			return groupList{}, missing
		}
		all, err := describeWithin(ctx, maxGroupRows(), listed.Sorted(), s.ask().DescribeGroups)
		if err == nil {
			now := time.Now()
			s.updateLastHour(ctx)
			s.readers.Look(now, readings(all.groups))
			s.noteLagging(all.groups)
		}
		all.missing = missing != nil
		return all, err
	})
}
