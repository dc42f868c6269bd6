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

	"ottla/internal/base/textfile"
)

// reference matches ${…} in a value. Kafka resolves ${provider:key} and ${provider:path:key}.
// Source: ConfigTransformer.
var reference = regexp.MustCompile(`\$\{[^}]*\}`)

// providerClasses has the configuration providers that are built in, by their Java classes.
var providerClasses = map[string]string{
	"org.apache.kafka.common.config.provider.EnvVarConfigProvider":    "env",
	"org.apache.kafka.common.config.provider.FileConfigProvider":      "file",
	"org.apache.kafka.common.config.provider.DirectoryConfigProvider": "dir",
	"io.strimzi.kafka.EnvVarConfigProvider":                           "env",
}

// ResolveReferences returns a copy of properties in which the references of Kafka's configuration
// providers are replaced by their values. env is as os.Environ returns it; the environment of the
// process supplies the variables that it lacks.
//
// Kafka keeps a reference that it cannot resolve, so its text may become a password. Here that is
// an error, with one line for each reference. A resolved value is not searched for references.
func ResolveReferences(properties map[string]string, env []string) (map[string]string, error) {
	raw := make(map[string]rawSetting, len(properties))
	for name, text := range properties {
		raw[name] = rawSetting{text: text}
	}
	if err := resolve(raw, env); err != nil {
		return nil, err
	}
	resolved := make(map[string]string, len(raw))
	for name, r := range raw {
		resolved[name] = r.text
	}
	return resolved, nil
}

// resolve does the work of [ResolveReferences] in place.
func resolve(raw map[string]rawSetting, env []string) error {
	p := providers{settings: maps.Clone(raw), env: variables(env), files: map[string]map[string]string{}}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		r := raw[name]
		r.text = reference.ReplaceAllStringFunc(r.text, func(match string) string {
			if isGroupName(name, match) {
				return match
			}
			text, err := p.lookUp(match[len("${") : len(match)-1])
			if err != nil && r.origin.From != "" {
				err = fmt.Errorf("%w, from %s", err, r.origin.From)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %s: %w", name, match, err))
			}
			return text
		})
		raw[name] = r
	}
	return errors.Join(errs...)
}

// isGroupName reports whether a match of reference names a group of a regular expression, as it
// may in ssl.principal.mapping.rules.
func isGroupName(key, match string) bool {
	return strings.HasSuffix(key, ".rules") && !strings.Contains(match, ":")
}

// hasReference reports whether the value of a key has a reference.
func hasReference(key, text string) bool {
	return slices.ContainsFunc(reference.FindAllString(text, -1), func(match string) bool { return !isGroupName(key, match) })
}

// providers looks up references. The providers env, file and dir need no declaration.
type providers struct {
	settings map[string]rawSetting // has the keys config.providers.…
	env      map[string]string
	files    map[string]map[string]string // the properties files read so far, by path
}

// lookUp returns the value of a reference, which is given without its braces.
func (p providers) lookUp(ref string) (string, error) {
	name, key, ok := strings.Cut(ref, ":")
	if !ok {
		return "", fmt.Errorf("this reference names no provider; write ${env:%s} for an environment variable, or ${file:PATH:KEY}", ref)
	}
	path := ""
	if i := strings.IndexByte(key[len(filepath.VolumeName(key)):], ':'); i >= 0 {
		i += len(filepath.VolumeName(key))
		path, key = key[:i], key[i+1:]
	}
	prefix, kind := "config.providers."+name+".", name
	if class := javaTrim(p.settings[prefix+"class"].text); class != "" {
		if kind = providerClasses[class]; kind == "" {
			return "", fmt.Errorf("the provider %s is the Java class %s, which ottla cannot run; use ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}", name, class)
		}
	}
	switch kind {
	case "env":
		return p.variable(key, prefix+"param.allowlist.pattern")
	case "file", "dir":
		if err := p.checkAllowed(path, prefix+"param.allowed.paths"); err != nil {
			return "", err
		}
		if kind == "dir" {
			return textfile.ReadValue(filepath.Join(path, filepath.Base(key)))
		}
		return p.property(path, key)
	}
	return "", fmt.Errorf("there is no provider %s; use ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}", name)
}

// variable returns an environment variable, if the pattern in the key allowlist permits it.
func (p providers) variable(name, allowlist string) (string, error) {
	if pattern, ok := p.settings[allowlist]; ok {
		allowed, err := regexp.MatchString(`^(?:`+javaTrim(pattern.text)+`)$`, name)
		if err != nil {
			return "", fmt.Errorf("%s: %w", allowlist, err)
		}
		if !allowed {
			return "", fmt.Errorf("%s does not allow %s", allowlist, name)
		}
	}
	text, ok := p.env[name]
	if !ok {
		text, ok = os.LookupEnv(name)
	}
	if !ok {
		return "", fmt.Errorf("the environment has no %s", name)
	}
	return text, nil
}

// checkAllowed returns an error if the key allowlist names paths, and path is in none of them.
func (p providers) checkAllowed(path, allowlist string) error {
	roots := splitList(javaTrim(p.settings[allowlist].text))
	contains := func(root string) bool {
		relative, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(relative)
	}
	if len(roots) > 0 && !slices.ContainsFunc(roots, contains) {
		return fmt.Errorf("%s does not allow %s", allowlist, path)
	}
	return nil
}

func (p providers) property(path, key string) (string, error) {
	file, ok := p.files[path]
	if !ok {
		var err error
		// Unlike server.properties, this file is UTF-8 in Kafka. Source: FileConfigProvider.
		if file, err = byKey(textfile.ReadProperties(path, textfile.UTF8)); err != nil {
			return "", err
		}
		p.files[path] = file
	}
	text, ok := file[key]
	if !ok {
		return "", fmt.Errorf("%s has no key %s", path, key)
	}
	return text, nil
}
