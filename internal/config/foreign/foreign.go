// Package foreign translates the settings of other brokers into ottla's, which are those of Kafka
// 4. Mirrors, topic copies, backups and declared files all use it. rules.go has what is known of
// earlier releases of Kafka and of vendors, and docs/reference/foreign-settings.md describes that.
//
// These things always hold:
//
//   - A translation deletes no record or tombstone that the original settings promise to keep.
//   - A setting of the resource itself is never changed or left out without a [Note].
//   - A key or value that no rule knows stays as it is, so that the caller's validation names it.
//   - Settings that are valid in ottla stay as they are.
package foreign

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// A Setting is the value of one key.
type Setting struct {
	Value string
	Own   bool // it is set on the resource itself, and not inherited
}

// Settings are those of one resource, by key.
type Settings map[string]Setting

// A Note tells the user that a setting was changed or left out.
type Note struct {
	Key  string // as the source names it
	Text string // a sentence without a full stop
}

// Translate returns the settings that have the effect of source in ottla, and notes ordered by key.
// Only topics and brokers have rules. source is not modified.
func Translate(kind kmsg.ConfigResourceType, source Settings) (Settings, []Note) {
	t := translation{kind: kind, settings: Settings{}}
	maps.Copy(t.settings, source)
	if kind == kmsg.ConfigResourceTypeTopic || kind == kmsg.ConfigResourceTypeBroker {
		t.splitTimestampLimit()
		t.completeRedpanda()
		t.renameValidation()
		t.replaceValues()
		t.dropKeys()
	}
	slices.SortStableFunc(t.notes, func(a, b Note) int { return strings.Compare(a.Key, b.Key) })
	return t.settings, t.notes
}

// decisiveKeys decide which records a topic accepts and keeps.
var decisiveKeys = []string{
	"cleanup.policy", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes", afterKey, beforeKey,
	"message.timestamp.type", "min.compaction.lag.ms", "retention.bytes", "retention.ms",
}

// IsDecisive reports whether a topic key decides which records the topic accepts and keeps. A topic
// that moves to a cluster with other defaults needs the value even if it has only inherited it.
func IsDecisive(key string) bool { return slices.Contains(decisiveKeys, key) }

// InheritedDifferences returns the decisive keys, sorted, whose values a translated topic inherits
// and would not inherit from ottla's built-in defaults.
func (s Settings) InheritedDifferences() (keys []string) {
	for _, key := range decisiveKeys {
		k := config.Find(kmsg.ConfigResourceTypeTopic, key)
		if setting, ok := s[key]; ok && !setting.Own && !k.SameValue(setting.Value, *k.Default) {
			keys = append(keys, key)
		}
	}
	return keys
}

// A translation is the state of one call of [Translate].
type translation struct {
	kind     kmsg.ConfigResourceType
	settings Settings
	notes    []Note
}

// name returns the name that a topic key has on the translated resource.
func (t *translation) name(topicKey string) string {
	k := config.Find(kmsg.ConfigResourceTypeTopic, topicKey)
	switch {
	case t.kind == kmsg.ConfigResourceTypeTopic:
		return topicKey
	case k != nil && len(k.Synonyms) > 0:
		return k.Synonyms[0].Name
	}
	return "log." + topicKey
}

func (t *translation) notef(key, format string, args ...any) {
	t.notes = append(t.notes, Note{key, fmt.Sprintf(format, args...)})
}
