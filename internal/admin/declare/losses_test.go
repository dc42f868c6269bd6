package declare

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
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

func describedAs(r admin.Resource, entries []config.Entry) described {
	d := described{r, map[string]config.Entry{}}
	for _, e := range entries {
		d.entries[e.Name] = e
	}
	return d
}

func TestLosses(t *testing.T) {
	broker, err := config.Parse(config.Sources{Properties: pairs("log.retention.hours=24")})
	if err != nil {
		t.Fatal(err)
	}
	node := describedAs(admin.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: "1"}, broker.DescribeBroker(config.Describe{Synonyms: true}))
	for _, c := range []struct{ has, set, drop, want string }{
		{"", "retention.ms=3600000", "", "new retention time"},
		{"", "retention.ms=90000000", "", ""},
		{"", "retention.ms=-1", "", ""},
		{"retention.ms=-1", "retention.ms=90000000", "", "new retention time"},
		{"retention.ms=90000000", "", "retention.ms", "new retention time"},
		{"retention.ms=3600000", "", "retention.ms", ""},
		{"", "retention.bytes=1000000", "", "new retention size"},
		{"cleanup.policy=compact", "retention.ms=1", "", ""},
		{"cleanup.policy=compact", "", "cleanup.policy", "retention begins"},
		{"", "cleanup.policy=delete,compact", "", "compaction begins"},
		{"", "cleanup.policy=", "", ""},
		{"cleanup.policy=", "cleanup.policy=delete", "", "retention begins"},
		{"remote.storage.enable=true", "remote.storage.enable=false", "", "tiered storage"},
		{"remote.storage.enable=true", "", "remote.storage.enable", "tiered storage"},
		{"", "remote.storage.enable=false", "", ""},
		{"", "unclean.leader.election.enable=TRUE", "", "out-of-sync"},
		{"min.insync.replicas=2", "min.insync.replicas=1", "", "single replica"},
		{"min.insync.replicas=3", "min.insync.replicas=2", "", ""},
		{"min.insync.replicas=2", "", "min.insync.replicas", ""},
	} {
		topic := describedAs(admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "t"}, broker.DescribeTopic(pairs(c.has), config.Describe{}))
		got := losses(topic, node, pairs(c.set), strings.Fields(c.drop))
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
	// The cluster's description has no value that is not set dynamically.
	for set, want := range map[string]int{
		"log.retention.ms=1000": 1, "log.retention.ms=90000000": 0, "ottla.acks.durable=false": 1, "ottla.acks.durable=true": 0,
		"min.insync.replicas=1": 1, "min.insync.replicas=2": 0,
	} {
		if got := losses(described{Resource: wholeCluster}, node, pairs(set), nil); len(got) != want {
			t.Errorf("%s for the cluster: %q", set, got)
		}
	}
	if got := losses(described{Resource: wholeCluster}, described{}, pairs("log.retention.ms=90000000"), nil); len(got) != 1 {
		t.Errorf("a limit that replaces an unknown one: %q", got)
	}
}
