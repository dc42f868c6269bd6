package admin

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A Topic is a topic as `topic list` prints it.
type Topic struct {
	Name            string  `json:"name"`
	ID              string  `json:"id"`
	Internal        bool    `json:"internal"`
	Partitions      int     `json:"partitions"`
	Replicas        int     `json:"replicas" doc:"of its first partition"`
	UnderReplicated int     `json:"under_replicated" doc:"partitions with a replica that is out of sync, and is not being added"`
	Reassigning     int     `json:"reassigning" doc:"partitions to which a reassignment is adding a replica"`
	Offline         int     `json:"offline" doc:"partitions without a responsive leader"`
	Bytes           int64   `json:"bytes" doc:"of its replicas on the brokers' disks; -1 if unknown"`
	RemoteBytes     int64   `json:"remote_bytes" doc:"of its records in the object store"`
	In              float64 `json:"in" doc:"bytes produced per second, as last measured by the leaders"`
	Out             float64 `json:"out" doc:"bytes consumed per second"`
	TopicUse
}

// IsInternal reports whether a topic is the cluster's own. Lists and patterns leave such a topic
// out. Brokers flag only some of them.
func IsInternal(t kadm.TopicDetail) bool { return t.IsInternal || records.IsClusterTopic(t.Topic) }

// inNumbers counts what the metadata has of a topic, and what the brokers have said.
func inNumbers(t kadm.TopicDetail, said *leaders) Topic {
	r := Topic{Name: t.Topic, ID: ID(t.ID), Internal: IsInternal(t), Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas()}
	for _, d := range t.Partitions {
		p := said.corrected(d)
		if p.isOffline() || p.Silent {
			r.Offline++
		}
		if len(p.OutOfSync()) > 0 {
			r.UnderReplicated++
		}
		if len(p.Adding) > 0 {
			r.Reassigning++
		}
	}
	return r
}

// TopicsWithoutSizes is [Cluster.Topics] for a user who may not describe the cluster.
func TopicsWithoutSizes(topics []kadm.TopicDetail) (rows []Topic) {
	for _, t := range topics {
		row := inNumbers(t, new(leaders))
		row.Bytes = -1
		rows = append(rows, row)
	}
	return rows
}

// ID prints an id as Kafka does; kadm has slashes in it.
func ID(id kadm.TopicID) string { return uuid.UUID(id).String() }

// A TopicDetail is a topic as `topic describe` prints it.
type TopicDetail struct {
	Name          string            `json:"name"`
	ID            string            `json:"id"`
	Internal      bool              `json:"internal"`
	Partitions    []Partition       `json:"partitions"`
	Configs       map[string]string `json:"configs" doc:"the topic's configuration overrides"`
	ConfigsDenied bool              `json:"configs_denied,omitempty" doc:"configs is empty because the user lacks the DESCRIBE_CONFIGS permission"`
	Groups        []TopicGroup      `json:"groups" doc:"that read it, as far as the user may describe them; null if unknown"`
	TopicUse
}

// A Partition is a partition as `topic describe` and `partition list` print it.
type Partition struct {
	Topic       string  `json:"topic"`
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader" doc:"-1 if there is none"`
	Silent      bool    `json:"leader_silent" doc:"the leader does not respond"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Offline     []int32 `json:"offline_replicas" doc:"their broker is fenced, their log directory has failed, or they cannot be opened"`
	Adding      []int32 `json:"adding_replicas" doc:"that a reassignment is adding"`
	MinISR      int     `json:"min_isr" doc:"min.insync.replicas; 0 if unknown, or if all replicas are in sync"`
	Lag         int64   `json:"lag" doc:"largest lag of a replica, in records; -1 if unknown"`
	Start       int64   `json:"start_offset" doc:"-1 if unknown"`
	End         int64   `json:"end_offset" doc:"-1 if unknown"`
	In          float64 `json:"in" doc:"bytes produced per second, as last measured by the leader"`
	Out         float64 `json:"out" doc:"bytes consumed per second"`
}

// OutOfSync returns the brokers whose replicas make the partition under-replicated.
func (p Partition) OutOfSync() []int32 { return metadata.OutOfSync(p.Replicas, p.ISR, p.Adding) }

func (p Partition) isOffline() bool { return p.Leader < 0 || slices.Contains(p.Offline, p.Leader) }

// IsTroubled reports whether anything is wrong with the partition or one of its replicas.
func (p Partition) IsTroubled() bool {
	state := p.State()
	return state != "ok" && state != "reassigning" || len(p.Offline) > 0
}

// State returns the state of a partition in a word. The leader of a silent one does not answer.
func (p Partition) State() string {
	switch inSync, wanted := len(p.ISR), min(p.MinISR, len(p.Replicas)); {
	case p.isOffline():
		return "offline"
	case p.Silent:
		return "silent"
	case inSync < wanted:
		return "under-min-isr"
	case len(p.OutOfSync()) == 0 && len(p.Adding) > 0:
		return "reassigning"
	case len(p.OutOfSync()) == 0:
		return "ok"
	case inSync == wanted:
		return "at-min-isr"
	}
	return "under-replicated"
}

// Offsets lists the partitions of topics with their offsets, sorted. An offset is -1 if no broker
// answers for it.
func Offsets(ctx context.Context, adm *kadm.Client, topics []kadm.TopicDetail) []Partition {
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	if len(names) == 0 {
		return nil
	}
	starts, _ := adm.ListStartOffsets(ctx, names...) // without a leader, a partition has no offsets
	ends, _ := adm.ListEndOffsets(ctx, names...)
	known := func(offsets kadm.ListedOffsets, topic string, partition int32) int64 {
		if o, ok := offsets.Lookup(topic, partition); ok && o.Err == nil {
			return o.Offset
		}
		return -1
	}
	var rows []Partition
	for _, t := range topics {
		for _, p := range t.Partitions.Sorted() {
			rows = append(rows, Partition{
				Topic: t.Topic, Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
				Replicas: filled(p.Replicas), ISR: filled(p.ISR), Offline: filled(p.OfflineReplicas), Adding: []int32{},
				Lag: -1, Start: known(starts, t.Topic, p.Partition), End: known(ends, t.Topic, p.Partition),
			})
		}
	}
	return rows
}

// filled returns a list that is not nil, which JSON would print as null.
func filled[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// DescribeTopics returns topics with their partitions and settings, in the same order. It leaves
// out a topic that was deleted since it was listed.
func (c *Cluster) DescribeTopics(ctx context.Context, topics []kadm.TopicDetail) ([]TopicDetail, error) {
	details := []TopicDetail{}
	usesOf := c.askUses(ctx, topics)
	rows := c.Partitions(ctx, topics)
	uses := usesOf()
	for some := range slices.Chunk(topics, TopicsPerRequest) {
		configs, err := c.topicConfigs(ctx, some)
		if err != nil {
			return nil, err
		}
		for _, t := range some {
			d := TopicDetail{Name: t.Topic, ID: ID(t.ID), Internal: IsInternal(t), Configs: map[string]string{}, Partitions: rows[:len(t.Partitions)]}
			rows = rows[len(t.Partitions):]
			uses.addTo(&d)
			switch err := d.setConfigs(configs[t.Topic]); {
			case err == nil:
				details = append(details, d)
			case !errors.Is(err, kerr.UnknownTopicOrPartition):
				return nil, err
			}
		}
	}
	return details, nil
}

// TopicsPerRequest is for the settings of how many topics a request asks at most. Each has about 40
// settings, and brokers refuse a request whose response could take too much memory.
const TopicsPerRequest = 500

// topicConfigs describes the settings of topics, by name. Unlike kadm, it does not fail as a whole
// if one topic is denied.
func (c *Cluster) topicConfigs(ctx context.Context, topics []kadm.TopicDetail) (map[string]kmsg.DescribeConfigsResponseResource, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Topic})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, Failed("describe the settings of topics", err, "", "")
	}
	byName := make(map[string]kmsg.DescribeConfigsResponseResource, len(resp.Resources))
	for _, r := range resp.Resources {
		byName[r.ResourceName] = r
	}
	return byName, nil
}

// setConfigs takes over the topic's overrides. It returns the broker's error, unless that is a
// denial.
func (d *TopicDetail) setConfigs(r kmsg.DescribeConfigsResponseResource) error {
	err := kerr.ErrorForCode(r.ErrorCode)
	if d.ConfigsDenied = errors.Is(err, kerr.TopicAuthorizationFailed); d.ConfigsDenied {
		return nil
	}
	for _, s := range r.Configs {
		if s.Source == kmsg.ConfigSourceDynamicTopicConfig {
			d.Configs[s.Name] = deref(s.Value)
		}
	}
	return Failed("describe topic "+d.Name, err, deref(r.ErrorMessage), "")
}

// Topics returns topics in numbers, in the same order.
func (c *Cluster) Topics(ctx context.Context, topics []kadm.TopicDetail) ([]Topic, error) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return nil, Failed("list brokers", err, "", "")
	}
	usesOf := c.askUses(ctx, topics)
	said := c.leaders(ctx, brokers.NodeIDs())
	uses := usesOf()
	c.useErr = uses.err
	onDisk, others := c.diskBytes(ctx, topics), said.byTopic()
	var rows []Topic
	for _, t := range topics {
		row := inNumbers(t, said)
		row.TopicUse = uses.of(row.ID)
		sum := others[t.Topic]
		row.RemoteBytes, row.In, row.Out, row.Bytes = sum.RemoteBytes, sum.In, sum.Out, -1
		if n, known := onDisk[t.Topic]; known {
			row.Bytes = n
		}
		rows = append(rows, row)
	}
	return rows, nil
}
