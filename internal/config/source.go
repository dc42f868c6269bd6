package config

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// program is the origin of Sources.Properties.
const program = "the program"

// fromEnv begins the origin of a setting of the environment. The variable's name follows.
const fromEnv = "the environment, "

// A rawSetting is a value before it is parsed.
type rawSetting struct {
	text   string
	origin Origin
}

// An input is what the sources say, before the values are parsed.
type input struct {
	raw      map[string]rawSetting
	jvm      SystemProperties
	warnings []Warning // about how the settings are written
}

func (in *input) put(name, text, from string) {
	in.raw[name] = rawSetting{text, Origin{kmsg.ConfigSourceStaticBrokerConfig, from}}
}

func (in *input) warn(name, message, from string) {
	in.warnings = append(in.warnings, Warning{name, message, Origin{kmsg.ConfigSourceStaticBrokerConfig, from}})
}

// read merges the sources and resolves the references in them.
func (s Sources) read() (*input, error) {
	env, err := loadBitnamiFiles(s.Env)
	if err != nil {
		return nil, err
	}
	in := &input{raw: map[string]rawSetting{}, jvm: ReadSystemProperties(env)}
	if err := in.addFile(s.File); err != nil {
		return nil, err
	}
	for name, text := range s.Properties {
		in.put(name, text, program)
	}
	if err := in.addEnv(env); err != nil {
		return nil, err
	}
	for _, kv := range s.Set {
		name, text, ok := strings.Cut(kv, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, fmt.Errorf("--set %s: write key=value", kv)
		}
		in.put(name, text, "--set")
	}
	if err := s.addBitnami(in, variables(env)); err != nil {
		return nil, err
	}
	if err := s.checkKafkaVolume(in, env); err != nil {
		return nil, err
	}
	if err := resolve(in.raw, env); err != nil {
		return nil, err
	}
	in.warnOfPaths()
	in.warnOfDebezium(env)
	return in, nil
}

// addFile adds the settings of a server.properties, unless path is empty.
func (in *input) addFile(path string) error {
	if path == "" {
		return nil
	}
	settings, err := readSettings(path)
	if err != nil {
		return fmt.Errorf("configuration file: %w", err)
	}
	lines := map[string]int{}
	for _, p := range settings {
		if earlier, twice := lines[p.Key]; twice {
			in.warn(p.Key, fmt.Sprintf("is set twice, on lines %d and %d; the last value is used", earlier, p.Line), path)
		}
		if p.LooksLikeUTF8 {
			in.warn(p.Key, fmt.Sprintf(`has UTF-8 on line %d, which is read as ISO 8859-1, as in Kafka; write escapes such as \u00fc for ü`, p.Line), path)
		}
		lines[p.Key] = p.Line
		in.put(p.Key, p.Value, path)
	}
	return nil
}

func (in *input) addEnv(env []string) error {
	path, err := in.jvm.LoginFile()
	if err != nil {
		return err
	}
	if path != "" {
		in.put(loginFile, path, fromEnv+in.jvm[loginFile].variable)
	}
	earlier := map[string]envSetting{}
	for _, e := range readEnv(env) {
		if o, twice := earlier[e.key]; twice && o.text != e.text && o.name != e.name && strings.HasPrefix(e.name, bitnamiPrefix) {
			in.warn(e.key, fmt.Sprintf("is set twice, by %s and %s; the latter is used", o.name, e.name), fromEnv+e.name)
		}
		earlier[e.key] = e
		in.put(e.key, e.text, fromEnv+e.name)
	}
	return nil
}
