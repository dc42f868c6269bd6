package controller

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// deadLetterSettings are those of a built-in dead-letter topic. They are stored with the topic, so
// that no default of the cluster can expire or refuse a job.
var deadLetterSettings = map[string]string{
	"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "compression.type": "producer",
	"max.message.bytes": "1073741824", "segment.bytes": "1073741824", uncleanKey: "false",
}

// deadLetterTopicRequest returns what is created in place of a request for a built-in dead-letter
// topic. Topic policies do not apply to it, so nothing but the name is taken from the request. The
// topic gets the default number of replicas, or that of its source if that is higher.
func (t *turn) deadLetterTopicRequest(name string) (*kmsg.CreateTopicsRequestTopic, error) {
	source := t.image().DeadLetterSource(name)
	if source == nil || !t.image().AtLatestLevel() {
		return nil, refuse(kerr.InvalidTopicException, "Topic '%s' is named like the dead letters of a share group, which brokers create. Choose another name.", name)
	}
	req := &kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: -1}
	for _, key := range slices.Sorted(maps.Keys(deadLetterSettings)) {
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(deadLetterSettings[key])})
	}
	byDefault, err := t.assignment(req)
	if err != nil {
		return nil, err
	}
	first := source.Partition(0)
	if factor := len(first.Replicas) - len(first.Adding); factor > len(byDefault[0]) {
		req.ReplicationFactor = int16(factor)
	}
	return req, nil
}

// deleteDeadLetterTopics deletes the built-in dead-letter topics of a topic that is being deleted.
// Their jobs are that topic's records, and no ACL would be left to decide who may read them.
func (t *turn) deleteDeadLetterTopics(source *metadata.Topic) {
	for _, topic := range slices.Collect(t.image().BuiltInDeadLetterTopics()) {
		if id, _ := records.DeadLetterSource(topic.Name); id == source.ID {
			t.emit(&records.RemoveTopicRecord{TopicID: topic.ID})
			t.deleteDeadLetterTopics(topic) // a share group may have read it
		}
	}
}

// copyWholeJobs adds to the next settings of a group that a dead-letter topic which is newly named
// gets whole jobs. The keys are stored rather than defaults, because the readers of a topic that
// was named earlier must not begin to see payloads. named are the keys in the request, including
// those that it deletes.
func (t *turn) copyWholeJobs(group string, next map[string]string, named map[string]bool) {
	img := t.image()
	if !img.AtLatestLevel() {
		return
	}
	isOpen := func(key string) bool {
		_, isSet := next[key]
		return !isSet && !named[key]
	}
	name := metadata.DeadLetterTopicOf(next)
	isNew := name != "" && name != img.DeadLetterTopic(group)
	if isNew && isOpen(metadata.DeadLetterCopyRecordKey) {
		next[metadata.DeadLetterCopyRecordKey] = "true"
	}
	switch copiesRecords := t.config.Group(next).Bool(metadata.DeadLetterCopyRecordKey); {
	case copiesRecords && isNew && isOpen(metadata.DeadLetterCopyHeadersKey):
		next[metadata.DeadLetterCopyHeadersKey] = "true"
	case !copiesRecords && named[metadata.DeadLetterCopyRecordKey] && !named[metadata.DeadLetterCopyHeadersKey]:
		// A client of Kafka turns the copies off by Kafka's key alone.
		delete(next, metadata.DeadLetterCopyHeadersKey)
	}
}
