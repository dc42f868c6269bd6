//go:build slow

package acceptance

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// createdConfig prints one config of a CreateTopics answer: its value, and its source as the number
// of Kafka's ConfigSource.
func createdConfig(ct kmsg.CreateTopicsResponseTopic, name string) string {
	for _, c := range ct.Configs {
		if c.Name == name {
			return fmt.Sprintf("%s from %d", *c.Value, c.Source)
		}
	}
	return "absent"
}

func TestCreateTopics(t *testing.T) {
	g := underTest(t, ottla.Config{})
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"validate only": func(t *testing.T, w *wire, topic string) {
			req := createTopicsOf(newTopic(topic + "-new"))
			req.ValidateOnly, req.Topics[0].NumPartitions = true, 3
			ct := call[*kmsg.CreateTopicsResponse](w, req).Topics[0]
			equal(t, "answer", words(errorName(ct.ErrorCode), ct.NumPartitions, ct.ReplicationFactor), "NONE 3 1")
			equal(t, "Metadata", metadataCode(w, topic+"-new"), "UNKNOWN_TOPIC_OR_PARTITION")
		},
		"defaults": func(t *testing.T, w *wire, topic string) {
			ct := newTopic(topic + "-new")
			ct.NumPartitions, ct.ReplicationFactor = -1, -1
			answer := w.createTopics(ct)[0]
			equal(t, "answer", fmt.Sprint(answer.NumPartitions, answer.ReplicationFactor), "1 1")
			equal(t, "retention.ms", createdConfig(answer, "retention.ms"), "604800000 from 5")
			equal(t, "cleanup.policy", createdConfig(answer, "cleanup.policy"), "delete from 5")
		},
		"configs": func(t *testing.T, w *wire, topic string) {
			answer := w.createTopics(with(newTopic(topic+"-new"), topicConfig("retention.ms", "1000"), topicConfig("cleanup.policy", "compact")))[0]
			equal(t, "retention.ms", createdConfig(answer, "retention.ms"), "1000 from 1")
			equal(t, "cleanup.policy", createdConfig(answer, "cleanup.policy"), "compact from 1")
			equal(t, "max.message.bytes", createdConfig(answer, "max.message.bytes"), "1048588 from 5")
		},
		"assignment": func(t *testing.T, w *wire, topic string) {
			ct := newTopic(topic + "-new")
			ct.NumPartitions, ct.ReplicationFactor = -1, -1
			for p := range int32(3) {
				a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
				a.Partition, a.Replicas = p, []int32{1}
				ct.ReplicaAssignment = append(ct.ReplicaAssignment, a)
			}
			answer := w.createTopics(ct)[0]
			equal(t, "answer", fmt.Sprint(answer.NumPartitions, answer.ReplicationFactor), "3 1")
			for _, p := range metadataOf(w, ct.Topic).Partitions {
				equal(t, "partition", fmt.Sprint(p.Leader, p.Replicas, p.ISR, p.LeaderEpoch), "1 [1] [1] 0")
			}
		},
		"assignment beside a count": func(t *testing.T, w *wire, topic string) {
			ct := newTopic(topic + "-new")
			a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			a.Replicas = []int32{1}
			ct.ReplicaAssignment = append(ct.ReplicaAssignment, a)
			equal(t, "answer", errorName(call[*kmsg.CreateTopicsResponse](w, createTopicsOf(ct)).Topics[0].ErrorCode), "INVALID_REQUEST")
		},
		"assignment with a hole": func(t *testing.T, w *wire, topic string) {
			ct := newTopic(topic + "-new")
			ct.NumPartitions, ct.ReplicationFactor = -1, -1
			a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
			a.Partition, a.Replicas = 1, []int32{1}
			ct.ReplicaAssignment = append(ct.ReplicaAssignment, a)
			equal(t, "answer", errorName(call[*kmsg.CreateTopicsResponse](w, createTopicsOf(ct)).Topics[0].ErrorCode), "INVALID_REPLICA_ASSIGNMENT")
		},
		"topic id": func(t *testing.T, w *wire, topic string) {
			answer := w.createTopics(newTopic(topic + "-new"))[0]
			if answer.TopicID == [16]byte{} || answer.TopicID != metadataOf(w, topic+"-new").TopicID {
				t.Errorf("CreateTopics says id %x, Metadata %x", answer.TopicID, metadataOf(w, topic+"-new").TopicID)
			}
		},
	})
}

func TestDeleteTopics(t *testing.T) {
	g := underTest(t, ottla.Config{})
	byID := func(id [16]byte) *kmsg.DeleteTopicsRequest {
		dt := kmsg.NewDeleteTopicsRequestTopic()
		dt.TopicID = id
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Version, req.TimeoutMillis, req.Topics = 6, 30_000, []kmsg.DeleteTopicsRequestTopic{dt}
		return req
	}
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"by id, then created anew": func(t *testing.T, w *wire, topic string) {
			old := metadataOf(w, topic).TopicID
			w.produce(topic, newBatch("old").bytes())
			answer := call[*kmsg.DeleteTopicsResponse](w, byID(old)).Topics[0]
			if errorName(answer.ErrorCode) != none || answer.TopicID != old || answer.Topic == nil || *answer.Topic != topic {
				t.Errorf("answer %+v", answer)
			}
			await(t, "UNKNOWN_TOPIC_OR_PARTITION", func() string { return metadataCode(w, topic) })
			equal(t, "Fetch of the old id", errorName(fetchCode(call[*kmsg.FetchResponse](w, fetchByID(old, 0)))), "UNKNOWN_TOPIC_ID")
			equal(t, "once more", errorName(call[*kmsg.DeleteTopicsResponse](w, byID(old)).Topics[0].ErrorCode), "UNKNOWN_TOPIC_ID")
			created := w.createTopics(newTopic(topic))[0]
			if created.TopicID == old {
				t.Error("the new topic has the id of the deleted one")
			}
			equal(t, "end of the new topic", fmt.Sprint(w.endOffset(topic)), "0")
			equal(t, "Fetch of the old id", errorName(fetchCode(call[*kmsg.FetchResponse](w, fetchByID(old, 0)))), "UNKNOWN_TOPIC_ID")
		},
		"by name": func(t *testing.T, w *wire, topic string) {
			answer := call[*kmsg.DeleteTopicsResponse](w, deleteTopicsOf(topic)).Topics[0]
			equal(t, "answer", errorName(answer.ErrorCode), none)
			if answer.TopicID == [16]byte{} {
				t.Error("the answer has no topic id")
			}
			await(t, "UNKNOWN_TOPIC_OR_PARTITION", func() string { return outcome(w, produceOf(topic, newBatch("v").bytes()), produceCode) })
		},
	})
}

func TestDeleteTopicsDisabled(t *testing.T) {
	b := start(t, ottla.Config{Properties: map[string]string{"delete.topic.enable": "false"}})
	w := dial(t, b.Addr())
	w.createTopics(newTopic("kept"))
	equal(t, "answer", errorName(call[*kmsg.DeleteTopicsResponse](w, deleteTopicsOf("kept")).Topics[0].ErrorCode), "TOPIC_DELETION_DISABLED")
	equal(t, "topic", metadataCode(w, "kept"), none)
}

func TestCreatePartitions(t *testing.T) {
	g := underTest(t, ottla.Config{})
	code := func(r *kmsg.CreatePartitionsResponse) int16 { return r.Topics[0].ErrorCode }
	assigned := func(topic string, count int32, replicas ...[]int32) *kmsg.CreatePartitionsRequest {
		req := createPartitionsOf(topic, count)
		for _, of := range replicas {
			a := kmsg.NewCreatePartitionsRequestTopicAssignment()
			a.Replicas = of
			req.Topics[0].Assignment = append(req.Topics[0].Assignment, a)
		}
		return req
	}
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"more": func(t *testing.T, w *wire, topic string) {
			w.produce(topic, newBatch("kept").bytes())
			equal(t, "answer", outcome(w, createPartitionsOf(topic, 3), code), none)
			await(t, "3", func() string { return fmt.Sprint(len(metadataOf(w, topic).Partitions)) })
			equal(t, "end of partition 0", fmt.Sprint(w.endOffset(topic)), "1")
		},
		"validate only": func(t *testing.T, w *wire, topic string) {
			req := createPartitionsOf(topic, 3)
			req.ValidateOnly = true
			equal(t, "answer", outcome(w, req, code), none)
			equal(t, "partitions", fmt.Sprint(len(metadataOf(w, topic).Partitions)), "1")
		},
		"assignment": func(t *testing.T, w *wire, topic string) {
			equal(t, "one too few", outcome(w, assigned(topic, 3, []int32{1}), code), "INVALID_REPLICA_ASSIGNMENT")
			equal(t, "unknown broker", outcome(w, assigned(topic, 2, []int32{99}), code), "INVALID_REPLICA_ASSIGNMENT")
			equal(t, "right", outcome(w, assigned(topic, 2, []int32{1}), code), none)
		},
		"unknown topic": func(t *testing.T, w *wire, topic string) {
			equal(t, "answer", outcome(w, createPartitionsOf(topic+"-not", 3), code), "UNKNOWN_TOPIC_OR_PARTITION")
		},
	})
}

// TestMetadata asks for topics by name, by id, and for all of them.
func TestMetadata(t *testing.T) {
	w := dial(t, underTest(t, ottla.Config{}).addr)
	topic := topicName("metadata", 0)
	w.createTopics(newTopic(topic))
	id := metadataOf(w, topic).TopicID
	ask := func(version int16, topics ...kmsg.MetadataRequestTopic) []kmsg.MetadataResponseTopic {
		req := kmsg.NewPtrMetadataRequest()
		req.Version, req.Topics = version, topics
		return call[*kmsg.MetadataResponse](w, req).Topics
	}
	describe := func(mt kmsg.MetadataResponseTopic) string {
		name := "null"
		if mt.Topic != nil {
			name = *mt.Topic
		}
		return words(errorName(mt.ErrorCode), name, len(mt.Partitions), mt.IsInternal)
	}
	byID := func(id [16]byte) kmsg.MetadataRequestTopic {
		mt := kmsg.NewMetadataRequestTopic()
		mt.TopicID = id
		return mt
	}
	equal(t, "by id", describe(ask(13, byID(id))[0]), words(none, topic, 1, false))
	unnamed := byID(id)
	unnamed.Topic = new(string)
	equal(t, "by id, as Java consumers ask that subscribe to a regular expression", describe(ask(13, unnamed)[0]), words(none, topic, 1, false))
	equal(t, "by an unknown id", describe(ask(13, byID([16]byte{1, 2, 3}))[0]), "UNKNOWN_TOPIC_ID null 0 false")
	for _, version := range []int16{1, 4, 9, 12} {
		all := ask(version)
		i := slices.IndexFunc(all, func(mt kmsg.MetadataResponseTopic) bool { return *mt.Topic == topic })
		if i < 0 {
			t.Fatalf("all topics, v%d: %s is not among %d", version, topic, len(all))
		}
		equal(t, fmt.Sprintf("among all, v%d", version), describe(all[i]), words(none, topic, 1, false))
	}
	p := metadataOf(w, topic).Partitions[0]
	equal(t, "partition", words(errorName(p.ErrorCode), p.Partition, p.Leader, p.Replicas, p.ISR, p.OfflineReplicas), "NONE 0 1 [1] [1] []")
}

func TestAutoTopicCreation(t *testing.T) {
	g := underTest(t, ottla.Config{})
	w := dial(t, g.addr)
	ask := func(topic string, allow bool) string {
		req := kmsg.NewPtrMetadataRequest()
		req.Version, req.AllowAutoTopicCreation = 12, allow
		mt := kmsg.NewMetadataRequestTopic()
		mt.Topic = &topic
		req.Topics = []kmsg.MetadataRequestTopic{mt}
		return outcome(w, req, func(r *kmsg.MetadataResponse) int16 { return r.Topics[0].ErrorCode })
	}
	topic := topicName("auto", 0)
	equal(t, "not allowed by the client", ask(topic, false), "UNKNOWN_TOPIC_OR_PARTITION")
	await(t, none, func() string { return ask(topic, true) })
	equal(t, "illegal name", ask("a/b", true), "INVALID_TOPIC_EXCEPTION")
	equal(t, "partitions", fmt.Sprint(len(metadataOf(w, topic).Partitions)), "1")
	w.awaitLeader(topic)
	equal(t, "first offset", fmt.Sprint(w.produce(topic, newBatch("v").bytes())), "0")
	if g.apache {
		return
	}
	off := start(t, ottla.Config{Properties: map[string]string{"auto.create.topics.enable": "false"}})
	w = dial(t, off.Addr())
	equal(t, "not allowed by the broker", ask(topic, true), "UNKNOWN_TOPIC_OR_PARTITION")
	equal(t, "and not made", ask(topic, true), "UNKNOWN_TOPIC_OR_PARTITION")
}
