package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// WithDynamic returns the static configuration of c together with the dynamic settings of this node
// and of the whole cluster. Settings that are read-only or invalid have no effect, as in Kafka: the
// controller may have accepted them for another version. Neither have those with a reference,
// whose text must not become a password. The maps are copied.
func (c *Config) WithDynamic(broker, clusterDefault map[string]string) *Config {
	d := *c.static
	d.settings, d.others = maps.Clone(d.settings), maps.Clone(d.others)
	d.broker, d.cluster = maps.Clone(broker), maps.Clone(clusterDefault)
	d.overlay(clusterDefault, Origin{kmsg.ConfigSourceDynamicDefaultBrokerConfig, "the cluster's dynamic configuration"})
	d.overlay(broker, Origin{kmsg.ConfigSourceDynamicBrokerConfig, "this node's dynamic configuration"})
	if errs := d.derive(); len(errs) > 0 { // the listeners are impossible: keep the static ones
		for _, name := range []string{"listeners", "listener.security.protocol.map"} {
			d.settings[name] = c.static.settings[name]
		}
		d.net = c.static.net
	}
	d.topic = d.deriveTopic(nil)
	return &d
}

// Overruled returns a warning for each setting of a file, the environment or the command line that
// a dynamic one of another value takes the place of.
func (c *Config) Overruled() (out []Warning) {
	for _, name := range slices.Sorted(maps.Keys(c.static.settings)) {
		was := c.static.settings[name]
		if was.origin.Source != kmsg.ConfigSourceDefaultConfig && was.text != c.settings[name].text {
			out = append(out, Warning{name, fmt.Sprintf("has no effect: the dynamic configuration overrides it; "+
				"`ottla config get broker %d` shows that, and `ottla config set` changes it", c.NodeID()), was.origin})
		}
	}
	return out
}

func (c *Config) overlay(layer map[string]string, origin Origin) {
	for name, text := range layer {
		k, known := Lookup(name)
		if name == loginFile { // a client must not choose the file
			continue
		}
		if !known {
			c.others[name] = setting{value{text: text}, origin}
			continue
		}
		s, err := k.set(rawSetting{text, origin})
		if err != nil || k.Mode == ReadOnly || hasReference(name, text) {
			continue
		}
		if k.Name != name {
			c.others[name] = s
			continue
		}
		for _, weaker := range sameSetting(name) { // Kafka drops their static values
			if weaker != name {
				c.settings[weaker] = setting{brokerTable.find(weaker).defaultValue(), c.settings[weaker].origin}
			}
		}
		c.settings[name] = s
	}
}

// families has the broker keys that set the same thing. The first one that is set counts. Source:
// DynamicBrokerConfig.
var families = [][]string{
	{"log.roll.ms", "log.roll.hours"},
	{"log.roll.jitter.ms", "log.roll.jitter.hours"},
	{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"},
	{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
}

// sameSetting returns all the names under which the value of a broker key may be set. The first
// one that is set counts.
func sameSetting(name string) []string {
	if name != "log.flush.scheduler.interval.ms" { // it also has a meaning of its own
		for _, family := range families {
			if slices.Contains(family, name) {
				return family
			}
		}
	}
	if base := withoutListener(name); base != name {
		return []string{name, base}
	}
	return []string{name}
}
