package config

import (
	"fmt"
	"strings"

	"github.com/hbollon/go-edlib"
)

// Suggest returns the name that text is probably a typing error of, or an empty string.
func Suggest(text string, names []string) string {
	best, least := "", len(text)/3+1 // with more changes it is another word
	for _, name := range names {
		if max(len(text)-len(name), len(name)-len(text)) >= least { // the distance is at least that
			continue
		}
		// This distance counts a swap of two neighbours as one change.
		if d := edlib.OSADamerauLevenshteinDistance(text, name); d < least {
			best, least = name, d
		}
	}
	return best
}

func (t *table) names() []string {
	out := make([]string, len(t.keys))
	for i := range t.keys {
		out[i] = t.keys[i].Name
	}
	return out
}

// unknown returns a warning about a name that is not in the table, or an empty string.
func unknown(name string, t *table) string {
	if k := topicTable.find(name); t == brokerTable && k != nil && k.Extension {
		return "is ignored: it is a topic configuration key; set it on each topic"
	}
	if why := formerKey(name); why != "" {
		return "is ignored: " + why
	}
	for _, prefix := range []string{"config.providers.", "rlmm.config.", "rsm.config."} {
		if strings.HasPrefix(name, prefix) {
			return ""
		}
	}
	if name == loginFile {
		return ""
	}
	if s := Suggest(name, t.names()); s != "" {
		return fmt.Sprintf("is not a known key; did you mean %s?", s)
	}
	if t == brokerTable {
		if k := topicTable.find(name); k != nil && len(k.Synonyms) > 0 {
			return fmt.Sprintf("is a topic configuration key; its broker-level default is %s", k.Synonyms[0].Name)
		}
	}
	return "is not a known key"
}

// formerKeys has keys of earlier Kafka versions, with the reason why they have no effect. A name
// that ends with a dot stands for all names that begin with it.
var formerKeys = map[string]string{
	"zookeeper.":                                "there is no ZooKeeper; the metadata is in the cluster's own log",
	"confluent.":                                "it belongs to Confluent's own server",
	"confluent.schema.registry.url":             "schema validation uses the built-in registry; set ottla.schema.registry.listener",
	"log4j.":                                    "there is no log4j; see the flags of ottla serve for logs",
	"advertised.host.name":                      "advertised.listeners replaced it",
	"advertised.port":                           "advertised.listeners replaced it",
	"broker.id.generation.enable":               "node ids are always set",
	"control.plane.listener.name":               "controllers have listeners of their own, see controller.listener.names",
	"controlled.shutdown.max.retries":           "the controller decides when leadership is transferred",
	"controlled.shutdown.retry.backoff.ms":      "the controller decides when leadership is transferred",
	"controller.quota.callback.class":           "Java classes cannot run in ottla",
	"delegation.token.master.key":               "delegation.token.secret.key replaced it",
	"host.name":                                 "listeners replaced it",
	"inter.broker.protocol.version":             "the cluster's metadata.version feature replaced it",
	"leader.imbalance.per.broker.percentage":    "Kafka 4 balances by partition",
	"log.message.downconversion.enable":         "Kafka 4 has no down-conversion",
	"log.message.format.version":                "Kafka 4 has one message format",
	"log.message.timestamp.difference.max.ms":   "log.message.timestamp.before.max.ms and .after.max.ms replaced it",
	"max.incremental.fetch.session.cache.bytes": "max.incremental.fetch.session.cache.slots counts sessions",
	"offsets.commit.required.acks":              "offset commits always wait for all in-sync replicas",
	"password.encoder.":                         "secrets in the metadata log are not encoded since KRaft",
	"port":                                      "listeners replaced it",
	"quota.consumer.default":                    "quotas of clients and users replaced it",
	"quota.producer.default":                    "quotas of clients and users replaced it",
	"reserved.broker.max.id":                    "node ids are always set",
}

// formerKey returns why a key of earlier versions has no effect, or an empty string.
func formerKey(name string) string {
	if why, ok := formerKeys[name]; ok {
		return why
	}
	for prefix, why := range formerKeys {
		if prefix[len(prefix)-1] == '.' && strings.HasPrefix(name, prefix) {
			return why
		}
	}
	return ""
}
