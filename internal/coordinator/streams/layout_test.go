package streams

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/protocol/records"
)

// join returns a topology in which 0 repartitions topic "clicks", and 1 joins that with "users".
func join(change func(first, second *records.Subtopology)) *Topology {
	first := records.Subtopology{SubtopologyID: "0", SourceTopics: []string{"clicks"}, RepartitionSinkTopics: []string{"by-user"}}
	second := records.Subtopology{
		SubtopologyID: "1", SourceTopics: []string{"users"}, RepartitionSourceTopics: []InternalTopic{{Name: "by-user"}}, StateChangelogTopics: []InternalTopic{{Name: "log"}},
		CopartitionGroups: []records.CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
	}
	if change != nil {
		change(&first, &second)
	}
	return NewTopology(&records.StreamsGroupTopologyValue{Subtopologies: []records.Subtopology{second, first}})
}

func TestLayout(t *testing.T) {
	type topics = map[string]int32
	sources := topics{"clicks": 8, "users": 3}
	for name, c := range map[string]struct {
		change func(first, second *records.Subtopology)
		topics topics
		want   string
	}{
		"no sources":     {nil, nil, "1 Source topics clicks, users are missing."},
		"a join decides": {nil, sources, "create by-user:3 log:3"},
		"all is there":   {nil, topics{"clicks": 8, "users": 3, "by-user": 3, "log": 3}, "map[0:{8 false} 1:{3 true}]"},
		"the input grew": {nil, topics{"clicks": 8, "users": 4, "by-user": 3, "log": 3}, "2 Internal topic by-user has 3 partitions, and the topology needs 4."},

		"the writer decides":    {func(_, s *records.Subtopology) { s.CopartitionGroups = nil }, sources, "create by-user:8 log:8"},
		"the writer comes last": {func(f, s *records.Subtopology) { f.SubtopologyID, s.CopartitionGroups, s.SourceTopics = "10", nil, nil }, sources, "create by-user:8 log:8"},
		"the topic decides":     {func(_, s *records.Subtopology) { s.CopartitionGroups, s.RepartitionSourceTopics[0].Partitions = nil, 2 }, sources, "create by-user:2 log:3"},
		"topic and join disagree": {func(_, s *records.Subtopology) { s.RepartitionSourceTopics[0].Partitions = 2 }, sources,
			"2 Topics that are joined need the same number of partitions, but users has 3 and by-user has 2."},
	} {
		l := join(c.change).Layout(func(topic string) int32 { return c.topics[topic] })
		got := fmt.Sprint(l.Subtopologies)
		if l.Problem != nil && l.Problem.Code == MissingInternalTopics {
			got = "create"
		} else if l.Problem != nil {
			got = fmt.Sprint(l.Problem.Code, " ", l.Problem.Detail)
		}
		for _, topic := range l.Missing {
			got += fmt.Sprintf(" %s:%d", topic.Name, topic.Partitions)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// TestRepeatedSource: answers list a task's partitions for each of its sources. If a topic counted
// as often as it is named, a heartbeat of a megabyte could have an answer of gigabytes.
func TestRepeatedSource(t *testing.T) {
	topology := join(func(_, s *records.Subtopology) { s.SourceTopics = []string{"users", "by-user", "users"} })
	if got := fmt.Sprint(topology.Sources("1"), topology.Err()); got != "[users by-user] <nil>" {
		t.Errorf("sources and error: %s", got)
	}
}

func TestInvalidTopologies(t *testing.T) {
	for want, change := range map[string]func(first, second *records.Subtopology){
		"the same id":               func(f, _ *records.Subtopology) { f.SubtopologyID = "1" },
		"reads no topic":            func(f, _ *records.Subtopology) { f.SourceTopics = nil },
		"reads topic users as well": func(f, _ *records.Subtopology) { f.SourceTopics[0] = "users" },
		"is not a valid topic name": func(f, _ *records.Subtopology) { f.SourceTopics[0] = "a b" },
		"gets no records":           func(f, _ *records.Subtopology) { f.RepartitionSinkTopics = nil },
		"belongs to the brokers":    func(_, s *records.Subtopology) { s.StateChangelogTopics[0].Name = records.TransactionTopic },
		"asks for 2 partitions":     func(_, s *records.Subtopology) { s.StateChangelogTopics[0].Partitions = 2 },
		"asks for -1 partitions":    func(_, s *records.Subtopology) { s.RepartitionSourceTopics[0].Partitions = -1 },
		"a copartition group":       func(_, s *records.Subtopology) { s.CopartitionGroups[0].SourceTopics[0] = 1 },
	} {
		topology := join(change)
		if err := topology.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if l := topology.Layout(func(string) int32 { return 1 }); l.Problem == nil || l.Missing != nil {
			t.Errorf("%s: layout %+v", want, l)
		}
	}
}
