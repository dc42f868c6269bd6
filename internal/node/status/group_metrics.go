package status

import (
	"cmp"
	"context"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/broker/lag"
	"ottla/internal/coordinator"
	"ottla/internal/coordinator/share"
	"ottla/internal/observe/grouplag"
)

var (
	groupMembers = prometheus.NewDesc("ottla_group_members", "Members of a group.", []string{"group"}, nil)
	groupState   = prometheus.NewDesc("ottla_group_state",
		"1 for the state that a group is in, in Kafka's words. For the groups that are reported as one, the number in each state.", []string{"group", "state"}, nil)
	groupRebalances = prometheus.NewDesc("ottla_group_rebalances_total",
		"Rebalances of a group since it was created: the generation of a classic group, the epoch of any other.", []string{"group"}, nil)
	groupLagRecords = prometheus.NewDesc("ottla_group_lag_records",
		"Records that a group can still read of a topic, in the partitions for which it has committed an offset. Reported by the group's coordinator, if the leaders of all partitions respond to it.",
		[]string{"group", "topic"}, nil)
	groupLagSeconds = prometheus.NewDesc("ottla_group_lag_seconds",
		"Age of the oldest record of a topic that a group has yet to read, over all partitions; 0 if it has read all.",
		[]string{"group", "topic"}, nil)
	groupLagEstimated = prometheus.NewDesc("ottla_group_lag_estimated",
		"1 if ottla_group_lag_records or ottla_group_lag_seconds of a group and topic is an estimate, else 0.", []string{"group", "topic"}, nil)
)

// groupsWait is how long a scrape waits for the group coordinator, and for the leaders of
// partitions that have no replica here.
const groupsWait = time.Second

// collectGroups computes the metrics of the groups that this broker coordinates. Those without
// series of their own are reported as one.
func (s source) collectGroups(metrics chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), groupsWait)
	defer cancel()
	groups, named := s.survey(ctx)
	for batch, lags := range s.lagBatches(ctx, groups[:named]) {
		for i, g := range batch {
			collectGroup(metrics, g, lags[i])
		}
	}
	if named < len(groups) {
		s.collectOthers(ctx, metrics, groups[named:])
	}
}

// survey returns the groups that this broker coordinates. The first ones, as many as named says,
// get series of their own: in the order of their names, as far as ottla.metrics.max.series allows.
// The others are the rest, and those whose names are no text, which no label can have.
func (s source) survey(ctx context.Context) (groups []coordinator.GroupStatus, named int) {
	all := s.Groups.Survey(ctx)
	s.addShareOffsets(ctx, all)
	slices.SortFunc(all, func(a, b coordinator.GroupStatus) int { return cmp.Compare(a.Group, b.Group) })
	room := s.view.Config().Int("ottla.metrics.max.series")
	var others []coordinator.GroupStatus
	for _, g := range all {
		if room >= 0 && utf8.ValidString(g.Group) {
			if room -= groupSeries + topicSeries*len(g.Offsets); room >= 0 {
				groups = append(groups, g)
				continue
			}
		}
		others = append(others, g)
	}
	return append(groups, others...), len(groups)
}

// addShareOffsets asks the share coordinators how far the share groups are. It leaves half of the
// time to the lags of all groups.
func (s source) addShareOffsets(ctx context.Context, groups []coordinator.GroupStatus) {
	ctx, cancel := context.WithTimeout(ctx, groupsWait/2)
	defer cancel()
	var keys []share.Key
	for i := range groups {
		keys = append(keys, groups[i].SharePartitions...)
	}
	summaries := s.Shares.Summaries(ctx, keys)
	for i := range groups {
		if g := &groups[i]; len(g.SharePartitions) > 0 {
			g.SetShareOffsets(s.view.Image(), summaries)
		}
	}
}

// The number of series for each group, and for each topic that it reads.
const (
	groupSeries = 3
	topicSeries = 3
)

func collectGroup(metrics chan<- prometheus.Metric, g coordinator.GroupStatus, lags map[string][]lag.Partition) {
	metrics <- prometheus.MustNewConstMetric(groupMembers, prometheus.GaugeValue, float64(g.Members), g.Group)
	metrics <- prometheus.MustNewConstMetric(groupState, prometheus.GaugeValue, 1, g.Group, g.State)
	metrics <- prometheus.MustNewConstMetric(groupRebalances, prometheus.CounterValue, float64(g.Rebalances), g.Group)
	for topic, partitions := range lags {
		collectLag(metrics, sum(partitions), g.Group, topic)
	}
}

// collectOthers reports several groups as one. It leaves out rebalances, because their sum would
// decrease when a group is deleted.
func (s source) collectOthers(ctx context.Context, metrics chan<- prometheus.Metric, groups []coordinator.GroupStatus) {
	members, states := 0, map[string]int{}
	all := grouplag.NoTotal()
	for batch, lags := range s.lagBatches(ctx, groups) {
		for i, g := range batch {
			members += g.Members
			states[g.State]++
			for _, partitions := range lags[i] {
				all.Add(sum(partitions))
			}
		}
	}
	metrics <- prometheus.MustNewConstMetric(groupMembers, prometheus.GaugeValue, float64(members), other)
	for state, n := range states {
		metrics <- prometheus.MustNewConstMetric(groupState, prometheus.GaugeValue, float64(n), other, state)
	}
	collectLag(metrics, all, other, other)
}

// other stands for the groups and topics beyond ottla.metrics.max.series. No
// topic can have this name.
const other = "(other)"

func collectLag(metrics chan<- prometheus.Metric, l grouplag.Total, group, topic string) {
	if l.Records < 0 {
		return
	}
	metrics <- prometheus.MustNewConstMetric(groupLagRecords, prometheus.GaugeValue, float64(l.Records), group, topic)
	metrics <- prometheus.MustNewConstMetric(groupLagEstimated, prometheus.GaugeValue, flag(l.RecordsEstimated || l.AgeEstimated), group, topic)
	if l.Age >= 0 {
		metrics <- prometheus.MustNewConstMetric(groupLagSeconds, prometheus.GaugeValue, l.Age.Seconds(), group, topic)
	}
}

// sum adds up the partitions of a topic that have a committed offset. The total is unknown if the
// lag of one of them is, because a partial sum would mislead.
func sum(partitions []lag.Partition) grouplag.Total {
	total := grouplag.NoTotal()
	for _, p := range partitions {
		if p.Records < 0 && p.Committed != grouplag.NoCommit {
			return grouplag.NoTotal()
		}
		total.Add(p.Total())
	}
	return total
}
