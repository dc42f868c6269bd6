package foreign

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

const (
	differenceKey = "message.timestamp.difference.max.ms"
	beforeKey     = "message.timestamp.before.max.ms"
	afterKey      = "message.timestamp.after.max.ms"

	unlimited = "9223372036854775807"
	maxInt    = "2147483647"
)

// splitTimestampLimit replaces the one limit of Kafka before 3.6 by the two of KIP-937. Kafka 3.6
// to 3.9 have all three, and use the old one in place of a new one that is unlimited.
func (t *translation) splitTimestampLimit() {
	key := t.name(differenceKey)
	old, ok := t.settings[key]
	if !ok {
		return
	}
	delete(t.settings, key)
	var replaced []string
	for _, successor := range []string{t.name(beforeKey), t.name(afterKey)} {
		if s, ok := t.settings[successor]; !ok || s.Value == unlimited {
			t.settings[successor], replaced = Setting{old.Value, old.Own || s.Own}, append(replaced, successor)
		}
	}
	switch {
	case !old.Own:
	case len(replaced) == 0:
		t.notef(key, "%s is left out: %s and %s override it", key, t.name(beforeKey), t.name(afterKey))
	default:
		t.notef(key, "%s=%s becomes %s", key, old.Value, strings.Join(replaced, " and "))
	}
}

// completeRedpanda adds the limits that earlier releases of Redpanda do not describe, because they
// lack them. Kafka's defaults would delete tombstones and refuse timestamps.
func (t *translation) completeRedpanda() {
	if _, ok := t.settings["redpanda.remote.write"]; !ok || t.kind != kmsg.ConfigResourceTypeTopic {
		return
	}
	for _, key := range []string{"delete.retention.ms", afterKey} {
		if _, ok := t.settings[key]; !ok {
			t.settings[key] = Setting{Value: unlimited}
		}
	}
}

// validationKeys has Redpanda's keys of schema validation, with Confluent's, which ottla uses.
var validationKeys = map[string]string{
	"redpanda.key.schema.id.validation":    "confluent.key.schema.validation",
	"redpanda.key.subject.name.strategy":   "confluent.key.subject.name.strategy",
	"redpanda.value.schema.id.validation":  "confluent.value.schema.validation",
	"redpanda.value.subject.name.strategy": "confluent.value.subject.name.strategy",
}

// renameValidation renames validationKeys. Redpanda describes both names, so the one that is not at
// its default counts.
func (t *translation) renameValidation() {
	for key, successor := range validationKeys {
		old, ok := t.settings[key]
		k := config.Find(t.kind, successor)
		if !ok || k == nil {
			continue
		}
		delete(t.settings, key)
		for _, class := range []string{config.TopicNameStrategy, config.RecordNameStrategy, config.TopicRecordNameStrategy} {
			if strings.HasSuffix(class, "."+old.Value) {
				old.Value = class
			}
		}
		if s, ok := t.settings[successor]; !ok || k.SameValue(s.Value, *k.Default) {
			t.settings[successor] = old
		}
		if old.Own {
			t.notef(key, "%s becomes %s=%s", key, successor, t.settings[successor].Value)
		}
	}
}

const (
	noLimit  = "which is no limit in Kafka"
	smallest = "the smallest value of Kafka 4"
	largest  = "the largest value of Kafka"
)

// replacements are for values that are valid elsewhere and out of range in Kafka 4.
var replacements = []struct {
	key        string
	matches    func(value string) bool
	value, why string
}{
	// Redpanda describes a limit that is switched off as -1, and has sizes beyond 32 bits.
	{"delete.retention.ms", between(-1, -1), unlimited, noLimit},
	{"segment.ms", between(-1, -1), unlimited, noLimit},
	{"segment.bytes", between(math.MaxInt32+1, math.MaxInt64), maxInt, largest},
	{"max.message.bytes", between(math.MaxInt32+1, math.MaxInt64), maxInt, largest},
	{"compression.type", func(value string) bool { return value == "none" }, "uncompressed", "its name in Kafka"},
	// Earlier releases of Kafka have lower minimums.
	{"segment.bytes", between(14, 1<<20-1), "1048576", smallest},
	{"segment.index.bytes", between(0, 3), "4", smallest},
	{"flush.messages", between(0, 0), "1", smallest},
}

// between returns the test for an integer from low to high, inclusive.
func between(low, high int64) func(string) bool {
	return func(value string) bool {
		n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		return err == nil && low <= n && n <= high
	}
}

func (t *translation) replaceValues() {
	for _, r := range replacements {
		key := t.name(r.key)
		s, ok := t.settings[key]
		if !ok || !r.matches(s.Value) {
			continue
		}
		if _, err := config.Find(t.kind, key).Canonical(s.Value); err != nil { // a broker's key may have a wider range
			t.settings[key] = Setting{r.value, s.Own}
			t.notef(key, "%s=%s becomes %s, %s", key, s.Value, r.value, r.why)
		}
	}
}

// removedKeys are the topic keys that Kafka 4 has removed without a successor, with the reason.
var removedKeys = map[string]string{
	"message.format.version":        "Kafka 4 has one record format",
	"message.downconversion.enable": "Kafka 4 has no down-conversion",
}

const (
	tieredRemedy = "set remote.storage.enable=true for tiered storage, or all records stay on the brokers' disks"
	localRemedy  = "with tiered storage, set local.retention.ms or local.retention.bytes"
	noEquivalent = "it is a vendor's setting that ottla does not have"
)

// vendorKeys are matched in this order. A feature gets a note even if it is inherited, unless it is
// off.
var vendorKeys = []struct {
	prefix, why string
	feature     bool
}{
	{"redpanda.remote.write", tieredRemedy, true},
	{"confluent.tier.enable", tieredRemedy, true},
	{"diskless.enable", tieredRemedy, true},
	{"redpanda.iceberg.mode", "the source's Iceberg table is not continued", true},
	{"confluent.placement.constraints", "replicas are placed by broker.rack", true},
	{"write.caching", "ottla.acks.durable says whether acks=all waits for the disks", true},
	{"retention.local.target.", localRemedy, false},
	{"confluent.tier.local.hotset.", localRemedy, false},
	{"initial.retention.local.target.", noEquivalent, false},
	{"compaction.strategy", "compaction keeps the record with the highest offset", false},
	{"flush.bytes", noEquivalent, false},
	{"remote.log.msk.", noEquivalent, false},
	{"redpanda.", noEquivalent, false},
	{"confluent.", noEquivalent, false},
	{"warpstream.", noEquivalent, false},
}

// dropKeys removes removedKeys and vendorKeys. Its notes have no values, which may be secret.
func (t *translation) dropKeys() {
	for _, key := range slices.Collect(maps.Keys(t.settings)) {
		why, feature := t.whyDropped(key)
		if why == "" {
			continue
		}
		if s := t.settings[key]; s.Own || feature && !slices.Contains([]string{"", "false", "disabled"}, s.Value) {
			t.notef(key, "%s is left out: %s", key, why)
		}
		delete(t.settings, key)
	}
}

// whyDropped returns "" for a key that stays.
func (t *translation) whyDropped(key string) (why string, feature bool) {
	// A misspelt key of schema validation must be refused.
	if config.Find(t.kind, key) != nil || strings.HasPrefix(key, "confluent.key.") || strings.HasPrefix(key, "confluent.value.") {
		return "", false
	}
	for removed, why := range removedKeys {
		if key == t.name(removed) {
			return why, false
		}
	}
	for _, v := range vendorKeys {
		if strings.HasPrefix(key, v.prefix) {
			return v.why, v.feature
		}
	}
	return "", false
}
