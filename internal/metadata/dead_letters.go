package metadata

import (
	"fmt"
	"iter"
	"strings"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// The settings of dead-letter topics (KIP-1191).
const (
	DeadLetterTopicKey       = "errors.deadletterqueue.topic.name"                // of a group
	DeadLetterCopyRecordKey  = "errors.deadletterqueue.copy.record.enable"        // of a group
	DeadLetterCopyHeadersKey = "ottla.deadletterqueue.copy.headers.enable"        // of a group
	DeadLetterBuiltInKey     = "ottla.deadletterqueue.builtin.enable"             // of a group
	DeadLetterEnableKey      = "errors.deadletterqueue.group.enable"              // of a topic
	DeadLetterPrefixKey      = "errors.deadletterqueue.topic.name.prefix"         // of brokers
	DeadLetterAutoCreateKey  = "errors.deadletterqueue.auto.create.topics.enable" // of brokers
)

// DeadLetterTopic returns the name in a group's settings, as brokers read it; "" if there is none.
func (img *Image) DeadLetterTopic(group string) string {
	return DeadLetterTopicOf(img.Config(Resource{GroupConfig, group}))
}

// DeadLetterTopicOf does the same for settings that are not stored yet.
func DeadLetterTopicOf(settings map[string]string) string {
	return strings.TrimSpace(settings[DeadLetterTopicKey])
}

// BuiltInDeadLetterTopics yields the topics that [records.DeadLetterTopic] has named, by name.
func (img *Image) BuiltInDeadLetterTopics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for t := range img.TopicsFrom(records.DeadLetterTopicPrefix) {
			if !strings.HasPrefix(t.Name, records.DeadLetterTopicPrefix) || records.IsDeadLetterTopic(t.Name) && !yield(t) {
				return
			}
		}
	}
}

// DeadLetterSource returns the topic whose jobs a built-in dead-letter topic holds. It returns nil
// if that does not exist, or for the name of any other topic.
func (img *Image) DeadLetterSource(name string) *Topic {
	id, ok := records.DeadLetterSource(name)
	if !ok {
		return nil
	}
	return img.Topic(id)
}

// DeadLetterTopics yields the groups that name a dead-letter topic, each with that name.
func (img *Image) DeadLetterTopics() iter.Seq2[string, string] {
	return func(yield func(group, topic string) bool) {
		for r := range img.Configs() {
			if r.Type != GroupConfig {
				continue
			}
			if topic := img.DeadLetterTopic(r.Name); topic != "" && !yield(r.Name, topic) {
				return
			}
		}
	}
}

// ReplayedGroup returns the share group whose replays keep their progress in the group name.
func (img *Image) ReplayedGroup(name string) (group string, ok bool) {
	group, ok = protocol.ReplayedGroup(name)
	return group, ok && img.DeadLetterTopic(group) != ""
}

// CheckDeadLetterName returns why no dead-letter topic can have a name, or nil. prefix is the value
// of [DeadLetterPrefixKey].
func CheckDeadLetterName(name, prefix string) error {
	if CheckTopicName(name) != nil {
		return fmt.Errorf("%.300q is not a valid topic name", name)
	}
	if !strings.HasPrefix(name, prefix) {
		return fmt.Errorf("the name of dead-letter topic %s does not begin with %.300q (%s)", name, prefix, DeadLetterPrefixKey)
	}
	return nil
}
