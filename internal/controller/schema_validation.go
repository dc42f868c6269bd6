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
	if !config.ValidatesSchemas(settings) {
		return nil
	}
	for b := range t.image().Brokers() {
		if !metadata.RunsOttla(b.Features) {
			return refuse(kerr.InvalidConfig, "Schema validation needs all brokers to support it, but broker %d runs Apache Kafka. "+
				"Replace it, or unregister it if it is gone.", b.ID)
		}
	}
	return nil
}

// checkBrokerValidates refuses a broker that would not enforce a topic's schema validation.
func (t *turn) checkBrokerValidates(id int32, features []metadata.FeatureRange) error {
	if metadata.RunsOttla(features) {
		return nil
	}
	for topic := range t.image().Topics() {
		if config.ValidatesSchemas(t.image().Config(metadata.TopicResource(topic.Name))) {
			return refuse(kerr.UnsupportedVersion, "broker %d runs Apache Kafka, which would accept unchecked records: "+
				"remove the settings of schema validation from topic %s", id, topic.Name)
		}
	}
	return nil
}
