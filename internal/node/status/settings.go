package status

import (
	"ottla/internal/auth"
	"ottla/internal/broker/hosting"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// findFaultySettings returns [health.Facts].Settings, by a broker's configuration.
func (r *Reporter) findFaultySettings(img *metadata.Image, c *config.Config) (faulty health.FaultySettings) {
	for group, topic := range img.DeadLetterTopics() {
		owner := img.Owner(metadata.Resource{Type: metadata.GroupConfig, Name: group}.Object())
		if err := hosting.CheckDeadLetterTopic(img, c, topic); err != nil {
			faulty.DeadLetters = append(faulty.DeadLetters, health.UnusableDeadLetterTopic{Group: group, Why: err})
		} else if r.o.Authorizer.DeniesOwner(img, owner, auth.Write, topic) {
			faulty.Unpermitted = append(faulty.Unpermitted, health.Unpermitted{Name: group, Owner: owner, Topic: topic})
		}
	}
	if img.TableCount() == 0 || !r.o.Authorizer.Enabled() {
		return faulty
	}
	for topic := range img.Topics() {
		table := img.Table(protocol.TableName(topic.Name))
		if table == nil || table.Spec.Topic == topic.Name {
			continue
		}
		if owner := img.TableOwner(table); r.o.Authorizer.DeniesOwner(img, owner, auth.AlterConfigs, topic.Name) {
			faulty.TableNames = append(faulty.TableNames, health.Unpermitted{Name: table.Spec.Name, Owner: owner, Topic: topic.Name})
		}
	}
	return faulty
}
