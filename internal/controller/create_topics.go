package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// createTopics creates topics; each succeeds or fails by itself. Source: Kafka's
// ReplicationControlManager.createTopics, ControllerApis.createTopics.
func (t *turn) createTopics(req *kmsg.CreateTopicsRequest) answer {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	resp.Topics = []kmsg.CreateTopicsResponseTopic{}
	times := map[string]int{}
	for i := range req.Topics {
		times[req.Topics[i].Topic]++
	}
	dry := t.dryIf(req.ValidateOnly)
	tooMany := t.tooManyPartitions(req)
	describer := &topicDescriber{config: t.config.WithDynamic(nil, t.image().ClusterSettings())}
	answered := map[string]bool{}
	for i := range req.Topics {
		topic := &req.Topics[i]
		if answered[topic.Topic] {
			continue
		}
		answered[topic.Topic] = true
		rt := kmsg.NewCreateTopicsResponseTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor, rt.Configs = topic.Topic, -1, -1, []kmsg.CreateTopicsResponseTopicConfig{}
		err := tooMany
		if times[topic.Topic] > 1 {
			err = refuse(kerr.InvalidRequest, "Duplicate topic name.")
		}
		if err == nil {
			err = dry.createTopic(topic, &rt, describer)
		}
		if err == nil && records.IsClusterTopic(topic.Topic) && len(topic.ReplicaAssignment) == 0 {
			dry.growInternalTopics() // the broker that chose the factor may not have known all others
		}
		rt.ErrorCode, rt.ErrorMessage = codeOf(err)
		if exists := err == nil || rt.ErrorCode == kerr.TopicAlreadyExists.Code; exists && protocol.GetsForeignRecords(topic) {
			dry.emit(metadata.ForeignRecordsRecord())
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return reply(resp)
}

// tooManyPartitions returns an error if a request would create more partitions than one request
// may.
func (t *turn) tooManyPartitions(req *kmsg.CreateTopicsRequest) error {
	total, byDefault := 0, t.brokerSetting("num.partitions")
	for i := range req.Topics {
		topic := &req.Topics[i]
		switch {
		case len(topic.ReplicaAssignment) > 0:
			total += len(topic.ReplicaAssignment)
		case topic.NumPartitions > 0:
			total += int(topic.NumPartitions)
		default:
			total += byDefault
		}
	}
	if total > maxPartitionsPerRequest {
		return refuse(kerr.PolicyViolation, "Excessively large number of partitions per request.")
	}
	return nil
}

// createTopic emits one topic and describes it in rt, or returns why it cannot be created.
func (t *turn) createTopic(req *kmsg.CreateTopicsRequestTopic, rt *kmsg.CreateTopicsResponseTopic, describer *topicDescriber) error {
	if req.Topic == quorum.Topic {
		return refuse(kerr.InvalidRequest, "Creation of internal topic %s is prohibited.", quorum.Topic)
	}
	if err := checkTopicName(req.Topic); err != nil {
		return err
	}
	if t.image().TopicByName(req.Topic) != nil {
		return refuse(kerr.TopicAlreadyExists, "Topic '%s' already exists.", req.Topic)
	}
	if other := t.colliding(req.Topic); other != "" {
		return refuse(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", req.Topic, other)
	}
	if err := t.checkLetterCase(req.Topic); err != nil {
		return err
	}
	if records.IsDeadLetterTopic(req.Topic) {
		var err error
		if req, err = t.deadLetterTopicRequest(req.Topic); err != nil {
			return err
		}
	}
	settings, err := t.newTopicConfig(req)
	if err != nil {
		return err
	}
	assignment, err := t.assignment(req)
	if err != nil {
		return err
	}
	if err := t.policies().checkNewTopic(req.Topic, settings, len(assignment), len(assignment[0])); err != nil {
		return err
	}
	id, epoch, restored := protocol.Restored(req)
	if !restored {
		id = t.newID()
	} else if other := t.image().Topic(id); other != nil {
		return refuse(kerr.TopicAlreadyExists, "Topic '%s' already has id %s.", other.Name, id)
	}
	partitions := make([]*records.PartitionRecord, len(assignment))
	for i, replicas := range assignment {
		if partitions[i], err = t.newPartition(id, int32(i), replicas); err != nil {
			return err
		}
		if restored { // the leader first takes up what remote storage has
			p := partitions[i]
			p.ISR, p.LeaderEpoch, p.LeaderRecoveryState = p.ISR[:1], epoch, int8(metadata.Recovering)
		}
	}
	create := func() {
		t.emit(&records.TopicRecord{Name: req.Topic, TopicID: id})
		for _, c := range req.Configs {
			t.emit(&records.ConfigRecord{ResourceType: int8(metadata.TopicConfig), ResourceName: req.Topic, Name: c.Name, Value: c.Value})
		}
		if !restored {
			t.admitAbsent(req.Topic, partitions)
		}
		for _, p := range partitions {
			t.emit(p)
		}
	}
	if records.IsClusterTopic(req.Topic) && !records.IsDeadLetterTopic(req.Topic) { // clients decide how many of those there are
		create()
	} else if err := t.admitFor(t.topicOwner(req.Topic, settings), metadata.TopicResource(req.Topic).Object(), false, create); err != nil {
		return err
	}
	t.policies().countPartitions(req.Topic, len(partitions))
	if byDefault := req.ReplicationFactor == -1 && len(req.ReplicaAssignment) == 0; byDefault && t.awaitsBrokers() {
		t.emit(metadata.GrowingRecord(id, t.now.Add(growthPeriod)))
	}
	rt.TopicID = id
	rt.NumPartitions, rt.ReplicationFactor = int32(len(assignment)), int16(len(assignment[0]))
	rt.Configs = describer.describe(settings, t.image().DefaultMinISR(len(assignment[0])))
	return nil
}

func (t *turn) newTopicConfig(req *kmsg.CreateTopicsRequestTopic) (map[string]string, error) {
	settings := map[string]string{}
	for _, c := range req.Configs {
		if c.Value == nil {
			return nil, refuse(kerr.InvalidConfig, "Null value not supported for topic configs: %s", c.Name)
		}
		if _, twice := settings[c.Name]; twice {
			return nil, refuse(kerr.InvalidRequest, "Topic config %s is given twice.", c.Name)
		}
		settings[c.Name] = *c.Value
	}
	return settings, t.checkTopicConfig(t.config, settings)
}

// assignment returns the replicas of each partition: those in the request, or else those that place
// chooses.
func (t *turn) assignment(req *kmsg.CreateTopicsRequestTopic) ([][]int32, error) {
	if len(req.ReplicaAssignment) > 0 {
		return t.manualAssignment(req)
	}
	if req.ReplicationFactor < -1 || req.ReplicationFactor == 0 {
		return nil, refuse(kerr.InvalidReplicationFactor, "Replication factor must be larger than 0, or -1 to use the default value.")
	}
	if req.NumPartitions < -1 || req.NumPartitions == 0 {
		return nil, refuse(kerr.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	partitions, factor := int(req.NumPartitions), int(req.ReplicationFactor)
	if partitions == -1 {
		partitions = t.brokerSetting("num.partitions")
	}
	if factor == -1 {
		factor, _ = t.defaultFactor()
	}
	return t.place(partitions, factor)
}

func (t *turn) manualAssignment(req *kmsg.CreateTopicsRequestTopic) ([][]int32, error) {
	if req.ReplicationFactor != -1 {
		return nil, refuse(kerr.InvalidRequest, "A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if req.NumPartitions != -1 {
		return nil, refuse(kerr.InvalidRequest, "A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	out := make([][]int32, len(req.ReplicaAssignment))
	for _, a := range req.ReplicaAssignment {
		if a.Partition < 0 || int(a.Partition) >= len(out) || out[a.Partition] != nil {
			return nil, refuse(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence, each once; partition %d is not.", a.Partition)
		}
		if err := t.checkAssignment(a.Replicas, len(out[0])); err != nil {
			return nil, err
		}
		out[a.Partition] = a.Replicas
	}
	for _, replicas := range out {
		if len(replicas) != len(out[0]) {
			return nil, t.checkAssignment(replicas, len(out[0]))
		}
	}
	return out, nil
}

// A topicDescriber lists the configurations of new topics for the answer.
type topicDescriber struct {
	config *config.Config // with the cluster's dynamic part
	// plain has those of topics without settings of their own, by the default of
	// min.insync.replicas. Each is nil until needed.
	plain [metadata.SafeMinISR + 1][]kmsg.CreateTopicsResponseTopicConfig
}

func (d *topicDescriber) describe(settings map[string]string, minISR int) []kmsg.CreateTopicsResponseTopicConfig {
	if len(settings) == 0 && d.plain[minISR] != nil {
		return d.plain[minISR]
	}
	entries := d.config.DescribeTopic(settings, config.Describe{Defaults: map[string]int{minISRKey: minISR}})
	out := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(entries))
	for _, e := range entries {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Value, c.ReadOnly, c.Source, c.IsSensitive = e.Name, e.Value, e.ReadOnly, int8(e.Source), e.IsSensitive
		out = append(out, c)
	}
	if len(settings) == 0 {
		d.plain[minISR] = out
	}
	return out
}

// topicFor finds a topic by name, for an answer. That may repeat the error for each partition, so
// it cuts off a name that is longer than any topic's.
func (t *turn) topicFor(name string) (*metadata.Topic, error) {
	if topic := t.image().TopicByName(name); topic != nil {
		return topic, nil
	}
	return nil, refuse(kerr.UnknownTopicOrPartition, "The topic '%.249s' does not exist.", name)
}
