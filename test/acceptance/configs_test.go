//go:build slow

package acceptance

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// describeConfigs returns configs of a resource as text: value, source, flags and synonyms.
func describeConfigs(w *wire, kind kmsg.ConfigResourceType, resource string, names ...string) string {
	w.t.Helper()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kind, resource, names
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version, req.IncludeSynonyms, req.IncludeDocumentation = 4, true, true
	req.Resources = []kmsg.DescribeConfigsRequestResource{r}
	answer := call[*kmsg.DescribeConfigsResponse](w, req).Resources[0]
	if answer.ErrorCode != 0 {
		return errorName(answer.ErrorCode)
	}
	value := func(v *string) string {
		if v == nil {
			return "null"
		}
		return *v
	}
	var lines []string
	for _, c := range answer.Configs {
		line := fmt.Sprintf("%s=%s %s %s", c.Name, value(c.Value), c.Source, c.ConfigType)
		if c.ReadOnly {
			line += " read-only"
		}
		if c.IsSensitive {
			line += " sensitive"
		}
		if value(c.Documentation) == "" || c.Documentation == nil {
			line += " undocumented"
		}
		for _, s := range c.ConfigSynonyms {
			line += fmt.Sprintf("; %s=%s %s", s.Name, value(s.Value), s.Source)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestDescribeConfigs(t *testing.T) {
	g := underTest(t, ottla.Config{Properties: map[string]string{"offsets.topic.replication.factor": "1"}})
	each(t, g, map[string]func(t *testing.T, w *wire, topic string){
		"topic": func(t *testing.T, w *wire, topic string) {
			w.createTopics(with(newTopic(topic+"-new"), topicConfig("max.message.bytes", "1000")))
			equal(t, "configs", describeConfigs(w, kmsg.ConfigResourceTypeTopic, topic+"-new", "max.message.bytes", "cleanup.policy"),
				"cleanup.policy=delete DEFAULT_CONFIG LIST; log.cleanup.policy=delete DEFAULT_CONFIG\n"+
					"max.message.bytes=1000 DYNAMIC_TOPIC_CONFIG INT; max.message.bytes=1000 DYNAMIC_TOPIC_CONFIG; message.max.bytes=1048588 DEFAULT_CONFIG")
		},
		"retention.ms, whose default is in log.retention.hours": func(t *testing.T, w *wire, topic string) {
			equal(t, "configs", describeConfigs(w, kmsg.ConfigResourceTypeTopic, topic, "retention.ms"), "retention.ms=604800000 DEFAULT_CONFIG LONG")
		},
		"unknown topic": func(t *testing.T, w *wire, topic string) {
			equal(t, "answer", describeConfigs(w, kmsg.ConfigResourceTypeTopic, topic+"-not"), "UNKNOWN_TOPIC_OR_PARTITION")
		},
		"broker": func(t *testing.T, w *wire, _ string) {
			equal(t, "configs", describeConfigs(w, kmsg.ConfigResourceTypeBroker, "1", "num.partitions", "offsets.topic.replication.factor", "message.max.bytes", "ssl.keystore.password"),
				"message.max.bytes=1048588 DEFAULT_CONFIG INT; message.max.bytes=1048588 DEFAULT_CONFIG\n"+
					"num.partitions=1 DEFAULT_CONFIG INT read-only; num.partitions=1 DEFAULT_CONFIG\n"+
					"offsets.topic.replication.factor=1 STATIC_BROKER_CONFIG SHORT read-only; offsets.topic.replication.factor=1 STATIC_BROKER_CONFIG; offsets.topic.replication.factor=3 DEFAULT_CONFIG\n"+
					"ssl.keystore.password=null DEFAULT_CONFIG PASSWORD sensitive")
		},
		"another broker": func(t *testing.T, w *wire, _ string) {
			equal(t, "answer", describeConfigs(w, kmsg.ConfigResourceTypeBroker, "99", "num.partitions"), "INVALID_REQUEST")
		},
	})
}

// TestAlterConfigs changes settings of a running broker. The steps depend on each other, because
// they share the broker's settings.
func TestAlterConfigs(t *testing.T) {
	g := underTest(t, ottla.Config{})
	w := dial(t, g.addr)
	topic := topicName("alter", 0)
	w.createTopics(newTopic(topic))
	const set, remove = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
	alter := func(kind kmsg.ConfigResourceType, resource, name string, op kmsg.IncrementalAlterConfigOp, value string) string {
		return outcome(w, alterConfigsOf(kind, resource, name, op, value), func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode })
	}
	produce := func() string {
		return outcome(w, produceOf(topic, newBatch(strings.Repeat("v", 1000)).bytes()), produceCode)
	}
	const tooLarge = "MESSAGE_TOO_LARGE"
	topicKind, brokerKind := kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker

	equal(t, "Produce before", produce(), none)

	equal(t, "topic", alter(topicKind, topic, "max.message.bytes", set, "500"), none)
	await(t, tooLarge, produce)
	equal(t, "topic, back", alter(topicKind, topic, "max.message.bytes", remove, ""), none)
	await(t, none, produce)

	equal(t, "all brokers", alter(brokerKind, "", "message.max.bytes", set, "400"), none)
	await(t, tooLarge, produce)
	await(t, "message.max.bytes=400 DYNAMIC_DEFAULT_BROKER_CONFIG INT; message.max.bytes=400 DYNAMIC_DEFAULT_BROKER_CONFIG; message.max.bytes=1048588 DEFAULT_CONFIG",
		func() string { return describeConfigs(w, brokerKind, "1", "message.max.bytes") })
	await(t, "max.message.bytes=400 DYNAMIC_DEFAULT_BROKER_CONFIG INT; message.max.bytes=400 DYNAMIC_DEFAULT_BROKER_CONFIG; message.max.bytes=1048588 DEFAULT_CONFIG",
		func() string { return describeConfigs(w, topicKind, topic, "max.message.bytes") })

	equal(t, "this broker", alter(brokerKind, "1", "message.max.bytes", set, "2000"), none)
	await(t, none, produce)
	await(t, "message.max.bytes=2000 DYNAMIC_BROKER_CONFIG INT; message.max.bytes=2000 DYNAMIC_BROKER_CONFIG; message.max.bytes=400 DYNAMIC_DEFAULT_BROKER_CONFIG; message.max.bytes=1048588 DEFAULT_CONFIG",
		func() string { return describeConfigs(w, brokerKind, "1", "message.max.bytes") })
	equal(t, "this broker, back", alter(brokerKind, "1", "message.max.bytes", remove, ""), none)
	await(t, tooLarge, produce)
	equal(t, "all brokers, back", alter(brokerKind, "", "message.max.bytes", remove, ""), none)
	await(t, none, produce)

	equal(t, "append to a list", alter(topicKind, topic, "cleanup.policy", kmsg.IncrementalAlterConfigOpAppend, "compact"), none)
	await(t, "cleanup.policy=delete,compact DYNAMIC_TOPIC_CONFIG LIST; cleanup.policy=delete,compact DYNAMIC_TOPIC_CONFIG; log.cleanup.policy=delete DEFAULT_CONFIG",
		func() string { return describeConfigs(w, topicKind, topic, "cleanup.policy") })
	await(t, "INVALID_RECORD", produce) // a compacted topic needs keys
	equal(t, "subtract from it", alter(topicKind, topic, "cleanup.policy", kmsg.IncrementalAlterConfigOpSubtract, "compact"), none)
	await(t, none, produce)
	equal(t, "append to what is no list", alter(topicKind, topic, "retention.ms", kmsg.IncrementalAlterConfigOpAppend, "1"), "INVALID_CONFIG")

	dry := alterConfigsOf(topicKind, topic, "max.message.bytes", set, "500")
	dry.ValidateOnly = true
	equal(t, "validate only", outcome(w, dry, func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode }), none)
	equal(t, "Produce after it", produce(), none)
	equal(t, "read-only key", alter(brokerKind, "1", "process.roles", set, "broker"), "INVALID_REQUEST")
	equal(t, "another broker", alter(brokerKind, "99", "message.max.bytes", set, "2000"), "INVALID_REQUEST")
}

// TestLegacyAlterConfigs: AlterConfigs resets every config that it does not name.
func TestLegacyAlterConfigs(t *testing.T) {
	w := dial(t, underTest(t, ottla.Config{}).addr)
	topic := topicName("legacy-alter", 0)
	w.createTopics(with(newTopic(topic), topicConfig("retention.ms", "1000"), topicConfig("segment.ms", "2000")))
	value := "3000"
	c := kmsg.NewAlterConfigsRequestResourceConfig()
	c.Name, c.Value = "segment.ms", &value
	r := kmsg.NewAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.Configs = kmsg.ConfigResourceTypeTopic, topic, []kmsg.AlterConfigsRequestResourceConfig{c}
	req := kmsg.NewPtrAlterConfigsRequest()
	req.Version, req.Resources = 2, []kmsg.AlterConfigsRequestResource{r}
	equal(t, "answer", outcome(w, req, func(r *kmsg.AlterConfigsResponse) int16 { return r.Resources[0].ErrorCode }), none)
	await(t, "retention.ms=604800000 DEFAULT_CONFIG LONG\nsegment.ms=3000 DYNAMIC_TOPIC_CONFIG LONG; segment.ms=3000 DYNAMIC_TOPIC_CONFIG",
		func() string {
			return describeConfigs(w, kmsg.ConfigResourceTypeTopic, topic, "retention.ms", "segment.ms")
		})
}
