// Package config owns the configuration keys. One table ([Key]) has the type, default, range and
// meaning of each, and what ottla does with it. Parsing, validation, DescribeConfigs, `ottla
// config check` and the documentation all use this table. So nothing is defined twice, and no key
// is silently ignored.
//
// Start with [Parse]. It reads server.properties, the environment and the command line into a
// [Config], which is immutable. [Config.WithDynamic] adds the dynamic configuration of the metadata
// log. [Config.Topic] and [Config.Group] return the configuration of one topic or group. The
// package does not know who uses a key.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sources are the places where a static configuration comes from. Later ones override earlier ones:
// defaults < File < Properties < Env < Set.
type Sources struct {
	File       string            // path of a server.properties, or empty
	Properties map[string]string // settings of an embedding program
	Env        []string          // as os.Environ returns it, or nil
	Set        []string          // "key=value", from the command line

	root string // where the directories of other images are; empty except in tests
}

// An Origin says where a value was set.
type Origin struct {
	Source kmsg.ConfigSource // as DescribeConfigs returns it
	From   string            // for people: a file, "KAFKA_NUM_PARTITIONS", "--set", "default"
}

// A Warning is a problem in a configuration that does not prevent the start.
type Warning struct {
	Key     string
	Message string // a sentence without full stop
	Origin  Origin
}

func (w Warning) String() string {
	return fmt.Sprintf("%s: %s (from %s)", w.Key, w.Message, w.Origin.From)
}

// A RefusedError reports a key that is meant to protect the cluster or to place its data, and
// cannot take effect. The node would be open, or empty, although its operator believes otherwise.
type RefusedError struct {
	Key, Value string
	Why        string
	Advice     string // what to do; empty if that is to take the key out
	Origin     Origin
}

// Error returns one line, which also says what to do.
func (e *RefusedError) Error() string {
	what := "the key"
	if e.Key == "listeners" || e.Key == "controller.listener.names" { // Value is one of several
		what = "this listener"
	}
	return fmt.Sprintf("%s=%s prevents startup: %s; %s, from %s",
		e.Key, e.Value, e.Why, cmp.Or(e.Advice, "remove "+what+" to run without it"), e.Origin.From)
}

// setting is a value with its origin.
type setting struct {
	value
	origin Origin
}

// A Config is the effective configuration of a node. It is immutable.
type Config struct {
	values // of every key of the broker table
	// others has the settings that are not in the table: listener.name.…, plug-ins' keys, mistakes.
	others map[string]setting
	// static is the configuration without its dynamic settings. It is this one if there are none.
	static   *Config
	broker   map[string]string // dynamic settings of this node
	cluster  map[string]string // dynamic settings of all nodes
	net      network
	jvm      SystemProperties // for the references in the JAAS file
	topic    *Topic           // of a topic without settings of its own
	warnings []Warning
}

// Default returns the configuration of a node without any setting: a lone broker and controller on
// loopback, with its data in ./ottla-data.
func Default() *Config {
	c, err := Parse(Sources{})
	if err != nil {
		panic(fmt.Sprintf("config: the defaults are invalid: %v", err))
	}
	return c
}

// Parse reads the sources into a configuration. Besides File it reads only the files that the
// sources name. The error joins everything that is wrong, each as an *InvalidError or a
// *RefusedError of one line. Unknown keys are warnings, as in Kafka.
func Parse(s Sources) (*Config, error) {
	in, err := s.read()
	if err != nil {
		return nil, err
	}
	c, errs := build(in)
	return c, errors.Join(errs...)
}

// build makes a Config from raw settings and returns everything that is wrong with them. The Config
// is valid only if there are no errors.
func build(in *input) (*Config, []error) {
	raw := in.raw
	c := &Config{values: newValues(brokerTable), others: map[string]setting{}, jvm: in.jvm, warnings: slices.Clone(in.warnings)}
	c.static = c
	if err := zooKeeperRefusal(raw); err != nil {
		return c, []error{err}
	}
	var errs []error
	for i := range brokerTable.keys {
		k := &brokerTable.keys[i]
		c.settings[k.Name] = k.defaultSetting()
		r, ok := raw[k.Name]
		if !ok {
			continue
		}
		s, err := k.set(r)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		c.settings[k.Name] = s
	}
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		if brokerTable.find(name) == nil {
			errs = append(errs, c.setOther(name, raw[name])...)
		}
	}
	if len(errs) > 0 { // the checks below combine several keys
		return c, errs
	}
	if errs = c.derive(); len(errs) == 0 {
		errs = c.crossCheck()
		for _, refusal := range c.unacceptedRisks() {
			errs = append(errs, refusal)
		}
	}
	errs = c.refusals(append(c.ineffectiveProtection(), errs...))
	c.topic = c.deriveTopic(nil)
	c.warn()
	return c, errs
}

// setOther adds a setting whose name is not in the table.
func (c *Config) setOther(name string, r rawSetting) []error {
	if IsPolicyKey(name) {
		return []error{&RefusedError{
			Key: name, Value: r.text, Origin: r.origin,
			Why: "topic policies are kept in the cluster's metadata", Advice: "remove the key, and use `ottla policy set`",
		}}
	}
	k, known := Lookup(name)
	if !known {
		c.others[name] = setting{value: value{text: r.text}, origin: r.origin}
		return nil
	}
	s, err := k.set(r)
	if err != nil {
		return []error{err}
	}
	c.others[name] = s
	return nil
}

func (k *Key) set(r rawSetting) (setting, error) {
	text := r.text
	if strings.HasPrefix(k.Name, "ottla.") {
		if human, err := k.FromHuman(text); err == nil {
			text = human
		}
	}
	v, err := k.parse(text)
	var bad *InvalidError
	if errors.As(err, &bad) {
		bad.Origin = r.origin
	}
	return setting{v, r.origin}, err
}

var defaultOrigin = Origin{Source: kmsg.ConfigSourceDefaultConfig, From: "default"}

func (k *Key) defaultSetting() setting { return setting{k.defaultValue(), defaultOrigin} }

func (k *Key) defaultValue() value {
	if k.Default == nil {
		return value{null: true}
	}
	v, err := k.parseType(*k.Default)
	if err != nil {
		panic(fmt.Sprintf("config: default of %s: %v", k.Name, err))
	}
	return v
}

// Warnings returns the warnings about unknown keys, about keys that were set but have no effect,
// and about keys that are set twice or hold a path that looks like a mistake.
func (c *Config) Warnings() []Warning { return c.static.warnings }

func (c *Config) warn() {
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		if k, known := Lookup(name); known {
			c.warnOfState(k, name, c.others[name])
		} else if message := unknown(name, brokerTable); message != "" {
			c.warnings = append(c.warnings, Warning{name, message, c.others[name].origin})
		}
	}
	for i := range brokerTable.keys {
		k := &brokerTable.keys[i]
		c.warnOfState(k, k.Name, c.settings[k.Name])
	}
	c.warnings = append(c.warnings, c.listenerWarnings()...)
}

// warnOfState warns if a setting has no effect, unless its value is the default. name is
// the name that was set.
func (c *Config) warnOfState(k *Key, name string, s setting) {
	if s.origin.Source == kmsg.ConfigSourceDefaultConfig || s.text == k.defaultValue().text {
		return
	}
	switch state, why := k.stateOf(name); state {
	case NotYet:
		c.warnings = append(c.warnings, Warning{name, "has no effect yet: " + why, s.origin})
	case Ignored:
		c.warnings = append(c.warnings, Warning{name, "is ignored: " + why, s.origin})
	}
}

// refusals returns an error for each key that asks for protection which is not built yet, and then
// what else is wrong.
func (c *Config) refusals(others []error) []error {
	var errs []error
	refuse := func(name string, k *Key, s setting) {
		if s.null || !k.refuses(name, s.text) {
			return
		}
		errs = append(errs, &RefusedError{Key: name, Value: Shown(name, s.text), Why: k.Why, Origin: s.origin})
	}
	for i := range brokerTable.keys {
		k := &brokerTable.keys[i]
		refuse(k.Name, k, c.settings[k.Name])
	}
	for _, name := range slices.Sorted(maps.Keys(c.others)) {
		if k, known := Lookup(name); known {
			refuse(name, k, c.others[name])
		}
	}
	return append(errs, others...)
}

// ListenerInt returns the value of listener.name.<listener>.<key>, for a key of type INT that can
// be set for one listener. ok is false if it is not set.
func (c *Config) ListenerInt(listener, key string) (n int, ok bool) {
	s, ok := c.others["listener.name."+strings.ToLower(listener)+"."+key]
	return int(s.integer), ok
}
