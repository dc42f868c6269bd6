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
)

var (
	groupMembers = prometheus.NewDesc("ottla_group_members", "Members of a group.", []string{"group"}, nil)
	groupState   = prometheus.NewDesc("ottla_group_state",
		"1 for the state that a group is in, in Kafka's words. For the groups that are reported as one, the number in each state.", []string{"group", "state"}, nil)
	groupRebalances = prometheus.NewDesc("ottla_group_rebalances_total",
		"Rebalances of a group since it was created: the generation of a classic group, the epoch of any other.", []string{"group"}, nil)
	groupLagRecords = prometheus.NewDesc("ottla_group_lag_records",
		"Records that a group has yet to read of a topic. Reported by the group's coordinator, if the leaders of all partitions respond to it.",
		[]string{"group", "topic"}, nil)
	groupLagSeconds = prometheus.NewDesc("ottla_group_lag_seconds",
		"Age of the oldest record of a topic that a group has yet to read, over all partitions; 0 if it has read all.",
		[]string{"group", "topic"}, nil)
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
	topicSeries = 2
)

func collectGroup(metrics chan<- prometheus.Metric, g coordinator.GroupStatus, lags map[string][]lag.Partition) {
	metrics <- prometheus.MustNewConstMetric(groupMembers, prometheus.GaugeValue, float64(g.Members), g.Group)
	metrics <- prometheus.MustNewConstMetric(groupState, prometheus.GaugeValue, 1, g.Group, g.State)
	metrics <- prometheus.MustNewConstMetric(groupRebalances, prometheus.CounterValue, float64(g.Rebalances), g.Group)
	for topic, partitions := range lags {
		if total, ok := sum(partitions); ok {
			total.collect(metrics, g.Group, topic)
		}
	}
}

// collectOthers reports several groups as one. It leaves out rebalances, because their sum would
// decrease when a group is deleted.
func (s source) collectOthers(ctx context.Context, metrics chan<- prometheus.Metric, groups []coordinator.GroupStatus) {
	members, states := 0, map[string]int{}
	var all groupLag
	known := false
	for batch, lags := range s.lagBatches(ctx, groups) {
		for i, g := range batch {
			members += g.Members
			states[g.State]++
			for _, partitions := range lags[i] {
				if total, ok := sum(partitions); ok {
					all.add(total)
					known = true
				}
			}
		}
	}
	metrics <- prometheus.MustNewConstMetric(groupMembers, prometheus.GaugeValue, float64(members), other)
	for state, n := range states {
		metrics <- prometheus.MustNewConstMetric(groupState, prometheus.GaugeValue, float64(n), other, state)
	}
	if known {
		all.collect(metrics, other, other)
	}
}

// other stands for the groups and topics beyond ottla.metrics.max.series. No
// topic can have this name.
const other = "(other)"

// A groupLag is how far a group is behind in a topic.
type groupLag struct {
	records int64
	age     time.Duration
	timed   bool // the age of some partition is known
}

func (l *groupLag) add(more groupLag) {
	l.records += more.records
	l.age, l.timed = max(l.age, more.age), l.timed || more.timed
}

func (l groupLag) collect(metrics chan<- prometheus.Metric, group, topic string) {
	metrics <- prometheus.MustNewConstMetric(groupLagRecords, prometheus.GaugeValue, float64(l.records), group, topic)
	if l.timed {
		metrics <- prometheus.MustNewConstMetric(groupLagSeconds, prometheus.GaugeValue, l.age.Seconds(), group, topic)
	}
}

// sum adds up the partitions of a topic. ok is false if one is unknown, because a partial sum would
// mislead.
func sum(partitions []lag.Partition) (total groupLag, ok bool) {
	for _, p := range partitions {
		if p.Records < 0 {
			return total, false
		}
		total.add(groupLag{p.Records, max(p.Age, 0), p.Age >= 0})
	}
	return total, true
}
