// Package clientconfig turns client properties into the addresses and options of a kgo client. It
// takes the keys of Kafka's Java clients and those of librdkafka, from a profile or a file, the
// environment and flags.
//
// Read [Load], then keys.go. address.go decides which cluster a command talks to.
package clientconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ottla/internal/config"
)

// Sources are the places where a user sets client properties. A later field overrides an earlier
// one.
type Sources struct {
	Profile    *string  // --profile, which replaces the variables that name a cluster; nil if not given
	File       *string  // --command-config, which replaces $OTTLA_COMMAND_CONFIG; nil if not given
	Env        []string // as os.Environ returns it
	Properties []string // -X, each key=value
	Bootstrap  *string  // -b; nil if not given

	// Explicit leaves out the current profile, and the variables that name a cluster. Env then only
	// resolves references. It is for the second cluster of a command.
	Explicit bool
}

// A Config holds the client properties of one command, under Java's names. It is immutable.
type Config struct {
	values  map[string]string
	env     []string
	unknown []unknownKey
	address address
	profile string
	dial    DialFunc // nil for the machine's own network
}

// An unknownKey is a property that neither Java's clients nor librdkafka have.
type unknownKey struct {
	name     string
	fromFlag bool
}

// Load reads the sources and resolves the references in them. It reads the file once, so the file
// may be a pipe. Addresses and values are checked by the methods that use them.
//
// The current profile applies only if no source names an address or a file, or seems to. So its
// credentials never go to another cluster.
func Load(s Sources) (*Config, error) {
	profiles := ProfilesOf(s.Env)
	c, err := merge(s, profiles)
	if err != nil {
		return nil, err
	}
	if !s.Explicit && s.File == nil && Overriding(s.Env) == "" && c.address.from == "" && c.whyNotDefault() == "" {
		current, err := profiles.current()
		if err == nil && current != "" {
			s.Profile = &current
			c, err = merge(s, profiles)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := c.resolveReferences(); err != nil {
		return nil, err
	}
	return c, nil
}

// merge reads the sources, except for the current profile.
func merge(s Sources, profiles Profiles) (*Config, error) {
	c := &Config{values: map[string]string{}, env: s.Env}
	profile, chosen, err := s.chosenProfile()
	if err != nil {
		return nil, err
	}
	if chosen || s.Explicit {
		s.Env = nil
	}
	var file map[string]string
	if chosen {
		file, err = c.readProfile(profiles, profile)
	} else {
		file, err = c.readFile(s)
	}
	if err != nil {
		return nil, err
	}
	flags := map[string]string{}
	for _, property := range s.Properties {
		key, value, ok := strings.Cut(property, "=")
		if !ok {
			return nil, fmt.Errorf("-X %s: write key=value", property)
		}
		flags[strings.TrimSpace(key)] = value
	}
	if err := c.add(file, false); err != nil {
		return nil, err
	}
	if servers, set := lookUpEnv(s.Env, addressVariable); servers != "" {
		c.address.set(servers, addressVariable)
	} else if set {
		c.address.suspect(addressVariable + " is set but empty")
	}
	if err := c.add(flags, true); err != nil {
		return nil, err
	}
	if s.Bootstrap != nil {
		c.address.set(*s.Bootstrap, addressFlag)
	}
	return c, nil
}

// resolveReferences replaces ${provider:…} in the values that a command may use. A reference in an
// overridden or unused property need not resolve.
func (c *Config) resolveReferences() error {
	c.values[addressKey] = c.address.text
	maps.DeleteFunc(c.values, func(key, _ string) bool { return isUnused(key) })
	resolved, err := config.ResolveReferences(c.values, c.env)
	if err != nil {
		return fmt.Errorf("client property %w", err)
	}
	for key, value := range resolved {
		c.values[key] = strings.TrimSpace(value)
	}
	c.address.text = c.values[addressKey]
	return nil
}

// readFile returns the properties of the file that the sources name, if any.
func (c *Config) readFile(s Sources) (map[string]string, error) {
	path, set := lookUpEnv(s.Env, fileVariable)
	from := fileVariable
	if s.File != nil {
		path, set, from = *s.File, true, "--command-config"
	}
	if path == "" {
		if set {
			c.address.suspect(from + " is set but empty")
		}
		return map[string]string{}, nil
	}
	file, err := config.ReadProperties(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	if len(file) == 0 {
		c.address.suspect(path + " has no properties")
	}
	return file, nil
}

// add merges the properties of one source into c.
func (c *Config) add(source map[string]string, fromFlag bool) error {
	values, spelling := map[string]string{}, map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(source)) {
		key, value := javaName(name), strings.TrimSpace(source[name])
		if strings.Contains(value, addressKey) {
			c.address.suspect(addressKey + " is part of the value of " + name)
		}
		if key == "" {
			c.unknown = append(c.unknown, unknownKey{name, fromFlag})
			continue
		}
		if earlier, set := values[key]; set && earlier != value {
			return fmt.Errorf("client properties %s and %s are the same setting and differ: remove one", spelling[key], name)
		}
		values[key], spelling[key] = value, name
	}
	if servers, set := values[addressKey]; set {
		c.address.set(servers, "client property "+spelling[addressKey])
	}
	if values["sasl.jaas.config"] != "" { // replaces the credentials of an earlier source
		delete(c.values, "sasl.username")
		delete(c.values, "sasl.password")
	}
	maps.Copy(c.values, values)
	return nil
}

// Warnings returns one sentence for each unknown key.
func (c *Config) Warnings() []string {
	var warnings []string
	for _, key := range c.unknown {
		warnings = append(warnings, key.String())
	}
	return warnings
}

func (k unknownKey) String() string {
	if meant := k.meant(); meant != "" {
		return fmt.Sprintf("client property %s is unknown; did you mean %s?", k.name, meant)
	}
	return fmt.Sprintf("client property %s is unknown and ignored", k.name)
}

// meant returns the key that the user probably meant, or "".
func (k unknownKey) meant() string {
	name := strings.ToLower(k.name)
	near := config.Suggest(name, knownNames())
	if near == "" && addressWord.MatchString(name) {
		return addressKey
	}
	return cmp.Or(aliases[near], near)
}

// checkSecurityKeys refuses a misspelt security.protocol, which would mean a connection in plain
// text.
func (c *Config) checkSecurityKeys() error {
	for _, key := range c.unknown {
		if key.meant() == "security.protocol" && (key.fromFlag || c.values["security.protocol"] == "") {
			return errors.New(key.String())
		}
	}
	return nil
}

// Public returns the properties that tune the client or name its protocol. None is a secret.
func (c *Config) Public() map[string]string {
	public := map[string]string{addressKey: cmp.Or(c.address.text, DefaultAddress), "client.id": defaultClientID}
	for key, value := range c.values {
		if key != addressKey && (tuning[key] != nil || slices.Contains(producerKeys, key) || key == "security.protocol" || key == "sasl.mechanism") {
			public[key] = value
		}
	}
	return public
}

// Get returns the value of a property, or "".
func (c *Config) Get(key string) string { return c.values[key] }

// Has reports whether the user set the property with this Java name.
func (c *Config) Has(key string) bool { return c.values[key] != "" }

// invalid returns the error for a value that cannot be used. The key must not be a secret.
func (c *Config) invalid(key string, err error) error {
	return fmt.Errorf("client property %s=%s: %w", key, c.values[key], err)
}

func lookUpEnv(env []string, name string) (value string, set bool) {
	for _, entry := range env {
		if v, ok := strings.CutPrefix(entry, name+"="); ok {
			value, set = v, true
		}
	}
	return value, set
}
