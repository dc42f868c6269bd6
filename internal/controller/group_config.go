package controller

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// checkGroupConfig checks all the settings that a group would have. It gets one of ottla's own keys
// only if all nodes know those: another broker would ignore the key, and another controller would
// refuse each later change of the group.
func (t *turn) checkGroupConfig(c *config.Config, group string, next map[string]string) error {
	if err := c.ValidateGroup(next); err != nil {
		return err
	}
	if err := t.checkDeadLetterName(c, group, next); err != nil {
		return err
	}
	old := t.image().Config(metadata.Resource{Type: metadata.GroupConfig, Name: group})
	for _, name := range slices.Sorted(maps.Keys(next)) {
		switch _, had := old[name]; {
		case had || !strings.HasPrefix(name, "ottla."):
		case !t.image().AllOttla():
			return refuse(kerr.InvalidConfig, "%s", t.image().WhyNotAllOttla("Keys such as "+name))
		case name == metadata.DeadLetterBuiltInKey && !t.image().AtLatestLevel():
			return refuse(kerr.InvalidConfig, "%s needs level %d of %s. Upgrade all nodes, and run `ottla cluster upgrade`.",
				name, protocol.OttlaVersionLatest, protocol.FeatureOttla)
		}
	}
	return nil
}

// checkDeadLetterName refuses a new name to which no broker would write, since the letters would
// wait and stop the queue. The topic may be created later. A stored name stays, so that the group's
// other settings can still change.
func (t *turn) checkDeadLetterName(c *config.Config, group string, next map[string]string) error {
	name := metadata.DeadLetterTopicOf(next)
	if name == "" || name == t.image().DeadLetterTopic(group) {
		return nil
	}
	if err := metadata.CheckDeadLetterName(name, c.String(metadata.DeadLetterPrefixKey)); err != nil {
		return refuse(kerr.InvalidConfig, "No dead letter could be written: %v. Choose another name, or change the prefix with `ottla config set cluster`.", err)
	}
	return nil
}

// topicOwner returns the principal that is charged for a new topic with these settings. Brokers
// create a missing dead-letter topic as themselves, but for the group that names it. A broker is a
// super user or anonymous. Other requesters cannot pass a topic off as another's. A built-in
// dead-letter topic belongs to the owner of its source.
func (t *turn) topicOwner(name string, settings map[string]string) string {
	img := t.image()
	if source := img.DeadLetterSource(name); source != nil {
		if owner := img.Owner(metadata.TopicResource(source.Name).Object()); owner != capacity.Unowned {
			return owner
		}
	}
	if settings[metadata.DeadLetterEnableKey] == "true" && (t.asker == auth.Anonymous || acl.NewRules(t.config.String("super.users"), false).IsSuper(t.asker)) {
		for group, topic := range img.DeadLetterTopics() {
			if topic != name {
				continue
			}
			if owner := img.Owner(metadata.Resource{Type: metadata.GroupConfig, Name: group}.Object()); owner != capacity.Unowned {
				return owner
			}
		}
	}
	return t.newOwner(metadata.TopicResource(name).Object())
}
