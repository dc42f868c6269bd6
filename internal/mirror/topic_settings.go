package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/quote"
	"ottla/internal/config"
	"ottla/internal/config/foreign"
	"ottla/internal/protocol"
)

// neverCopied has the topic settings that depend on a cluster's brokers, disks or store. An entry
// that ends with a dot stands for all keys that begin with it.
var neverCopied = []string{
	"unclean.leader.election.enable", "remote.", "local.retention.", "flush.", "preallocate", "file.delete.delay.ms", "internal.",
}

// whyNotCopied returns why a mirror leaves a topic setting out, and the remedy, or "".
func (f *follower) whyNotCopied(key string) string {
	never := slices.ContainsFunc(neverCopied, func(never string) bool {
		return key == never || strings.HasSuffix(never, ".") && strings.HasPrefix(key, never)
	})
	switch k := config.Find(kmsg.ConfigResourceTypeTopic, key); {
	case k == nil:
		return "ottla has no such setting"
	case never, k.Extension && !isValidation(key):
		return "it depends on the cluster; the mirror's -c sets it"
	case isValidation(key) && !f.mirror.Schemas:
		return "schemas do not follow; set it once they are imported"
	case isValidation(key) && f.o.View.Config().String("ottla.schema.registry.listener") == "":
		return "the schema registry is off; set ottla.schema.registry.listener"
	}
	return ""
}

// isValidation reports whether a topic key is one of schema validation.
func isValidation(key string) bool {
	return strings.HasSuffix(key, ".validation") || strings.HasSuffix(key, ".subject.name.strategy")
}

// overrides reports whether the mirror sets a key on all its topics.
func (f *follower) overrides(key string) bool {
	return slices.ContainsFunc(f.mirror.TopicConfig, func(s protocol.Setting) bool { return s.Key == key })
}

// wantedSettings returns all that is to be set on a topic that now has own. A value that the source
// takes from its brokers is set too, if this cluster's default differs. The notes say what was
// translated or is not copied. The error names the values that are invalid here, and left out.
func (f *follower) wantedSettings(own map[string]string, source sourceSettings) (wanted map[string]string, notes []string, err error) {
	settings, translations := source.translate()
	for _, n := range translations {
		if !f.overrides(n.Key) {
			notes = append(notes, n.Text)
		}
	}
	wanted = map[string]string{}
	maps.Copy(wanted, own)
	if len(settings) > 0 { // ottla describes the keys of validation only while they are set
		maps.DeleteFunc(wanted, func(key, _ string) bool {
			_, described := settings[key]
			return !described && isValidation(key) && f.whyNotCopied(key) == ""
		})
	}
	var errs errorList
	errs.add(source.err)
	defaults := f.o.View.Config().Topic(nil)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		s, k := settings[key], config.Find(kmsg.ConfigResourceTypeTopic, key)
		isDefault := k != nil && s.Value == defaults.String(key)
		switch why := f.whyNotCopied(key); {
		case f.overrides(key), key == minISRKey, strings.HasSuffix(key, ".throttled.replicas"):
		case why != "":
			if _, set := own[key]; !set && !isDefault && (s.Own || k != nil && s.Value == "true") {
				notes = append(notes, fmt.Sprintf("%s=%s is not copied: %s", key, s.Value, why))
			}
		case !s.Own && isDefault:
			delete(wanted, key)
		default:
			if _, err := k.Canonical(s.Value); err != nil {
				errs.add(fmt.Errorf("a setting of the source is not valid here: %w; choose a value with `%s`", err, quote.Command("ottla mirror update", "-c "+key+"=VALUE", f.mirror.Name)))
			} else {
				wanted[key] = s.Value
			}
		}
	}
	for _, s := range f.mirror.TopicConfig {
		wanted[s.Key] = s.Value
	}
	return wanted, notes, errs.err()
}

// translate returns the settings in this cluster's terms.
func (s sourceSettings) translate() (foreign.Settings, []foreign.Note) {
	settings := make(foreign.Settings, len(s.values))
	for key, value := range s.values {
		settings[key] = foreign.Setting{Value: value, Own: s.own[key]}
	}
	return foreign.Translate(kmsg.ConfigResourceTypeTopic, settings)
}
