package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/textfile"
)

// program is the origin of Sources.Properties.
const program = "the program"

// A rawSetting is a value before it is parsed.
type rawSetting struct {
	text   string
	origin Origin
}

// read merges the sources and replaces ${provider:path:key}.
func (s Sources) read() (map[string]rawSetting, error) {
	raw := map[string]rawSetting{}
	put := func(name, text, from string) {
		raw[name] = rawSetting{text, Origin{kmsg.ConfigSourceStaticBrokerConfig, from}}
	}
	if s.File != "" {
		file, err := ReadProperties(s.File)
		if err != nil {
			return nil, fmt.Errorf("configuration file: %w", err)
		}
		for name, text := range file {
			put(name, text, s.File)
		}
	}
	for name, text := range s.Properties {
		put(name, text, program)
	}
	for _, e := range readEnv(s.Env) {
		put(e.key, e.text, "the environment, "+e.name)
	}
	for _, kv := range s.Set {
		name, text, ok := strings.Cut(kv, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, fmt.Errorf("--set %s: write key=value", kv)
		}
		put(name, text, "--set")
	}
	return raw, resolve(raw)
}

// variable matches ${provider:key} and ${provider:path:key}. Source: ConfigTransformer.
var variable = regexp.MustCompile(`\$\{([^}]*?):(([^}]*?):)?([^}]*?)\}`)

// providerClasses has Apache's own configuration providers. All of them are built in.
var providerClasses = map[string]string{
	"org.apache.kafka.common.config.provider.EnvVarConfigProvider":    "env",
	"org.apache.kafka.common.config.provider.FileConfigProvider":      "file",
	"org.apache.kafka.common.config.provider.DirectoryConfigProvider": "dir",
}

// resolve replaces the variables in all values. As in Kafka, variables of unknown providers stay as
// they are. If a known provider cannot resolve one, that is an error; Kafka would keep the text.
func resolve(raw map[string]rawSetting) error {
	names := map[string]string{"env": "env", "file": "file", "dir": "dir"}
	for _, name := range splitList(raw["config.providers"].text) {
		if kind, ok := providerClasses[raw["config.providers."+name+".class"].text]; ok {
			names[name] = kind
		}
	}
	files := map[string]map[string]string{}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		r := raw[name]
		r.text = variable.ReplaceAllStringFunc(r.text, func(match string) string {
			m := variable.FindStringSubmatch(match)
			kind, known := names[m[1]]
			if !known {
				return match
			}
			text, err := lookUp(kind, m[3], m[4], files)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %s: %w, from %s", name, match, err, r.origin.From))
			}
			return text
		})
		raw[name] = r
	}
	return errors.Join(errs...)
}

// lookUp returns the value that a provider has for key. files caches the property files.
func lookUp(kind, path, key string, files map[string]map[string]string) (string, error) {
	switch kind {
	case "env":
		text, ok := os.LookupEnv(key)
		if !ok {
			return "", fmt.Errorf("the environment has no %s", key)
		}
		return text, nil
	case "dir":
		return textfile.ReadValue(filepath.Join(path, filepath.Base(key)))
	}
	file, ok := files[path]
	if !ok {
		var err error
		if file, err = ReadProperties(path); err != nil {
			return "", err
		}
		files[path] = file
	}
	text, ok := file[key]
	if !ok {
		return "", fmt.Errorf("%s has no key %s", path, key)
	}
	return text, nil
}
