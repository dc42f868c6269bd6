package foreign

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// parse reads words key=value, which are set on the resource, and ~key=value, which it inherits.
func parse(text string) Settings {
	all := Settings{}
	for word := range strings.FieldsSeq(expand(text)) {
		key, value, _ := strings.Cut(word, "=")
		key, inherited := strings.CutPrefix(key, "~")
		all[key] = Setting{value, !inherited}
	}
	return all
}

var expand = strings.NewReplacer("DIFFERENCE", differenceKey, "BEFORE", beforeKey, "AFTER", afterKey, "MAX", unlimited).Replace

func TestTranslate(t *testing.T) {
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	for _, c := range []struct {
		name                string
		kind                kmsg.ConfigResourceType
		source, want, noted string
	}{
		{"defaults of Kafka 3.5", topic, "~DIFFERENCE=MAX ~message.format.version=3.0-IV1", "~BEFORE=MAX ~AFTER=MAX", ""},
		{"overrides of Kafka 2.8", topic, "DIFFERENCE=5 message.format.version=2.8 segment.bytes=14 segment.index.bytes=0 flush.messages=0",
			"BEFORE=5 AFTER=5 segment.bytes=1048576 segment.index.bytes=4 flush.messages=1",
			"flush.messages message.format.version DIFFERENCE segment.bytes segment.index.bytes"},
		{"three limits of Kafka 3.6", topic, "DIFFERENCE=5 ~BEFORE=MAX AFTER=7", "BEFORE=5 AFTER=7", "DIFFERENCE"},
		{"Redpanda", topic, "~delete.retention.ms=-1 segment.ms=-1 segment.bytes=4294967296 compression.type=none ~flush.bytes=1 ~redpanda.remote.write=true ~AFTER=9",
			"~delete.retention.ms=MAX segment.ms=MAX segment.bytes=2147483647 compression.type=uncompressed ~AFTER=9",
			"compression.type delete.retention.ms redpanda.remote.write segment.bytes segment.ms"},
		{"Redpanda that keeps all tombstones", topic, "~redpanda.remote.write=false", "~delete.retention.ms=MAX ~AFTER=MAX", ""},
		{"local retention is no retention", topic, "retention.local.target.ms=1 confluent.tier.local.hotset.ms=1", "", "confluent.tier.local.hotset.ms retention.local.target.ms"},
		{"Redpanda's validation", topic, "redpanda.value.schema.id.validation=true ~confluent.value.schema.validation=false redpanda.key.subject.name.strategy=RecordNameStrategy",
			"confluent.value.schema.validation=true confluent.key.subject.name.strategy=" + config.RecordNameStrategy,
			"redpanda.key.subject.name.strategy redpanda.value.schema.id.validation"},
		{"validation by Confluent's name", topic, "~redpanda.key.schema.id.validation=false confluent.key.schema.validation=true", "confluent.key.schema.validation=true", ""},
		{"a broker", broker, "log.DIFFERENCE=5 log.segment.bytes=1000 log.message.downconversion.enable=false", "log.BEFORE=5 log.AFTER=5 log.segment.bytes=1048576",
			"log.message.downconversion.enable log.DIFFERENCE log.segment.bytes"},
	} {
		got, notes := Translate(c.kind, parse(c.source))
		var noted []string
		for _, n := range notes {
			noted = append(noted, n.Key)
		}
		if !maps.Equal(got, parse(c.want)) || strings.Join(noted, " ") != expand(c.noted) {
			t.Errorf("%s: got %v with the notes %v", c.name, got, notes)
		}
		for key, s := range got {
			if _, err := config.Find(c.kind, key).Canonical(s.Value); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	}
}

// Valid settings need no translation, and mistakes are left for validation to refuse.
func TestUnchanged(t *testing.T) {
	for _, kind := range []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker} {
		defaults := Settings{}
		for _, k := range config.Keys(kind) {
			if k.Default != nil {
				defaults[k.Name] = Setting{*k.Default, true}
			}
		}
		for _, source := range []Settings{defaults, parse("retention.mss=1 segment.bytes=0 delete.retention.ms=-7 confluent.value.schema.validate=true")} {
			if got, notes := Translate(kind, source); !maps.Equal(got, source) || len(notes) > 0 {
				t.Errorf("%s: got %v with the notes %v", kind, got, notes)
			}
		}
	}
}

func TestInheritedDifferences(t *testing.T) {
	got := parse("~retention.ms=-1 retention.bytes=5 ~cleanup.policy=delete ~segment.ms=5").InheritedDifferences()
	if !slices.Equal(got, []string{"retention.ms"}) {
		t.Errorf("got %v", got)
	}
}

func TestReport(t *testing.T) {
	got := Report{"x": {"e", "d", "c", "b", "a"}, "y": {"a"}}.Lines()
	if !slices.Equal(got, []string{"topics a, b, c and 2 more: x", "topic a: y"}) {
		t.Errorf("got %q", got)
	}
}
