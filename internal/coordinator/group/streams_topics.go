package group

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/streams"
	"ottla/internal/protocol/records"
)

// CreateTopics is a task: to create the internal topics of a streams group. The answer comes as a
// [Created]. A group has one such task at a time.
type CreateTopics struct {
	Group  string
	Topics []kmsg.CreateTopicsRequestTopic
	Caller any // the [Op.Caller] whose rights count
}

// Created is the answer to a [CreateTopics]. It is answered with nil. A machine that did not give
// the task ignores it.
type Created struct {
	*CreateTopics
	Failure string // why a topic was not created, for the application's log; empty if all were
}

// createTopics has the missing internal topics created, with the rights of a member.
func (g *streamsGroup) createTopics(op Op) {
	missing, c := g.look().Missing, &g.creation
	if len(missing) == 0 || c.task != nil || g.m.now.Before(c.next) {
		return
	}
	c.task = &CreateTopics{Group: g.id, Caller: op.Caller}
	for _, t := range missing {
		topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1)}
		for _, kv := range t.TopicConfigs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: kv.Key, Value: &kv.Value})
		}
		c.task.Topics = append(c.task.Topics, topic)
	}
	g.m.out.Tasks = append(g.m.out.Tasks, c.task)
}

// created ends a task. The next waits for a heartbeat interval, so that a group with many members
// does not keep the controller busy.
func (m *Machine) created(r Created) {
	if g, ok := m.group(r.Group).(*streamsGroup); ok && g.creation.task == r.CreateTopics {
		g.creation.task, g.creation.failure, g.creation.next = nil, r.Failure, m.now.Add(g.timing().heartbeatInterval)
	}
}

// readTopology returns the topology with which a member joins, or why no group could run it.
func (m *Machine) readTopology(in *kmsg.StreamsGroupHeartbeatRequestTopology) (*streams.Topology, *refusalError) {
	v := &records.StreamsGroupTopologyValue{Epoch: in.Epoch}
	for _, s := range in.Subtopologies {
		if len(s.SourceTopicRegex) > 0 {
			return nil, invalidRequest("A streams group cannot read topics by a regular expression. Name the topics, or set group.protocol=classic.")
		}
		out := records.Subtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: s.SourceTopics, RepartitionSinkTopics: s.RepartitionSinkTopics,
			StateChangelogTopics: readInternalTopics(s.StateChangelogTopics), RepartitionSourceTopics: readInternalTopics(s.RepartitionSourceTopics),
		}
		for _, c := range s.CopartitionGroups {
			out.CopartitionGroups = append(out.CopartitionGroups,
				records.CopartitionGroup{SourceTopics: c.SourceTopics, SourceTopicRegex: c.SourceTopicRegex, RepartitionSourceTopics: c.RepartitionSourceTopics})
		}
		v.Subtopologies = append(v.Subtopologies, out)
	}
	if size := len(records.Append(nil, v, 0)); size > m.settings.MaxRecordBytes {
		return nil, m.tooLarge(kerr.StreamsInvalidTopology, "topology", size)
	}
	if v.Epoch < 0 {
		return nil, refuse(kerr.StreamsInvalidTopologyEpoch, "The epoch of the topology is %d, and cannot be negative.", v.Epoch)
	}
	t := streams.NewTopology(v)
	if err := t.Err(); err != nil {
		return nil, refuse(kerr.StreamsInvalidTopology, "The topology is invalid: %.1000v.", err)
	}
	return t, nil
}

func (m *Machine) tooLarge(code *kerr.Error, what string, size int) *refusalError {
	return refuse(code, "The %s takes %d bytes, and the broker's message.max.bytes allows %d.", what, size, m.settings.MaxRecordBytes)
}

func readInternalTopics(topics []kmsg.TopicInfo) (out []streams.InternalTopic) {
	for _, t := range topics {
		topic := streams.InternalTopic{Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor}
		for _, kv := range t.Configs {
			topic.TopicConfigs = append(topic.TopicConfigs, records.TopicConfig{Key: kv.Key, Value: kv.Value})
		}
		out = append(out, topic)
	}
	return out
}
