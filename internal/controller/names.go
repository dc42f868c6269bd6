package controller

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
)

// checkTopicName refuses a name that no topic can have.
func checkTopicName(name string) error {
	if err := metadata.CheckTopicName(name); err != nil {
		return refuse(kerr.InvalidTopicException, "Topic name is invalid: %v", err)
	}
	return nil
}

// colliding returns an existing topic whose name differs from name only in '.' and '_', or "".
// Names of metrics cannot tell the two apart. It looks only at topics with the same beginning, up
// to the first '.' or '_'.
func (t *turn) colliding(name string) string {
	i := strings.IndexAny(name, "._")
	if i < 0 {
		return ""
	}
	prefix, key := name[:i], strings.ReplaceAll(name, ".", "_")
	for topic := range t.image().TopicsFrom(prefix) {
		if !strings.HasPrefix(topic.Name, prefix) {
			return ""
		}
		if topic.Name != name && len(topic.Name) == len(name) && strings.ReplaceAll(topic.Name, ".", "_") == key {
			return topic.Name
		}
	}
	return ""
}

// checkLetterCase refuses a name that differs from an existing topic's only in letter case, if a
// broker's file system would give the partitions of both the same directories. Any broker counts,
// because replicas move.
func (t *turn) checkLetterCase(name string) error {
	for b := range t.image().Brokers() {
		if !b.IgnoresCase() {
			continue
		}
		for topic := range t.image().Topics() {
			if len(topic.Name) == len(name) && strings.EqualFold(topic.Name, name) {
				return refuse(kerr.InvalidTopicException, "Topic '%s' differs from an existing topic only in letter case, which the file system of broker %d ignores.", name, b.ID)
			}
		}
		break
	}
	return nil
}
