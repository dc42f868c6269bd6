package declare

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"ottla/internal/admin/mirrors"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol"
)

// A sourceConfig has the client properties for a mirror's source: in a file of their own, or as a
// mapping whose secrets are references.
type sourceConfig struct {
	at         value // not set if the mirror declares none
	file       *string
	properties map[string]setting
}

func readSourceConfig(v value) sourceConfig {
	c := sourceConfig{at: v}
	switch {
	case v.node == nil:
	case !v.is(yaml.MappingNode):
		// The text is not repeated in an error, since it may have a password.
		if c.file = new(v.required()); strings.ContainsAny(*c.file, "=\n") || strings.Contains(*c.file, "${") {
			v.fail("sourceConfig must be the path of a properties file, or a mapping of KEY: VALUE")
		}
	default:
		c.properties = map[string]setting{}
		for key, entry := range v.mapping().all() {
			if entry.required() != "" && isSecretProperty(key) {
				readReference(entry)
			}
			c.properties[key] = setting{entry, entry.text()}
		}
	}
	return c
}

// isSecretProperty reports whether a client property of Java or librdkafka may have a secret.
func isSecretProperty(key string) bool {
	return needsReference(key) || strings.Contains(key, "passphrase") || strings.HasSuffix(key, "key.pem") || key == "sasl.oauthbearer.config"
}

// resolve returns the properties for a broker, with their secrets.
func (c sourceConfig) resolve(p *planner, source string) ([]protocol.Setting, error) {
	if !c.at.isSet() {
		return nil, nil
	}
	sources := clientconfig.Sources{File: c.file, Env: p.opts.Env, Bootstrap: &source, Explicit: true}
	for _, key := range sortedKeys(c.properties) {
		s := c.properties[key]
		if strings.Contains(s.text, "${") {
			if _, err := p.resolve(s.at, s.text); err != nil { // it refuses an empty secret
				return nil, err
			}
		}
		sources.Properties = append(sources.Properties, key+"="+s.text)
	}
	loaded, err := clientconfig.Load(sources)
	if err != nil {
		return nil, c.at.errorf("sourceConfig: %s", strings.TrimPrefix(err.Error(), "--command-config: "))
	}
	portable, err := loaded.Portable()
	if err != nil {
		return nil, c.at.errorf("sourceConfig: %s", err)
	}
	p.Notes = append(p.Notes, loaded.Warnings()...)
	return mirrors.SortedSettings(portable), nil
}
