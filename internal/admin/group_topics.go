package admin

import (
	"maps"
	"slices"
)

// OnlyTopics returns the group without the topics that fail a test, and with the lag in the
// remaining ones. It does not change g.
func (g GroupDetail) OnlyTopics(passes func(topic string) bool) GroupDetail {
	g.MissingTopics = slices.DeleteFunc(slices.Clone(g.MissingTopics), func(topic string) bool { return !passes(topic) })
	if g.DeadLetters != nil && !passes(g.DeadLetters.Topic) {
		g.DeadLetters = nil
	}
	g.BuiltInDeadLetters = slices.DeleteFunc(slices.Clone(g.BuiltInDeadLetters), func(d DeadLetters) bool { return !passes(d.Topic) })
	g.Members = slices.Clone(g.Members)
	for i := range g.Members {
		m := &g.Members[i]
		m.Assigned = maps.Clone(m.Assigned)
		maps.DeleteFunc(m.Assigned, func(topic string, _ []int32) bool { return !passes(topic) })
	}
	g.Partitions = slices.DeleteFunc(slices.Clone(g.Partitions), func(p GroupPartition) bool { return !passes(p.Topic) })
	g.Backlog = TotalBacklog(g.Partitions)
	return g
}
