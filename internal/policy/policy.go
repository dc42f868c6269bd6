// Package policy has topic policies: bounds on the replicas, partitions and settings of the topics
// with a prefix. They take the place of Kafka's CreateTopicPolicy and AlterConfigPolicy (KIP-108,
// KIP-133). docs/reference/topic-policies.md has the syntax.
//
// Each [Rule] is one dynamic setting of the cluster. So it needs no record and no request of its
// own, and nodes that do not know it keep it. The package only judges changes: the controller
// decides which topics are exempt, and refuses the requests.
package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// Rules are the rules of a cluster, ordered by prefix and property.
type Rules []Rule

// FromSettings returns the rules among a cluster's dynamic settings. Like other invalid settings,
// a rule that this release cannot parse has no effect.
func FromSettings(settings map[string]string) (rules Rules) {
	for key, value := range settings {
		if !config.IsPolicyKey(key) {
			continue
		}
		if r, err := ParseSetting(key, value); err == nil {
			rules = append(rules, r)
		}
	}
	slices.SortFunc(rules, func(a, b Rule) int {
		return cmp.Or(strings.Compare(a.Prefix, b.Prefix), strings.Compare(a.Property, b.Property))
	})
	return rules
}

// For returns the rules that govern a topic: for each property the one with the longest prefix, and
// every total that the topic counts towards.
func (rules Rules) For(topic string) (governing Rules) {
	for _, r := range rules {
		if !strings.HasPrefix(topic, r.Prefix) {
			continue
		}
		if r.Property != TotalPartitions {
			governing = slices.DeleteFunc(governing, func(shorter Rule) bool { return shorter.Property == r.Property })
		}
		governing = append(governing, r)
	}
	return governing
}

// RelaxedBy reports whether setting a rule would allow a value that is refused now.
func (rules Rules) RelaxedBy(next Rule) bool {
	return slices.ContainsFunc(rules.For(next.Prefix), func(r Rule) bool {
		replaced := r.Property == next.Property && (r.Property != TotalPartitions || r.Prefix == next.Prefix)
		return replaced && !r.covers(next)
	})
}

// Concerning returns the rules that a user may see without a permission on the cluster: those for
// all topics, and those for a prefix that the user may describe, or that one of topics has which
// the user may describe.
func (rules Rules) Concerning(topics []string, mayDescribe func(topic string) bool) (visible Rules) {
	sees := map[string]bool{"": true}
	for _, r := range rules {
		if _, known := sees[r.Prefix]; !known {
			sees[r.Prefix] = mayDescribe(r.Prefix) || slices.ContainsFunc(topics, func(t string) bool { return strings.HasPrefix(t, r.Prefix) && mayDescribe(t) })
		}
		if sees[r.Prefix] {
			visible = append(visible, r)
		}
	}
	return visible
}

// Unenforced returns where the rules allow more than a required rule for all topics does: the
// prefixes of looser rules, and "" also if there is no rule for all topics.
func (rules Rules) Unenforced(required Rule) (prefixes []string) {
	if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Prefix == "" && r.Property == required.Property }) {
		return []string{""}
	}
	for _, r := range rules {
		if r.Property == required.Property && !required.covers(r) {
			prefixes = append(prefixes, r.Prefix)
		}
	}
	return prefixes
}

// A Violation is a value that a rule does not allow.
type Violation struct {
	Rule      Rule
	Value     string
	Inherited bool // the value is a default, and not set on the topic
}

// String returns a clause with the rule, and the value that a change would bring.
func (v Violation) String() string { return v.clause("would be") }

// Current is like String for the value that a topic has.
func (v Violation) Current() string { return v.clause("is") }

func (v Violation) clause(verb string) string {
	value := cmp.Or(v.Rule.key.ForPeople(v.Value), "empty")
	if strings.HasPrefix(value, "-") && slices.Contains(unlimitedIfNegative, v.Rule.Property) {
		value = "unlimited"
	}
	if v.Inherited {
		value += " by default"
	}
	return fmt.Sprintf("%s %s %s, but the rule for %s allows %s", v.Rule.Property, verb, value, Scope(v.Rule.Prefix), v.Rule.inWords())
}

// CheckCount returns the violations that a count introduces or worsens. before has the counts that
// it replaces; none for a new topic. The rules are those that govern the topic.
func (rules Rules) CheckCount(property string, count int, before ...int) (violations []Violation) {
	for _, r := range rules {
		if r.Property != property {
			continue
		}
		var tolerated []string
		for _, n := range before {
			tolerated = append(tolerated, strconv.Itoa(n))
		}
		if value := strconv.Itoa(count); !r.allows(value, tolerated...) {
			violations = append(violations, Violation{Rule: r, Value: value})
		}
	}
	return violations
}

// Settings are the configuration of a topic on one broker.
type Settings struct {
	Own      map[string]string // as they were written
	Defaults *config.Topic     // of a topic without settings of its own
	// DefaultMinISR is min.insync.replicas if neither sets it, see [metadata.Image.DefaultMinISR].
	DefaultMinISR int
}

// CheckSettings is like [Rules.CheckCount] for the values in force of a topic's settings.
func (rules Rules) CheckSettings(next Settings, before ...Settings) (violations []Violation) {
	for _, r := range rules {
		if !r.isSetting() {
			continue
		}
		var tolerated []string
		for _, s := range before {
			value, _ := s.inForce(r.Property)
			tolerated = append(tolerated, value)
		}
		if value, own := next.inForce(r.Property); !r.allows(value, tolerated...) {
			violations = append(violations, Violation{r, value, !own})
		}
	}
	return violations
}

// inForce returns the canonical value that a log goes by, which another key may provide, and
// whether the topic sets it.
func (s Settings) inForce(key string) (value string, own bool) {
	if key == "segment.bytes" {
		if value, own = s.lookup("internal.segment.bytes"); own {
			return value, true
		}
	}
	value, own = s.lookup(key)
	if total, isLocal := strings.CutPrefix(key, "local."); isLocal && value == "-2" {
		return s.lookup(total)
	}
	return value, own
}

func (s Settings) lookup(key string) (value string, own bool) {
	if text, ok := s.Own[key]; ok {
		if value, err := config.Find(kmsg.ConfigResourceTypeTopic, key).Canonical(text); err == nil {
			return value, true
		}
	}
	if key == config.MinISRKey {
		return strconv.Itoa(s.Defaults.IntOr(key, s.DefaultMinISR)), false
	}
	return s.Defaults.String(key), false
}
