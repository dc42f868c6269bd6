package config

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// An apacheRow is a line of testdata/apache-4.4.0.jsonl, which DumpTable.java
// wrote from Apache's jars.
type apacheRow struct {
	Kind, Name, Type, Mode string
	Default, Validator     *string
	Internal               bool
}

// ourDefaults has the keys whose default differs from Apache's.
var ourDefaults = map[string]string{
	"controller.listener.names":   "CONTROLLER",
	"listeners":                   "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
	"log.dir":                     "./ottla-data",
	"node.id":                     "1",
	"process.roles":               "broker,controller",
	"socket.receive.buffer.bytes": "262144",
}

func TestTableIsApaches(t *testing.T) {
	f, err := os.Open("testdata/apache-4.4.0.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	tables := map[string]*table{"broker": brokerTable, "quota-broker": brokerTable, "topic": topicTable, "group": groupTable, "client-metrics": clientMetricsTable}
	seen := map[string]int{}
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var row apacheRow
		if err := json.Unmarshal(lines.Bytes(), &row); err != nil {
			t.Fatal(err)
		}
		tab, ok := tables[row.Kind]
		if !ok {
			continue
		}
		seen[row.Kind]++
		k := tab.find(row.Name)
		if k == nil {
			t.Errorf("%s key %s is missing", row.Kind, row.Name)
			continue
		}
		want := row.Default
		if own, ok := ourDefaults[row.Name]; ok && row.Kind == "broker" {
			want = &own
		}
		if row.Name == "share.isolation.level" {
			want = to("read_committed")
		}
		if diff := cmp.Diff(want, k.Default); diff != "" {
			t.Errorf("%s: default %s", row.Name, diff)
		}
		if kafkaTypes[k.Type] != row.Type || k.Internal != row.Internal {
			t.Errorf("%s: type %s internal %v, want %+v", row.Name, kafkaTypes[k.Type], k.Internal, row)
		}
		if row.Mode != "" && k.Mode.String() != row.Mode {
			t.Errorf("%s: mode %s, want %s", row.Name, k.Mode, row.Mode)
		}
	}
	if want := map[string]int{"broker": 379, "quota-broker": 3, "topic": 38, "group": 27, "client-metrics": 3}; !cmp.Equal(seen, want) {
		t.Errorf("Apache has %v, want %v", seen, want)
	}
}

// readProbes reads a file of settings that were tried with Apache, and its answers.
func readProbes(t *testing.T, path string) (asked, said []string) {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSuffix(line, "\n")
		if answer, ok := strings.CutPrefix(line, "   => "); ok {
			said = append(said, answer)
		} else {
			asked = append(asked, line)
		}
	}
	return asked, said
}

// stricter has configurations that Apache accepts, or refuses for another reason,
// and why ottla differs.
var stricter = map[string]string{
	"node.id=3000000000":          "Apache complains about broker.id, which nobody set",
	"-process.roles":              "has a default",
	"-node.id":                    "has a default",
	"-controller.listener.names":  "has a default",
	"-controller.quorum.voters":   "a lone node is its own voter",
	"controller.quorum.voters=":   "a lone node is its own voter",
	"authorizer.class.name=foo":   "protection that is not there",
	"connections.max.reauth.ms=1": "protection that is not there",
	"listeners=PLAINTEXT://localhost:999999,CONTROLLER://localhost:9093": "there are no such ports",
	"log.cleaner.threads=0":                                            "Apache divides by zero",
	"principal.builder.class=foo.Bar":                                  "classes are not loaded",
	"listener.security.protocol.map=PLAINTEXT":                         "Apache shows a Java index error",
	"max.connections.per.ip.overrides=a":                               "Apache shows a Java index error",
	"listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9092": "one sentence for both cases of a shared port",
}

func TestParseAnswersAsApache(t *testing.T) {
	base := map[string]string{
		"process.roles": "broker,controller", "node.id": "1", "controller.quorum.voters": "1@localhost:9093",
		"listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093", "controller.listener.names": "CONTROLLER",
	}
	asked, said := readProbes(t, "testdata/apache-parse.txt")
	for i, line := range asked {
		props := map[string]string{}
		for k, v := range base {
			props[k] = v
		}
		for _, kv := range strings.Split(line, "|") {
			if name, ok := strings.CutPrefix(kv, "-"); ok {
				delete(props, name)
			} else if k, v, ok := strings.Cut(kv, "="); ok {
				props[k] = v
			}
		}
		_, err := Parse(Sources{Properties: props})
		_, sentence, _ := strings.Cut(said[i], ": ")
		sentence = strings.TrimPrefix(sentence, "requirement failed: ")
		if why := stricter[line]; why != "" {
			continue
		}
		switch {
		case said[i] == "OK" && err != nil:
			t.Errorf("%s: %v, but Apache takes it", line, err)
		case said[i] != "OK" && err == nil:
			t.Errorf("%s: taken, but Apache says %s", line, sentence)
		case said[i] != "OK" && !strings.Contains(err.Error(), sentence):
			t.Errorf("%s:\n got  %v\n want %s", line, err, sentence)
		}
	}
}

func TestAlterAnswersAsApache(t *testing.T) {
	c := Default()
	codes := map[string]int16{"ConfigException": 40, "InvalidConfigurationException": 40, "InvalidRequestException": 42}
	asked, said := readProbes(t, "testdata/apache-alter.txt")
	for i, line := range asked {
		f := strings.Split(line, "|")
		overrides := map[string]string{}
		for _, kv := range f[2:] {
			k, v, _ := strings.Cut(kv, "=")
			overrides[k] = v
		}
		if strings.Contains(line, "NULL") || f[1] == "" || f[1] == "a b" {
			continue // which the broker checks when it reads a request
		}
		var err error
		switch f[0] {
		case "TOPIC":
			err = c.ValidateTopic(overrides)
		case "GROUP":
			err = c.ValidateGroup(overrides)
		case "CLIENT_METRICS":
			_, err = ParseClientMetrics(overrides)
		default:
			continue
		}
		kind, sentence, _ := strings.Cut(said[i], ": ")
		if said[i] == "OK" {
			if err != nil {
				t.Errorf("%s: %v, but Apache takes it", line, err)
			}
			continue
		}
		if strings.Contains(line, "foo=1|bar=2") {
			sentence = "Unknown topic config name: bar"
		}
		want := &AlterError{codes[kind], sentence}
		var got *AlterError
		if !errors.As(err, &got) || *got != *want {
			t.Errorf("%s:\n got  %v\n want %v", line, err, want)
		}
	}
}

// TestDescribeAsApache compares with the answers of an Apache 4.4.0 broker. It was started
// with log.retention.minutes=600, num.partitions=3 and my.unknown=foo, and then got the
// dynamic settings below.
func TestDescribeAsApache(t *testing.T) {
	c := set(t, "log.retention.minutes=600", "num.partitions=3", "my.unknown=foo")
	c = c.WithDynamic(map[string]string{
		"num.io.threads": "4", "foo.bar": "5", "listener.name.plaintext.max.connections": "8",
		"listener.name.plaintext.ssl.keystore.password": "geheim",
	}, map[string]string{
		"log.retention.ms": "700000", "log.flush.interval.ms": "500", "foo.bar": "5",
		"listener.name.plaintext.max.connections": "7", "leader.replication.throttled.rate": "100", "min.insync.replicas": "1",
	})
	topic := map[string]string{"retention.ms": "100000", "cleanup.policy": "delete"}
	broker := c.DescribeBroker(Describe{Synonyms: true})
	cluster := c.DescribeClusterDefault(Describe{Synonyms: true})
	topics := c.DescribeTopic(topic, Describe{Synonyms: true})
	groups := c.DescribeGroup(map[string]string{"consumer.session.timeout.ms": "50000"}, Describe{Synonyms: true})
	metrics := DescribeClientMetrics(map[string]string{"interval.ms": "1000"}, Describe{Synonyms: true})
	if len(topics) != 37 || len(groups) != 21 || len(metrics) != 3 || len(cluster) != 6 {
		t.Errorf("%d topic, %d group, %d client metrics, %d cluster entries", len(topics), len(groups), len(metrics), len(cluster))
	}
	for _, test := range []struct {
		in   []Entry
		want string
	}{
		{topics, "flush.ms=500 src=3 ro=false sens=false type=5 syn=[log.flush.interval.ms=500 3][log.flush.scheduler.interval.ms=9223372036854775807 5]"},
		{topics, "cleanup.policy=delete src=1 ro=false sens=false type=7 syn=[cleanup.policy=delete 1][log.cleanup.policy=delete 5]"},
		{topics, "retention.ms=100000 src=1 ro=false sens=false type=5 syn=[retention.ms=100000 1][log.retention.ms=700000 3][log.retention.minutes=600 4][log.retention.hours=168 5]"},
		{topics, "segment.ms=604800000 src=5 ro=false sens=false type=5 syn="},
		{topics, "remote.storage.enable=false src=5 ro=false sens=false type=1 syn="},
		{topics, "min.cleanable.dirty.ratio=0.5 src=5 ro=false sens=false type=6 syn=[log.cleaner.min.cleanable.ratio=0.5 5]"},
		{topics, "min.insync.replicas=1 src=3 ro=false sens=false type=3 syn=[min.insync.replicas=1 3][min.insync.replicas=1 5]"},
		{broker, "my.unknown=<null> src=4 ro=true sens=true type=0 syn=[my.unknown=<null> 4]"},
		{broker, "listener.name.plaintext.max.connections=8 src=2 ro=true sens=false type=3 syn=[listener.name.plaintext.max.connections=8 2][listener.name.plaintext.max.connections=7 3][max.connections=2147483647 5]"},
		{broker, "listener.name.plaintext.ssl.keystore.password=<null> src=2 ro=true sens=true type=9 syn=[listener.name.plaintext.ssl.keystore.password=<null> 2]"},
		{broker, "foo.bar=<null> src=2 ro=true sens=true type=0 syn=[foo.bar=<null> 2][foo.bar=<null> 3]"},
		{broker, "log.retention.minutes=<null> src=4 ro=true sens=false type=3 syn=[log.retention.minutes=600 4][log.retention.hours=168 5]"},
		{broker, "log.retention.ms=700000 src=3 ro=false sens=false type=5 syn=[log.retention.ms=700000 3][log.retention.minutes=600 4][log.retention.hours=168 5]"},
		{broker, "log.retention.hours=168 src=5 ro=true sens=false type=3 syn=[log.retention.hours=168 5]"},
		{broker, "log.flush.scheduler.interval.ms=9223372036854775807 src=5 ro=true sens=false type=5 syn=[log.flush.scheduler.interval.ms=9223372036854775807 5]"},
		{broker, "log.roll.ms=<null> src=5 ro=false sens=false type=5 syn="},
		{broker, "ssl.key.password=<null> src=5 ro=false sens=true type=9 syn="},
		{broker, "num.io.threads=4 src=2 ro=false sens=false type=3 syn=[num.io.threads=4 2][num.io.threads=8 5]"},
		{broker, "num.partitions=3 src=4 ro=true sens=false type=3 syn=[num.partitions=3 4][num.partitions=1 5]"},
		{broker, "leader.replication.throttled.rate=100 src=3 ro=false sens=false type=5 syn=[leader.replication.throttled.rate=100 3]"},
		{broker, "log.cleaner.io.max.bytes.per.second=1.7976931348623157E308 src=5 ro=false sens=false type=6 syn=[log.cleaner.io.max.bytes.per.second=1.7976931348623157E308 5]"},
		{cluster, "log.retention.ms=700000 src=3 ro=false sens=false type=5 syn=[log.retention.ms=700000 3]"},
		{cluster, "listener.name.plaintext.max.connections=7 src=3 ro=true sens=false type=3 syn=[listener.name.plaintext.max.connections=7 3]"},
		{cluster, "foo.bar=<null> src=3 ro=true sens=true type=0 syn=[foo.bar=<null> 3]"},
		{groups, "consumer.session.timeout.ms=50000 src=8 ro=false sens=false type=3 syn=[consumer.session.timeout.ms=50000 8][group.consumer.session.timeout.ms=45000 5]"},
		{groups, "streams.assignor.name=sticky src=5 ro=false sens=false type=2 syn=[group.streams.assignors=sticky 5]"},
		{groups, "share.auto.offset.reset=latest src=5 ro=false sens=false type=2 syn=[share.auto.offset.reset=latest 5]"},
		{groups, "errors.deadletterqueue.topic.name= src=5 ro=false sens=false type=2 syn=[errors.deadletterqueue.topic.name= 5]"},
		{metrics, "interval.ms=1000 src=7 ro=false sens=false type=3 syn=[interval.ms=1000 7]"},
		{metrics, "match= src=5 ro=false sens=false type=7 syn="},
	} {
		name, _, _ := strings.Cut(test.want, "=")
		got := "nothing"
		for _, e := range test.in {
			if e.Name == name {
				got = show(e)
			}
		}
		if got != test.want {
			t.Errorf("\n got  %s\n want %s", got, test.want)
		}
	}
}

func show(e Entry) string {
	text := func(p *string) string {
		if p == nil {
			return "<null>"
		}
		return *p
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s=%s src=%d ro=%v sens=%v type=%d syn=", e.Name, text(e.Value), e.Source, e.ReadOnly, e.IsSensitive, e.ConfigType)
	for _, s := range e.ConfigSynonyms {
		fmt.Fprintf(&b, "[%s=%s %d]", s.Name, text(s.Value), s.Source)
	}
	return b.String()
}
