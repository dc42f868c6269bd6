package declare

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A hazard is a topic setting that can lose data when it changes.
type hazard struct {
	key string
	// needs is the cleanup policy without which the key has no effect, or "".
	needs string
	// loses compares the values in effect. "" is a value that is not known, which counts as the
	// worst case.
	loses func(before, after string) bool
	text  string
}

var hazards = []hazard{
	{"retention.ms", "delete", lowered, "records older than the new retention time are deleted"},
	{"retention.bytes", "delete", lowered, "records beyond the new retention size are deleted"},
	{"cleanup.policy", "", gains("delete"), "retention begins to delete old records"},
	{"cleanup.policy", "", gains("compact"), "compaction begins to delete all but the latest record of each key"},
	{"min.compaction.lag.ms", "compact", lowered, "compaction deletes overwritten records earlier"},
	{"delete.retention.ms", "compact", lowered, "tombstones are deleted earlier, so slow consumers may miss them"},
	{"remote.storage.enable", "", func(before, after string) bool { return gains("true")(after, before) }, "the records in tiered storage are deleted"},
	{"unclean.leader.election.enable", "", gains("true"), "an out-of-sync replica may become leader, which drops acknowledged records"},
	{config.MinISRKey, "", gains("1"), "a single replica may acknowledge records, which are lost with its disk"},
	{"ottla.acks.durable", "", gains("false"), "a power loss may drop acknowledged records"},
	{"ottla.disk.emergency.retention", "", gains("true"), "a full disk deletes records before their retention ends"},
}

// lowered compares limits, of which a negative one is none.
func lowered(before, after string) bool {
	limit := func(text string, unknown int64) int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		switch {
		case err != nil:
			return unknown
		case n < 0:
			return math.MaxInt64
		}
		return n
	}
	return limit(after, 0) < limit(before, math.MaxInt64)
}

// gains returns the comparison for a value that is, or a list that has, a harmful word.
func gains(word string) func(before, after string) bool {
	return func(before, after string) bool { return !has(before, word) && (after == "" || has(after, word)) }
}

func has(list, word string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(item string) bool { return strings.EqualFold(strings.TrimSpace(item), word) })
}

// losses says how setting and dropping keys of a resource loses data. A setting of brokers does so
// in the topics that inherit it. broker is any broker, for the inherited values; it may be empty.
func losses(actual, broker described, set map[string]string, drop []string) (texts []string) {
	isTopic := actual.Kind == kmsg.ConfigResourceTypeTopic
	if !isTopic && actual.Kind != kmsg.ConfigResourceTypeBroker {
		return nil
	}
	if actual.Kind == kmsg.ConfigResourceTypeBroker && actual.Name != "" {
		broker = actual
	}
	c := settingsChange{actual, broker, set, drop}
	_, policy := c.values("cleanup.policy")
	for _, h := range hazards {
		before, after := c.values(h.key)
		if c.names(h.key) && h.loses(before, after) && (!isTopic || h.needs == "" || has(policy, h.needs)) {
			texts = append(texts, h.text)
		}
	}
	return texts
}

// A settingsChange sets and drops keys of a topic, a broker or the cluster. Its methods take the
// key of a hazard.
type settingsChange struct {
	actual, broker described
	set            map[string]string
	drop           []string
}

// ownKey returns the name that a key has on the resource.
func (c settingsChange) ownKey(key string) string {
	if k := config.Find(kmsg.ConfigResourceTypeTopic, key); c.actual.Kind != kmsg.ConfigResourceTypeTopic && k != nil && len(k.Synonyms) > 0 {
		return k.Synonyms[0].Name // the others cannot be set dynamically
	}
	return key
}

func (c settingsChange) names(key string) bool {
	_, isSet := c.set[c.ownKey(key)]
	return isSet || slices.Contains(c.drop, c.ownKey(key))
}

// values returns what is in effect before and after the change, or "" where that is unknown.
func (c settingsChange) values(key string) (before, after string) {
	own := c.ownKey(key)
	if before = c.ofBroker(key); c.actual.entries[own].Value != nil {
		before = known(*c.actual.entries[own].Value)
	}
	switch text, isSet := c.set[own]; {
	case isSet:
		return before, known(text)
	case !slices.Contains(c.drop, own):
		return before, before
	case c.actual.Kind == kmsg.ConfigResourceTypeTopic:
		return before, c.ofBroker(key)
	}
	for _, s := range c.broker.entries[own].ConfigSynonyms { // in the order of precedence, as the sources' codes are
		if s.Name == own && s.Source > c.actual.source() && s.Value != nil {
			return before, known(*s.Value)
		}
	}
	return before, ""
}

// known keeps an empty list apart from an unknown value.
func known(text string) string { return cmp.Or(text, ",") }

// ofBroker returns the value for a topic that has none of its own. A topic's description does not
// tell it: as in Kafka, the synonyms of retention.ms lack log.retention.hours.
func (c settingsChange) ofBroker(key string) string {
	if key == config.MinISRKey && c.broker.entries[key].Source == kmsg.ConfigSourceDefaultConfig {
		return strconv.Itoa(metadata.SafeMinISR) // the default depends on a topic's replicas, and this is the highest
	}
	synonyms := []config.Synonym{{Name: key, Factor: 1}}
	if k := config.Find(kmsg.ConfigResourceTypeTopic, key); k != nil {
		if synonyms = k.Synonyms; len(synonyms) == 0 {
			return *k.Default
		}
	}
	for _, s := range synonyms {
		text := c.broker.entries[s.Name].Value
		if text == nil {
			continue
		}
		if n, err := strconv.ParseInt(*text, 10, 64); err == nil && n > 0 {
			return strconv.FormatInt(n*s.Factor, 10)
		}
		return known(*text)
	}
	return ""
}

// anyBroker returns the configuration of one broker. It is empty if that cannot be had, as without
// the right to describe it; more changes then count as losses.
func (c *Cluster) anyBroker(ctx context.Context) described {
	brokers, err := c.kadm.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return described{}
	}
	id := strconv.Itoa(int(brokers[0].NodeID))
	all, err := describeBy(ctx, optionally{c.client.Broker(int(brokers[0].NodeID))}, kmsg.ConfigResourceTypeBroker, []string{id})
	if err != nil {
		return described{}
	}
	return all[id]
}

// optionally sends DescribeConfigs to a broker such that a denial is not logged.
type optionally struct{ broker *kgo.Broker }

func (o optionally) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	protocol.MarkOptional(req.(*kmsg.DescribeConfigsRequest))
	return o.broker.RetriableRequest(ctx, req)
}
