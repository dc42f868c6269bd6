package streams

import (
	"cmp"
	"fmt"
	"slices"

	"ottla/internal/base/humanize"
	"ottla/internal/protocol/records"
)

// The codes of what a heartbeat's answer says about the group. Source: Kafka's
// StreamsGroupHeartbeatResponse.Status.
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// A Problem keeps an application from running.
type Problem struct {
	Code   int8   // MissingSourceTopics, IncorrectlyPartitionedTopics or MissingInternalTopics
	Detail string // for the application's log
}

// A Layout is a topology applied to the topics of a cluster.
type Layout struct {
	// Problem is nil if the application can run. Otherwise there are no tasks.
	Problem *Problem
	// Missing are the topics to create, each with its number of partitions.
	Missing []InternalTopic
	// Subtopologies has the tasks, by the id of their subtopology.
	Subtopologies map[string]Subtopology
}

// A Subtopology is a part of an application as an assignor sees it.
type Subtopology struct {
	Tasks    int32 // their partitions count from 0
	Stateful bool  // its tasks have changelogs
}

// Has reports whether a task exists.
func (l *Layout) Has(t Task) bool {
	return t.Partition >= 0 && t.Partition < l.Subtopologies[t.Subtopology].Tasks
}

// Layout finds the tasks of a topology, and the number of partitions of its internal topics.
// existing returns the number of partitions of a topic, and 0 if there is no such topic.
// Source: the InternalTopicManager of Apache's group coordinator.
func (t *Topology) Layout(existing func(topic string) int32) Layout {
	if t.invalid != nil {
		return misfit("The topology is invalid: %v.", t.invalid)
	}
	if missing := t.missingSources(existing); len(missing) > 0 {
		return Layout{Problem: &Problem{MissingSourceTopics, "Source topics " + some(missing) + " are missing."}}
	}
	c := counts{existing, t.repartitionCounts(existing)}
	subtopologies := map[string]Subtopology{}
	for i := range t.Record.Subtopologies {
		s := &t.Record.Subtopologies[i]
		for _, g := range s.CopartitionGroups {
			if err := c.copartition(s, g); err != nil {
				return misfit("Topics that are joined need the same number of partitions, but %v.", err)
			}
		}
		tasks := int32(0)
		for _, topic := range t.sources[s.SubtopologyID] {
			tasks = max(tasks, c.of(topic))
		}
		for _, topic := range s.StateChangelogTopics {
			c.needed[topic.Name] = tasks
		}
		subtopologies[s.SubtopologyID] = Subtopology{tasks, len(s.StateChangelogTopics) > 0}
	}
	var missing []InternalTopic
	for _, topic := range t.internalTopics() {
		topic.Partitions = c.needed[topic.Name]
		if has := existing(topic.Name); has == 0 {
			missing = append(missing, topic)
		} else if has != topic.Partitions {
			return misfit("Internal topic %s has %d partitions, and the topology needs %d.", topic.Name, has, topic.Partitions)
		}
	}
	if len(missing) > 0 {
		return Layout{Problem: &Problem{MissingInternalTopics, "Internal topics are missing: " + some(names(missing))}, Missing: missing}
	}
	return Layout{Subtopologies: subtopologies}
}

func misfit(format string, args ...any) Layout {
	return Layout{Problem: &Problem{IncorrectlyPartitionedTopics, fmt.Sprintf(format, args...)}}
}

// some names the first few topics, and counts the others.
func some(topics []string) string { return humanize.Few(topics, 3) }

func (t *Topology) missingSources(existing func(topic string) int32) (missing []string) {
	for _, s := range t.Record.Subtopologies {
		for _, topic := range s.SourceTopics {
			if existing(topic) == 0 {
				missing = append(missing, topic)
			}
		}
	}
	slices.Sort(missing)
	return missing
}

// internalTopics returns each internal topic once, by name.
func (t *Topology) internalTopics() (all []InternalTopic) {
	for _, s := range t.Record.Subtopologies {
		all = append(append(all, s.RepartitionSourceTopics...), s.StateChangelogTopics...)
	}
	slices.SortStableFunc(all, func(a, b InternalTopic) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b InternalTopic) bool { return a.Name == b.Name })
}

// maxRounds bounds the work of repartitionCounts. Kafka Streams numbers its subtopologies mostly in
// the direction of the records, and only a step against that direction takes another round.
const maxRounds = 64

// repartitionCounts returns the number of partitions of the repartition topics. Unless a topic
// names its own, it gets as many as the widest topic that its writer reads.
func (t *Topology) repartitionCounts(existing func(topic string) int32) map[string]int32 {
	needed := map[string]int32{}
	for _, s := range t.Record.Subtopologies {
		for _, topic := range s.RepartitionSourceTopics {
			needed[topic.Name] = topic.Partitions
		}
	}
	waiting := slices.Clone(t.Record.Subtopologies)
	for range maxRounds {
		waiting = slices.DeleteFunc(waiting, func(s records.Subtopology) bool {
			widest := int32(0)
			for _, topic := range s.SourceTopics {
				widest = max(widest, existing(topic))
			}
			for _, topic := range s.RepartitionSourceTopics {
				widest = max(widest, needed[topic.Name])
			}
			for _, topic := range s.RepartitionSinkTopics {
				needed[topic] = cmp.Or(needed[topic], widest)
			}
			return widest > 0
		})
	}
	return needed
}

// counts are numbers of partitions, by topic.
type counts struct {
	existing func(topic string) int32
	needed   map[string]int32 // of internal topics
}

func (c counts) of(topic string) int32 { return cmp.Or(c.existing(topic), c.needed[topic]) }

// copartition gives the same number of partitions to topics that are joined. Source topics decide,
// and repartition topics that name a number. Without those, the widest topic does.
func (c counts) copartition(s *records.Subtopology, g records.CopartitionGroup) error {
	var fixed []string
	for _, i := range g.SourceTopics {
		fixed = append(fixed, s.SourceTopics[i])
	}
	n := int32(0)
	for _, i := range g.RepartitionSourceTopics {
		topic := s.RepartitionSourceTopics[i]
		n = max(n, c.of(topic.Name))
		if topic.Partitions > 0 {
			fixed = append(fixed, topic.Name)
		}
	}
	for _, topic := range fixed {
		if n = c.of(fixed[0]); c.of(topic) != n {
			return fmt.Errorf("%s has %d and %s has %d", fixed[0], n, topic, c.of(topic))
		}
	}
	for _, i := range g.RepartitionSourceTopics {
		c.needed[s.RepartitionSourceTopics[i].Name] = n
	}
	return nil
}
