package policy

import (
	"strings"
	"testing"

	"ottla/internal/config"
)

// rule parses PREFIX:PROPERTY=ALLOWED.
func rule(text string) (Rule, error) {
	prefix, rest, _ := strings.Cut(text, ":")
	property, allowed, _ := strings.Cut(rest, "=")
	return Parse(prefix, property, allowed)
}

// stored returns rules after their way through the cluster's settings.
func stored(t *testing.T, texts ...string) Rules {
	t.Helper()
	settings := map[string]string{"log.retention.ms": "1", Key("", "of.a.later.release"): "1"}
	for _, text := range texts {
		r, err := rule(text)
		if err != nil {
			t.Fatal(err)
		}
		settings[r.Key()] = r.Allowed
	}
	return FromSettings(settings)
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		":replicas=3..":                          "3..",
		":replicas= 03 .. 3":                     "3",
		"a.prefix.b:total.partitions=500":        "..500",
		".:retention.ms=1h..7d":                  "3600000..604800000",
		":retention.ms=1s..unlimited":            "1000..-1",
		":max.message.bytes=..1.5KiB":            "..1536",
		":min.cleanable.dirty.ratio=0.10..1":     "0.1..1.0",
		":cleanup.policy=delete, compact,delete": "compact,delete",
		":unclean.leader.election.enable=FALSE":  "false",
		":compression.type=..":                   "..",
	} {
		if got := stored(t, text); len(got) != 1 || got[0].Allowed != want || !strings.HasPrefix(text, got[0].Prefix+":"+got[0].Property+"=") {
			t.Errorf("%s: got %+v, want %s", text, got, want)
		}
	}
	for text, want := range map[string]string{
		"team.*:replicas=3":                        "no wildcard",
		":replica=3":                               "did you mean replicas?",
		":replicas=":                               "allows no value",
		":replicas=3..2":                           "lower bound is above",
		":replicas=1...5":                          "two dots",
		":replicas=2,3":                            "MIN..MAX",
		":partitions=..-1":                         "not a valid bound",
		":total.partitions=5..":                    "only an upper bound",
		":retention.ms=..soon":                     "not a duration",
		":min.cleanable.dirty.ratio=NaN":           "not a valid bound",
		":cleanup.policy=delete,":                  "empty",
		":compression.type=zip":                    "must be one of",
		":leader.replication.throttled.replicas=*": "reassignments set",
	} {
		if _, err := rule(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestCheckSettings(t *testing.T) {
	defaults := config.Default().Topic(nil)
	settings := func(pair string) Settings {
		key, value, _ := strings.Cut(pair, "=")
		return Settings{map[string]string{key: value}, defaults, 1}
	}
	for _, c := range []struct {
		rule, before, next string // before is empty for a new topic
		allowed            bool
	}{
		{"retention.ms=10..20", "", "retention.ms= 20", true},
		{"retention.ms=10..20", "", "retention.ms=21", false},
		{"retention.ms=10..20", "", "", false},
		{"retention.ms=..20", "", "retention.ms=-1", false},
		{"retention.ms=10..", "", "retention.ms=-1", true},
		{"retention.bytes=..20", "", "retention.bytes=-7", false},
		{"retention.ms=10..20", "retention.ms=-1", "retention.ms=30", true},
		{"retention.ms=10..20", "retention.ms=30", "retention.ms=31", false},
		{"retention.ms=10..20", "retention.ms=30", "retention.ms=9", false},
		{"local.retention.ms=..20", "", "retention.ms=20", true},
		{"local.retention.ms=..20", "", "retention.ms=21", false},
		{"segment.bytes=16MiB..", "", "internal.segment.bytes=100", false},
		{"cleanup.policy=delete", "", "cleanup.policy=delete,compact", false},
		{"cleanup.policy=delete,compact", "", "cleanup.policy=", false},
		{"cleanup.policy=delete", "cleanup.policy=compact", "cleanup.policy=delete,compact", true},
		{"unclean.leader.election.enable=false", "", "unclean.leader.election.enable= TRUE", false},
		{"compression.type=zstd", "compression.type=lz4", "compression.type=gzip", false},
	} {
		var before []Settings
		if c.before != "" {
			before = append(before, settings(c.before))
		}
		if got := stored(t, ":"+c.rule).CheckSettings(settings(c.next), before...); (len(got) == 0) != c.allowed {
			t.Errorf("%+v: violations %v", c, got)
		}
	}
}

func TestRelaxedBy(t *testing.T) {
	rules := stored(t, ":partitions=..10", ":total.partitions=100", "a:cleanup.policy=delete")
	for text, want := range map[string]bool{
		":partitions=..9": false, ":partitions=..11": true, "a:partitions=2..": true, "a:replicas=3": false,
		":total.partitions=200": true, "a:total.partitions=200": false, "ab:cleanup.policy=..": true, "b:cleanup.policy=compact": false,
	} {
		if got := rules.RelaxedBy(stored(t, text)[0]); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

func TestRuleInFilePreventsStart(t *testing.T) {
	_, err := config.Parse(config.Sources{Set: []string{Key("", Replicas) + "=3.."}})
	if err == nil || !strings.Contains(err.Error(), "ottla policy set") {
		t.Errorf("got %v", err)
	}
}
