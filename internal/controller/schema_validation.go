package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/config"
	"ottla/internal/metadata"
)

// Brokers of Apache Kafka ignore the keys of schema validation, and would accept
// any record. So no topic can have validation while one of them is registered, and none of them can
// register while a topic has it.

// checkValidationSupported refuses settings with schema validation unless all brokers enforce it.
func (t *turn) checkValidationSupported(settings map[string]string) error {
	if ids := t.image().ApacheBrokers(); len(ids) > 0 && config.ValidatesSchemas(settings) {
		return refuse(kerr.InvalidConfig, "Schema validation needs all brokers to support it, but broker %d runs Apache Kafka. "+
			"Replace it, or unregister it if it is gone.", ids[0])
	}
	return nil
}

// checkBrokerValidates refuses a broker of Apache Kafka if a topic has schema validation.
func (t *turn) checkBrokerValidates(id int32) error {
	for topic := range t.image().Topics() {
		if config.ValidatesSchemas(t.image().Config(metadata.TopicResource(topic.Name))) {
			return refuse(kerr.UnsupportedVersion, "broker %d runs Apache Kafka, which would accept unchecked records: "+
				"remove the settings of schema validation from topic %s", id, topic.Name)
		}
	}
	return nil
}
