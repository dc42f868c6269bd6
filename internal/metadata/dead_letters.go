package metadata

import (
	"fmt"
	"iter"
	"strings"

	"ottla/internal/protocol"
)

// The settings of dead-letter topics (KIP-1191).
const (
	DeadLetterTopicKey      = "errors.deadletterqueue.topic.name"                // of a group
	DeadLetterEnableKey     = "errors.deadletterqueue.group.enable"              // of a topic
	DeadLetterPrefixKey     = "errors.deadletterqueue.topic.name.prefix"         // of brokers
	DeadLetterAutoCreateKey = "errors.deadletterqueue.auto.create.topics.enable" // of brokers
)

// DeadLetterTopic returns the name in a group's settings, as brokers read it; "" if there is none.
func (img *Image) DeadLetterTopic(group string) string {
	return strings.TrimSpace(img.Config(Resource{GroupConfig, group})[DeadLetterTopicKey])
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
