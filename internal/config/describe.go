package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Entry is one line of a DescribeConfigs answer, and EntrySynonym one of the places
// that define its value.
type (
	Entry        = kmsg.DescribeConfigsResponseResourceConfig
	EntrySynonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
)

// Describe has the options of a DescribeConfigs request.
type Describe struct {
	Names         []string // nil for all; unknown ones are left out
	Synonyms      bool
	Documentation bool
	// Defaults has the defaults of keys that depend on the cluster, in place of the table's.
	Defaults map[string]int
}

func (d *Describe) wants(name string) bool { return d.Names == nil || slices.Contains(d.Names, name) }

// entry returns a line. text and the values of the synonyms must not be secret.
func (d *Describe) entry(name string, k *Key, text *string, synonyms []EntrySynonym) Entry {
	e := kmsg.NewDescribeConfigsResponseResourceConfig()
	e.Name, e.Value = name, text
	e.Source = kmsg.ConfigSourceDefaultConfig
	if len(synonyms) > 0 {
		e.Source = synonyms[0].Source
	}
	e.IsDefault = e.Source == kmsg.ConfigSourceDefaultConfig
	if n, ok := d.Defaults[name]; ok {
		if last := len(synonyms) - 1; last >= 0 && synonyms[last].Source == kmsg.ConfigSourceDefaultConfig {
			synonyms[last].Value = new(strconv.Itoa(n))
		}
		if e.IsDefault {
			e.Value = new(strconv.Itoa(n))
		}
	}
	if d.Synonyms {
		e.ConfigSynonyms = synonyms
	}
	if k == nil {
		e.IsSensitive = true // nothing is known about its values
		return e
	}
	e.ConfigType, e.IsSensitive = k.Type, k.Sensitive()
	if d.Documentation {
		e.Documentation = &k.Doc
	}
	return e
}

func synonym(name string, text *string, source kmsg.ConfigSource) EntrySynonym {
	s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
	s.Name, s.Value, s.Source = name, text, source
	return s
}

// shown returns the value for a client: null if there is none or it is secret. A URL comes without
// its credentials.
func (v value) shown(k *Key) *string {
	if v.null || k == nil || k.Sensitive() {
		return nil
	}
	if k.Type == String && strings.Contains(v.text, "://") {
		return new(withoutURLSecrets(v.text))
	}
	return &v.text
}

// DescribeBroker describes this node's configuration, ordered by name. It has every key of the
// table, and other keys that were set. Source: ConfigHelper.createBrokerConfigEntry.
func (c *Config) DescribeBroker(d Describe) []Entry {
	var out []Entry
	for i := range brokerTable.keys {
		k := &brokerTable.keys[i]
		if d.wants(k.Name) && (!k.Internal && k.Mode != DynamicOnly || c.IsSet(k.Name)) {
			out = append(out, c.brokerEntry(&d, k.Name, k, c.settings[k.Name], true))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		if d.wants(name) {
			k, _ := Lookup(name)
			out = append(out, c.brokerEntry(&d, name, k, c.others[name], true))
		}
	}
	return out
}

// DescribeClusterDefault describes the dynamic settings of all nodes, which belong to the broker
// resource without a name.
func (c *Config) DescribeClusterDefault(d Describe) []Entry {
	var out []Entry
	for _, name := range slices.Sorted(maps.Keys(c.cluster)) {
		if !d.wants(name) {
			continue
		}
		k, _ := Lookup(name)
		out = append(out, c.brokerEntry(&d, name, k, setting{value: value{text: c.cluster[name]}}, false))
	}
	return out
}

func (c *Config) brokerEntry(d *Describe, name string, k *Key, s setting, perBroker bool) Entry {
	synonyms := c.brokerSynonyms(name)
	if !perBroker {
		synonyms = slices.DeleteFunc(synonyms, func(s EntrySynonym) bool {
			return s.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig
		})
	}
	e := d.entry(name, k, s.shown(k), synonyms)
	e.ReadOnly = k == nil || k.Name != name || k.Mode == ReadOnly
	return e
}

// brokerSynonyms returns the places where a broker key, or another key with the same
// meaning, was set. The one that counts comes first. As in Kafka, the list starts with the
// first place of the key itself.
func (c *Config) brokerSynonyms(name string) []EntrySynonym {
	names := sameSetting(name)
	var out []EntrySynonym
	for _, layer := range []struct {
		of     func(name string) (*string, bool)
		source kmsg.ConfigSource
	}{
		{c.dynamicOf(c.broker), kmsg.ConfigSourceDynamicBrokerConfig},
		{c.dynamicOf(c.cluster), kmsg.ConfigSourceDynamicDefaultBrokerConfig},
		{c.staticOf, kmsg.ConfigSourceStaticBrokerConfig},
		{defaultOf(c.static), kmsg.ConfigSourceDefaultConfig},
	} {
		for _, n := range names {
			if text, ok := layer.of(n); ok && (len(out) > 0 || n == name) {
				out = append(out, synonym(n, text, layer.source))
			}
		}
	}
	return out
}

// dynamicOf returns a function that looks a key up in dynamic settings.
func (c *Config) dynamicOf(layer map[string]string) func(string) (*string, bool) {
	return func(name string) (*string, bool) {
		text, ok := layer[name]
		k, _ := Lookup(name)
		return value{text: text}.shown(k), ok
	}
}

// staticOf looks a key up in the file, the environment and the command line.
func (c *Config) staticOf(name string) (*string, bool) {
	s, ok := c.static.settings[name]
	if !ok {
		s, ok = c.static.others[name]
	}
	k, _ := Lookup(name)
	return s.shown(k), ok && s.origin.Source == kmsg.ConfigSourceStaticBrokerConfig
}

// defaultOf returns a function that looks up defaults, including those that depend on other keys.
func defaultOf(static *Config) func(string) (*string, bool) {
	return func(name string) (*string, bool) {
		k := brokerTable.find(name)
		if k == nil || k.Mode == DynamicOnly {
			return nil, false
		}
		v := static.settings[name].value
		if static.IsSet(name) {
			v = k.defaultValue()
		}
		return v.shown(k), !v.null
	}
}

// DescribeTopic describes a topic with settings of its own, ordered by name. Source:
// ConfigHelper.createTopicConfigEntry.
func (c *Config) DescribeTopic(overrides map[string]string, d Describe) []Entry {
	t := c.Topic(overrides)
	return c.describeLike(topicTable, t.settings, kmsg.ConfigSourceDynamicTopicConfig, &d)
}

// DescribeGroup describes a group with settings of its own, ordered by name. Source:
// ConfigHelper.createGroupConfigEntry.
func (c *Config) DescribeGroup(overrides map[string]string, d Describe) []Entry {
	g := c.Group(overrides)
	return c.describeLike(groupTable, g.settings, kmsg.ConfigSourceGroupConfig, &d)
}

// DescribeClientMetrics describes a client metrics subscription, ordered by name.
func DescribeClientMetrics(overrides map[string]string, d Describe) []Entry {
	settings := map[string]setting{}
	for i := range clientMetricsTable.keys {
		k := &clientMetricsTable.keys[i]
		settings[k.Name] = k.defaultSetting()
		if v, err := k.parse(overrides[k.Name]); err == nil && overrides[k.Name] != "" {
			settings[k.Name] = setting{v, Origin{Source: kmsg.ConfigSourceClientMetricsConfig}}
		}
	}
	return (*Config)(nil).describeLike(clientMetricsTable, settings, kmsg.ConfigSourceClientMetricsConfig, &d)
}

// describeLike describes a resource whose keys may get their default from broker keys. own is the
// source of its own settings.
func (c *Config) describeLike(t *table, settings map[string]setting, own kmsg.ConfigSource, d *Describe) []Entry {
	var out []Entry
	for i := range t.keys {
		k := &t.keys[i]
		if k.Internal || !d.wants(k.Name) {
			continue
		}
		s := settings[k.Name]
		if k.Extension && s.origin.Source != own && d.Names == nil {
			continue
		}
		var synonyms []EntrySynonym
		if s.origin.Source == own {
			synonyms = append(synonyms, synonym(k.Name, s.shown(k), own))
		}
		switch {
		case len(k.Synonyms) > 0:
			synonyms = append(synonyms, c.brokerSynonyms(k.Synonyms[0].Name)...)
		case t == groupTable:
			synonyms = append(synonyms, synonym(k.Name, k.defaultValue().shown(k), kmsg.ConfigSourceDefaultConfig))
		}
		out = append(out, d.entry(k.Name, k, s.shown(k), synonyms))
	}
	return out
}
