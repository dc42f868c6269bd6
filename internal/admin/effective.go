package admin

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/config"
	"ottla/internal/protocol"
)

// Entries are the settings of a resource by key, with the inherited ones.
type Entries map[string]config.Entry

// Describe returns the settings of resources with these keys, or with all, by name. If some cannot
// be described, it returns the others and an error.
func (c *Cluster) Describe(ctx context.Context, kind kmsg.ConfigResourceType, names []string, keys ...string) (map[string]Entries, error) {
	return describeBy(ctx, c.client, kind, names, keys) // which asks each broker about itself
}

func describeBy(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, names, keys []string) (all map[string]Entries, failure error) {
	all = map[string]Entries{}
	for batch := range slices.Chunk(names, TopicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.IncludeSynonyms = len(names) == 1 // those of many are large, and brokers have the same
		for _, name := range batch {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
		}
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return all, Failed("describe the settings", err, "", "")
		}
		for _, r := range resp.Resources {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				failure = cmp.Or(failure, Failed("describe the settings of "+Resource{kind, r.ResourceName}.String(), err, "", ""))
				continue
			}
			all[r.ResourceName] = Entries{}
			for _, e := range r.Configs {
				all[r.ResourceName][e.Name] = e
			}
		}
	}
	return all, failure
}

// describeBrokers returns the settings of all brokers in service, by id. Those of a broker that
// does not tell them are nil.
func (c *Cluster) describeBrokers(ctx context.Context) map[string]Entries {
	brokers, _ := c.admin.ListBrokers(ctx) // what is unknown counts as the worst case
	described := make([]Entries, len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() { described[i] = c.describeBroker(ctx, b.NodeID) })
	}
	asking.Wait()
	all := map[string]Entries{}
	for i, b := range brokers {
		all[strconv.Itoa(int(b.NodeID))] = described[i]
	}
	return all
}

func (c *Cluster) describeBroker(ctx context.Context, id int32) Entries {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	name := strconv.Itoa(int(id))
	all, _ := describeBy(ctx, optionally{c.client.Broker(int(id))}, kmsg.ConfigResourceTypeBroker, []string{name}, nil) // nil says it
	return all[name]
}

// optionally sends DescribeConfigs to a broker such that a denial is not logged.
type optionally struct{ broker *kgo.Broker }

func (o optionally) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	protocol.MarkOptional(req.(*kmsg.DescribeConfigsRequest))
	return o.broker.RetriableRequest(ctx, req)
}

// Source returns the source of the values that are set on the resource itself.
func (r Resource) Source() kmsg.ConfigSource {
	switch {
	case r.Kind == kmsg.ConfigResourceTypeTopic:
		return kmsg.ConfigSourceDynamicTopicConfig
	case r.Kind == kmsg.ConfigResourceTypeGroupConfig:
		return kmsg.ConfigSourceGroupConfig
	case r.Kind == kmsg.ConfigResourceTypeClientMetrics:
		return kmsg.ConfigSourceClientMetricsConfig
	case r.Kind == kmsg.ConfigResourceTypeBrokerLogger:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case r.Name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return kmsg.ConfigSourceDynamicBrokerConfig
}

func (r Resource) isBrokers() bool { return r.Kind == kmsg.ConfigResourceTypeBroker }

// TopicDefaults returns the values that a topic's own settings override on a broker, by key. It
// leaves out those that are not known.
func (c *Cluster) TopicDefaults(ctx context.Context, topic string, broker int32) map[string]string {
	r := Resource{kmsg.ConfigResourceTypeTopic, topic}
	described, _ := c.Describe(ctx, r.Kind, []string{topic}) // then none is known
	v := view{Resource: r, own: described[topic], brokerID: strconv.Itoa(int(broker)), broker: c.describeBroker(ctx, broker)}
	defaults := map[string]string{}
	for key, e := range v.own {
		if value := v.value(key, Edit{Resource: r, Drop: []string{key}}); e.Source == r.Source() && value != unknown {
			defaults[key] = strings.TrimSuffix(value, empty)
		}
	}
	return defaults
}

// A value in effect is a string, or one of these.
const (
	unknown = ""
	empty   = ","
)

// A view is a resource as one broker sees it. Brokers may differ in what they pass on.
type view struct {
	Resource
	own      Entries // nil for a broker, and for the cluster
	brokerID string  // empty to look past that broker's own settings
	broker   Entries // nil if they are not known
	planned  map[Resource]map[string]*string
}

// value returns what is in effect for a key of the resource, after the earlier plans and an edit.
func (v view) value(key string, e Edit) string {
	k, entry := config.Find(v.Kind, key), v.own[key]
	family := []config.Synonym{{Name: key, Factor: 1}}
	switch inherited := inheritedAs(key); {
	case v.isBrokers() && inherited != nil:
		family = inherited.Synonyms
	case v.isBrokers():
	default:
		if text := v.ownValue(key, e); text != nil {
			return cmp.Or(*text, empty)
		}
		if k != nil {
			family = k.Synonyms
		}
	}
	for _, name := range family {
		if text := v.ofBroker(name.Name, entry, e); text != nil {
			if n, err := strconv.ParseInt(*text, 10, 64); err == nil && n > 0 {
				return strconv.FormatInt(n*name.Factor, 10)
			}
			return cmp.Or(*text, empty)
		}
	}
	switch {
	case entry.Source != v.Source() && entry.Value != nil:
		return cmp.Or(*entry.Value, empty)
	case len(family) == 0 && k.Default != nil:
		return cmp.Or(*k.Default, empty)
	}
	return unknown
}

// ofBroker returns the value of a broker key, or nil. heir is the entry that inherits it. As in
// Kafka, its synonyms are incomplete: those of retention.ms lack log.retention.hours. But only they
// have a default that depends on the topic, as that of min.insync.replicas does.
func (v view) ofBroker(key string, heir config.Entry, e Edit) *string {
	places := v.broker[key].ConfigSynonyms
	if v.broker == nil {
		places = heir.ConfigSynonyms
	}
	var own *string
	if v.brokerID != "" {
		own = v.setOn(Resource{kmsg.ConfigResourceTypeBroker, v.brokerID}, key, e, places)
	}
	return cmp.Or(own, v.setOn(Resource{Kind: kmsg.ConfigResourceTypeBroker}, key, e, places), valueAt(places, key, kmsg.ConfigSourceStaticBrokerConfig),
		valueAt(heir.ConfigSynonyms, key, kmsg.ConfigSourceDefaultConfig), valueAt(places, key, kmsg.ConfigSourceDefaultConfig))
}

// ownValue returns the value that is set on a resource other than brokers, or nil.
func (v view) ownValue(key string, e Edit) *string {
	return v.setOn(v.Resource, key, e, []config.EntrySynonym{{Name: key, Value: v.own[key].Value, Source: v.own[key].Source}})
}

// setOn returns the value that a key has on r itself, or nil.
func (v view) setOn(r Resource, key string, e Edit, places []config.EntrySynonym) *string {
	if text, named := e.value(key); named && e.Resource == r {
		return text
	}
	if text, named := v.planned[r][key]; named {
		return text
	}
	return valueAt(places, key, r.Source())
}

func valueAt(places []config.EntrySynonym, key string, source kmsg.ConfigSource) *string {
	for _, s := range places {
		if s.Name == key && s.Source == source {
			return s.Value
		}
	}
	return nil
}

// inheritedAs returns the topic key whose default a broker key sets dynamically, or nil.
func inheritedAs(brokerKey string) *config.Key {
	keys := config.Keys(kmsg.ConfigResourceTypeTopic)
	if i := slices.IndexFunc(keys, func(k config.Key) bool { return len(k.Synonyms) > 0 && k.Synonyms[0].Name == brokerKey }); i >= 0 {
		return &keys[i]
	}
	return nil
}

// InWords returns the value of a setting for a sentence: exactly, and with its unit.
func InWords(kind kmsg.ConfigResourceType, key, value string) string {
	k := config.Find(kind, key)
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case value == empty || value == "":
		return "empty"
	case kind == kmsg.ConfigResourceTypeBroker && (config.IsSecret(key) || err != nil):
		return config.Shown(key, value)
	case k == nil || err != nil:
	case n == -1 && strings.Contains(key, "retention."):
		return "unlimited"
	case n > 0 && k.Unit() == "ms":
		return humanize.ExactMillisInWords(n)
	case n > 0 && k.Unit() == "bytes" && (strings.HasSuffix(key, "bytes") || strings.HasSuffix(key, "size")):
		return humanize.ExactBytes(n)
	}
	return value
}
