package admin

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

func entriesOf(list []config.Entry) Entries {
	all := Entries{}
	for _, e := range list {
		all[e.Name] = e
	}
	return all
}

// texts returns the hazards of an edit that have a limit, where they need one.
func texts(v view, set, drop string) []string {
	all, e := exposures{}, Edit{v.Resource, pairs(set), strings.Fields(drop)}
	for _, h := range v.hazards(e) {
		all.of(h, v.limit(h, e))
	}
	return slices.Collect(maps.Keys(all))
}

func TestHazards(t *testing.T) {
	broker, err := config.Parse(config.Sources{Properties: pairs("log.retention.hours=24")})
	if err != nil {
		t.Fatal(err)
	}
	defaults, cluster := map[string]int{config.MinISRKey: 2}, Resource{Kind: kmsg.ConfigResourceTypeBroker}
	node := entriesOf(broker.DescribeBroker(config.Describe{Synonyms: true, Defaults: defaults}))
	for _, c := range []struct{ has, set, drop, want string }{
		{"", "retention.ms=3600000", "", "older than 1 hour"},
		{"", "retention.ms=90000000", "", ""},
		{"", "retention.ms=-1", "", ""},
		{"retention.ms=-1", "retention.ms=90000000", "", "older than 25 hours"},
		{"retention.ms=90000000", "", "retention.ms", "older than 1 day"},
		{"retention.ms=3600000", "", "retention.ms", ""},
		{"", "retention.bytes=1000000", "", "beyond 1000000 B"},
		{"cleanup.policy=compact", "retention.ms=1", "", ""},
		{"cleanup.policy=compact", "", "cleanup.policy", "older than 1 day"},
		{"", "cleanup.policy=delete,compact", "", "compaction deletes"},
		{"", "cleanup.policy=", "", ""},
		{"cleanup.policy=", "cleanup.policy=delete", "", "older than 1 day"},
		{"remote.storage.enable=true", "remote.storage.enable=false", "", "tiered storage"},
		{"remote.storage.enable=true", "", "remote.storage.enable", "tiered storage"},
		{"", "remote.storage.enable=false", "", ""},
		{"", "unclean.leader.election.enable=TRUE", "", "out-of-sync"},
		{"min.insync.replicas=2", "min.insync.replicas=1", "", "single replica"},
		{"min.insync.replicas=2", "min.insync.replicas=01", "", "single replica"},
		{"min.insync.replicas=3", "min.insync.replicas=2", "", ""},
		{"min.insync.replicas=2", "", "min.insync.replicas", ""},
	} {
		topic := entriesOf(broker.DescribeTopic(pairs(c.has), config.Describe{Synonyms: true, Defaults: defaults}))
		got := texts(view{Resource{kmsg.ConfigResourceTypeTopic, "t"}, topic, "1", node, nil}, c.set, c.drop)
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
	// The cluster's description has no value that is not set dynamically.
	for set, want := range map[string]int{
		"log.retention.ms=1000": 1, "log.retention.ms=90000000": 0, "ottla.acks.durable=false": 1, "ottla.acks.durable=true": 0,
		"min.insync.replicas=1": 1, "min.insync.replicas=2": 0, "ottla.retention.from.arrival=false": 1, "ottla.retention.from.arrival=true": 0,
	} {
		if got := texts(view{cluster, nil, "1", node, nil}, set, ""); len(got) != want {
			t.Errorf("%s for the cluster: %q", set, got)
		}
	}
	if got := texts(view{Resource: cluster}, "log.retention.ms=90000000", ""); len(got) != 1 {
		t.Errorf("a limit that replaces an unknown one: %q", got)
	}
}
