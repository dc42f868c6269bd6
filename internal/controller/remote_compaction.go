package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// Compacted topics may have old segments in remote storage, which Apache Kafka does not know. Its
// brokers would take their logs for ones that have none, and lose that part. So there are no such
// topics as long as one of its brokers is registered, and none can register while there are such
// topics.

// checkTopicConfig checks all the settings that a topic would have, where c has those of nodes.
func (t *turn) checkTopicConfig(c *config.Config, settings map[string]string) error {
	if err := c.ValidateTopic(settings); err != nil {
		return err
	}
	if err := t.checkValidationSupported(settings); err != nil || !c.CompactsRemote(settings) {
		return err
	}
	if ids := t.image().ApacheBrokers(); len(ids) > 0 {
		return refuse(kerr.InvalidConfig, "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list, "+
			"as long as brokers of Apache Kafka are registered, such as %d.", ids[0])
	}
	return nil
}

// checkRemoteCompaction refuses a broker of Apache Kafka if compacted topics have data in remote
// storage.
func (t *turn) checkRemoteCompaction(id int32) error {
	for topic := range t.image().Topics() {
		if t.config.CompactsRemote(t.image().Config(metadata.TopicResource(topic.Name))) {
			return refuse(kerr.UnsupportedVersion, "broker %d runs Apache Kafka, which would lose what compacted topics have in remote storage: "+
				"copy topic %s to one without, and delete it", id, topic.Name)
		}
	}
	return nil
}
