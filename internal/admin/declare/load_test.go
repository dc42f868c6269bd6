package declare

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
)

func load(text string) (*Files, error) { return Load([]string{"-"}, strings.NewReader(text)) }

func TestInvalidFiles(t *testing.T) {
	const v, topic = "version: 1\n", "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\n"
	for _, c := range []struct{ text, want string }{
		{"", "nothing is declared"},
		{"# a comment\n---\n", "nothing is declared"},
		{"apiVersion: v1\nkind: ConfigMap\n", "nothing is declared"},
		{"topics: {a: {}}\n", "may be truncated"},
		{"version: 2\n", "only version 1"},
		{"- a\n", "must be a mapping"},
		{v + "topics:\n\ta: {}\n", "line 3 is indented with a tab"},
		{v + "topics:\u00a0\n  a: {}\n", "line 2 has a no-break space"},
		{v + "topic: {}\n", "did you mean topics?"},
		{v + "topics:\n  a:\n    partitons: 3\n", `line 4: a has no key "partitons"; did you mean partitions?`},
		{v + "topics:\n  a: {}\n  a: {}\n", `"a" already defined`},
		{v + "topics: {a: {}}\n---\n" + topic + "metadata: {name: a}\n", "topic a is already declared at stdin:2"},
		{v + "topics: {null: {}}\n", "put it in quotes"},
		{v + "topics: {__consumer_offsets: {}}\n", "left to the brokers"},
		{v + "topics: {a: {partitions: 0}}\n", "whole number from 1"},
		{v + "topics: {a: {replicationFactor: 65539}}\n", "from 1 to 32767"},
		{v + "topics: {a: {config: {retention.ms: }}}\n", "retention.ms has no value"},
		{v + "topics: {a: {config: {retention.ms: soon}}}\n", "not a duration"},
		{v + "users: {a: {password: hunter2}}\n", "must not be in the file"},
		{v + "brokers: {1: {listener.name.a.ssl.key.password: hunter2}}\n", "must not be in the file"},
		{v + "mirrors: {m: {source: a, topics: 'a, b'}}\n", "did you mean 'a|b'?"},
		{v + "mirrors: {m: {topics: a}}\n", "source needs a value"},
		{v + "mirrors: {m: {source: a, topics: a, follow: [ofsets]}}\n", "did you mean offsets?"},
		{v + "mirrors: {m: {source: a, topics: a, follow: }}\n", "write [] for records only"},
		{v + "mirrors: {m: {source: a, topics: a, throttle: fast}}\n", "bytes per second"},
		{v + "mirrors: {m: {source: a, topics: a, syncInterval: -1}}\n", "must be a time"},
		{v + "mirrors: {m: {source: a, topics: a, sourceConfig: }}\n", "sourceConfig needs a value"},
		{v + "mirrors: {m: {source: a, topics: a, sourceConfig: sasl.password=hunter2}}\n", "path of a properties file"},
		{v + "mirrors: {m: {source: a, topics: a, sourceConfig: {sasl.password: hunter2}}}\n", "must not be in the file"},
		{v + "mirrors: {m: {source: a, topics: a, sourceConfig: {sasl.jaas.config: hunter2}}}\n", "must not be in the file"},
		{v + "mirrors: {m: {source: a, topics: a, sourceConfig: {ssl.key.pem: hunter2}}}\n", "must not be in the file"},
		{v + "quotas: [{producer_byte_rate: 1}]\n", "needs a user"},
		{v + "quotas: [{user: a, producer_byte_rate: '1,5M'}]\n", "write bytes a second"},
		{v + "acls: [{principal: a, operations: [raed], resourceType: topic, resource: a}]\n", "did you mean read?"},
		{v + "acls: [{principal: a, operations: [read], resourceType: topic, resource: a, host: }]\n", "host needs a value"},
		{v + "acls: [{principal: 'user:a', operations: [read], resourceType: topic, resource: a}]\n", `write "User:a"`},
		{v + "acls: [{principal: a, resourceType: cluster}]\n", "needs operations"},
		{"apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopik\n", "did you mean KafkaTopic?"},
		{topic + "metadata: {name: a, labels: {strimzi.io/cluster: x}}\n---\n" + topic + "metadata: {name: b, labels: {strimzi.io/cluster: y}}\n", "files of one cluster"},
	} {
		if _, err := load(c.text); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v; want %q, and no secret", c.text, err, c.want)
		}
	}
}

func TestAnchorsAndLists(t *testing.T) {
	f, err := load("version: 1\r\ntopics:\r\n  a: &usual\r\n    partitions: 3\r\n    config: {cleanup.policy: [compact, delete]}\r\n  007:\r\n    <<: *usual\r\n    partitions: 4\r\n")
	if err != nil {
		t.Fatal(err)
	}
	if got := f.sections[topicsKey].(topics)["007"]; got.partitions != 4 || got.settings["cleanup.policy"].text != "compact,delete" {
		t.Errorf("%+v", got)
	}
}

// TestDocumentedExample: the example of the reference page is valid, and shows every kind.
func TestDocumentedExample(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/declared-files.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	if f, err := load(example); err != nil || len(f.sections) != len(kinds) {
		t.Errorf("%+v, %v", f, err)
	}
}

// TestExportedText: names and values are read back as they were, whatever YAML might take them for.
func TestExportedText(t *testing.T) {
	for _, text := range []string{"null", "~", "*", "<<", "true", "no", "007", "1.10", "1e3", "-0", "a: b", " a ", "#", "a \nb\n", "\x1b[2J", "ü", "2026-01-02"} {
		groups, keys, file := newMapping(), newMapping(), newMapping()
		put(keys, "key", plainNode(text))
		put(groups, text, keys)
		put(file, "groups", groups)
		put(file, versionKey, plainNode(formatVersion))
		out, err := yaml.Marshal(file)
		if err != nil {
			t.Fatal(err)
		}
		f, err := load(string(out))
		if err != nil || f.sections["groups"].(*namedSettings).declared[text]["key"].text != text {
			t.Errorf("%q is exported as %s: %v", text, out, err)
		}
	}
	for _, c := range [][3]string{{"retention.ms", "604800000", "7d"}, {"retention.bytes", "1073741824", "1GiB"}, {"flush.messages", "60000", "60000"}} {
		if got := admin.ForPeople(kmsg.ConfigResourceTypeTopic, c[0], c[1]); got != c[2] {
			t.Errorf("%s is exported as %s, want %s", c[0], got, c[2])
		}
	}
}
