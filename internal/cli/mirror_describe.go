package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/mirrors"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// listedRows is how many rows a table of a mirror has without -o wide. A mirror may have thousands
// of partitions.
const listedRows = 20

// shortTable prints the first rows of a table, or all with -o wide. It prints no empty table.
func (l listing[T]) shortTable(a *app, w io.Writer, rows []T) {
	shown := rows
	if a.format != "wide" {
		shown = rows[:min(len(rows), listedRows)]
	}
	if len(shown) > 0 {
		l.table(w, shown, a.format == "wide")
	}
	if more := len(rows) - len(shown); more > 0 {
		fmt.Fprintf(w, "and %s more: add -o wide\n", humanize.Count(more))
	}
}

// secondsOrDash formats an age, which is negative if it is unknown.
func secondsOrDash(seconds float64) string {
	if seconds < 0 {
		return "-"
	}
	return behind(&seconds, false)
}

var mirrorListing = listing[mirrors.Summary]{
	columns: []column[mirrors.Summary]{
		{title: "NAME", cell: func(m mirrors.Summary) string { return m.Name }},
		{title: "STATE", cell: func(m mirrors.Summary) string { return string(m.State) }},
		{title: "TOPICS", right: true, cell: func(m mirrors.Summary) string { return humanize.Count(m.TopicCount) }},
		{title: "PARTITIONS", right: true, cell: func(m mirrors.Summary) string { return humanize.Count(m.PartitionCount) }},
		{title: "LAG", right: true, cell: func(m mirrors.Summary) string { return offset(m.Lag) }},
		{title: "BEHIND", right: true, cell: func(m mirrors.Summary) string { return secondsOrDash(m.LagSeconds) }},
		{title: "PROBLEMS", right: true, cell: func(m mirrors.Summary) string { return humanize.Count(m.ProblemCount) }},
		{title: "SOURCE", cell: func(m mirrors.Summary) string { return m.Source }},
		{title: "SOURCE CLUSTER", wide: true, cell: func(m mirrors.Summary) string { return m.SourceClusterID }},
		{title: "SINCE", wide: true, cell: func(m mirrors.Summary) string { return moment(&m.Since) }},
	},
	name:  func(m mirrors.Summary) string { return m.Name },
	empty: "no mirrors (create one: ottla mirror create NAME --source host:port --topics '.*')",
}

func (a *app) mirrorList() *cobra.Command {
	return a.leaf(leaf{
		use: "list", short: "List the mirrors with their state and lag.", example: "ottla mirror list", result: []mirrors.Summary{},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, _ []string) error {
			all, err := c.List(ctx)
			if err != nil {
				return err
			}
			var rows []mirrors.Summary
			for _, m := range all {
				rows = append(rows, m.Summary)
			}
			return mirrorListing.show(a, rows)
		}),
	})
}

// A MirrorDescribed is a mirror with its flags. It has none of the source's client properties.
type MirrorDescribed struct {
	mirrors.Mirror
	Topics            string            `json:"topics" doc:"regular expression for whole names"`
	Exclude           string            `json:"exclude"`
	Follow            []string          `json:"follow" doc:"any of settings, offsets, acls and schemas"`
	Config            map[string]string `json:"config" doc:"topic settings that override the source's"`
	ReplicationFactor int16             `json:"replication_factor" doc:"of new topics; 0 for default.replication.factor if that is set, else the source's"`
	Throttle          int64             `json:"throttle" doc:"bytes per second; 0 for none"`
	Fetchers          int32             `json:"fetchers" doc:"0 if the round trip decides"`
	SyncMillis        int64             `json:"sync_interval_ms"`
}

func describedMirror(m mirrors.Mirror) MirrorDescribed {
	s := &m.Spec
	return MirrorDescribed{
		Mirror: m, Topics: s.Topics, Exclude: s.Exclude, Follow: mirrors.Followed(s), Config: mirrors.SettingsMap(s.TopicConfig), ReplicationFactor: s.ReplicationFactor,
		Throttle: s.Rate, Fetchers: s.Fetchers, SyncMillis: cmp.Or(s.SyncMs, protocol.DefaultMirrorSyncMs),
	}
}

func (a *app) mirrorDescribe() *cobra.Command {
	var maxBehind time.Duration
	return a.leaf(leaf{
		use: "describe NAME", short: "Describe a mirror: its lag in records and in seconds, and its problems with their remedies.",
		example: "ottla mirror describe old\nottla mirror describe old -o wide          # every partition\n" +
			"ottla mirror describe old --max-behind 1m  # exit 10 if it is further behind, or has a problem",
		args: cobra.ExactArgs(1), complete: a.completeMirrors, result: MirrorDescribed{},
		flags: func(f *pflag.FlagSet) {
			f.DurationVar(&maxBehind, "max-behind", 0, "exit with code 10 if the mirror has a problem, or a partition's lag is unknown or longer than this `duration`")
		},
		run: a.withMirrors(func(ctx context.Context, c *mirrors.Client, args []string) error {
			m, err := c.Describe(ctx, args[0])
			if err != nil {
				return err
			}
			d := describedMirror(m)
			if err := a.showOne(d, m.Name, func(w io.Writer) { a.writeMirror(w, &d) }); err != nil || maxBehind == 0 {
				return err
			}
			return checkMirrorLag(&m, maxBehind)
		}),
	})
}

func checkMirrorLag(m *mirrors.Mirror, limit time.Duration) error {
	if m.ProblemCount > 0 {
		return &conditionError{fmt.Sprintf("mirror %s has %s", m.Name, humanize.Plural(m.ProblemCount, "problem"))}
	}
	if m.LagSeconds > limit.Seconds() {
		return &conditionError{fmt.Sprintf("mirror %s is %s behind, more than %s", m.Name, secondsOrDash(m.LagSeconds), humanize.Duration(limit))}
	}
	for _, p := range m.Partitions {
		if p.LagSeconds < 0 {
			return &conditionError{fmt.Sprintf("mirror %s is %s, and the lag of %s is unknown", m.Name, m.State, partitionName(p.Topic, p.Partition))}
		}
	}
	return nil
}

func (a *app) writeMirror(w io.Writer, m *MirrorDescribed) {
	fmt.Fprintf(w, "mirror %s: %s since %s, %s, %s\n", m.Name, m.State, moment(&m.Since), humanize.Plural(m.TopicCount, "topic"), humanize.Plural(m.PartitionCount, "partition"))
	topics := m.Topics
	if m.Exclude != "" {
		topics += " except " + m.Exclude
	}
	facts := [][]string{
		{"  source", m.Source + ", cluster " + m.SourceClusterID},
		{"  topics", topics},
		{"  follows", strings.Join(append([]string{"records"}, m.Follow...), ", ")},
	}
	for _, s := range m.Spec.TopicConfig {
		facts = append(facts, []string{"  sets", s.Key + "=" + s.Value})
	}
	if m.Throttle > 0 {
		facts = append(facts, []string{"  throttle", humanize.ExactRate(m.Throttle)})
	}
	writeTable(w, facts, []bool{false, false})
	if len(m.Partitions) > 0 {
		fmt.Fprintln(w)
	}
	rows := slices.Clone(m.Partitions)
	for i := range rows {
		if m.State == protocol.Paused && rows[i].Phase == protocol.PhaseMirroring { // a pause changes no phase
			rows[i].Phase = "paused"
		}
	}
	if a.format == "wide" {
		mirroredPartitionListing.shortTable(a, w, rows)
	} else {
		mirroredTopicListing.shortTable(a, w, mirroredTopics(rows))
	}
	a.writeMirrorProblems(w, &m.Mirror)
}

var mirroredPartitionListing = listing[mirrors.Partition]{
	columns: []column[mirrors.Partition]{
		{title: "TOPIC", cell: func(p mirrors.Partition) string { return p.Topic }},
		{title: "PARTITION", right: true, cell: func(p mirrors.Partition) string { return number(p.Partition) }},
		{title: "LEADER", wide: true, right: true, cell: func(p mirrors.Partition) string { return offset(int64(p.Leader)) }},
		{title: "PHASE", wide: true, cell: func(p mirrors.Partition) string { return string(p.Phase) }},
		{title: "END", right: true, cell: func(p mirrors.Partition) string { return offset(p.End) }},
		{title: "SOURCE END", right: true, cell: func(p mirrors.Partition) string { return offset(p.SourceEnd) }},
		{title: "LAG", right: true, cell: func(p mirrors.Partition) string { return offset(p.Lag) }},
		{title: "BEHIND", right: true, cell: func(p mirrors.Partition) string { return secondsOrDash(p.LagSeconds) }},
		{title: "LIMIT", wide: true, right: true, cell: func(p mirrors.Partition) string { return secondsOrDash(p.LimitSeconds) }},
		{title: "PROBLEM", wide: true, cell: func(p mirrors.Partition) string { return orDash(string(p.Problem)) }},
	},
}

// A mirroredTopic sums up the partitions of a topic. A lag is -1 if that of one is unknown.
type mirroredTopic struct {
	name                 string
	partitions, problems int
	phases               map[protocol.MirrorPhase]bool
	lag                  int64
	lagSeconds           float64
}

var mirroredTopicListing = listing[*mirroredTopic]{
	columns: []column[*mirroredTopic]{
		{title: "TOPIC", cell: func(t *mirroredTopic) string { return t.name }},
		{title: "PARTITIONS", right: true, cell: func(t *mirroredTopic) string { return humanize.Count(t.partitions) }},
		{title: "PHASE", cell: func(t *mirroredTopic) string {
			return strings.Trim(fmt.Sprint(slices.Sorted(maps.Keys(t.phases))), "[]")
		}},
		{title: "LAG", right: true, cell: func(t *mirroredTopic) string { return offset(t.lag) }},
		{title: "BEHIND", right: true, cell: func(t *mirroredTopic) string { return secondsOrDash(t.lagSeconds) }},
		{title: "PROBLEMS", right: true, cell: func(t *mirroredTopic) string { return humanize.Count(t.problems) }},
	},
}

// mirroredTopics sums up partitions that are ordered by topic. If not all topics are listed, those
// that need attention come first.
func mirroredTopics(partitions []mirrors.Partition) (topics []*mirroredTopic) {
	for _, p := range partitions {
		if len(topics) == 0 || topics[len(topics)-1].name != p.Topic {
			topics = append(topics, &mirroredTopic{name: p.Topic, phases: map[protocol.MirrorPhase]bool{}})
		}
		t := topics[len(topics)-1]
		t.partitions, t.phases[p.Phase] = t.partitions+1, true
		t.lag, t.lagSeconds = ifKnown(t.lag+p.Lag, t.lag, p.Lag), ifKnown(max(t.lagSeconds, p.LagSeconds), t.lagSeconds, p.LagSeconds)
		if p.Problem != "" {
			t.problems++
		}
	}
	if len(topics) > listedRows {
		slices.SortStableFunc(topics, func(a, b *mirroredTopic) int {
			return cmp.Or(cmp.Compare(b.problems, a.problems), cmp.Compare(uint64(b.lag), uint64(a.lag))) // an unknown lag is the largest
		})
	}
	return topics
}

// ifKnown returns what was computed from a and b, or -1 if one of those is unknown.
func ifKnown[N int64 | float64](result, a, b N) N {
	if a < 0 || b < 0 {
		return -1
	}
	return result
}

// writeMirrorProblems prints each kind of problem once, with the message of its first partition.
// With -o wide it prints every partition's.
func (a *app) writeMirrorProblems(w io.Writer, m *mirrors.Mirror) {
	if m.ProblemCount+len(m.Notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, note := range m.Notes {
		fmt.Fprintf(w, "note: %s\n", note)
	}
	for _, problem := range m.Problems {
		fmt.Fprintf(w, "problem: %s\n", problem)
	}
	names, messages := map[protocol.MirrorProblem][]string{}, map[protocol.MirrorProblem][]string{}
	for _, p := range m.Partitions {
		if name := partitionName(p.Topic, p.Partition); m.HasOwnProblem(p) {
			names[p.Problem], messages[p.Problem] = append(names[p.Problem], name), append(messages[p.Problem], name+": "+p.Message)
		}
	}
	for _, problem := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(w, "problem %s: %s\n", problem, few(names[problem]))
		for i, message := range messages[problem] {
			if i == 0 || a.format == "wide" {
				fmt.Fprintf(w, "  %s\n", message)
			}
		}
	}
}
