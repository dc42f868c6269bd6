package config

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDefaults(t *testing.T) {
	c := Default()
	want := []Endpoint{
		{"PLAINTEXT", "127.0.0.1", 9092, "PLAINTEXT"},
		{"CONTROLLER", "127.0.0.1", 9093, "PLAINTEXT"},
	}
	if diff := cmp.Diff(want, c.Listeners()); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]Voter{{1, "127.0.0.1", 9093}}, c.Voters()); diff != "" {
		t.Error(diff)
	}
	if !c.LoneNode() || !c.IsBroker() || !c.IsController() || c.NodeID() != 1 || c.Int("broker.id") != 1 {
		t.Errorf("lone %v, broker %v, controller %v, node %d, broker.id %d", c.LoneNode(), c.IsBroker(), c.IsController(), c.NodeID(), c.Int("broker.id"))
	}
	for _, name := range []string{"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr"} {
		if c.Int(name) != 1 || c.IsSet(name) {
			t.Errorf("%s = %d, set %v; a lone node needs 1 by default", name, c.Int(name), c.IsSet(name))
		}
	}
	if diff := cmp.Diff([]string{"./ottla-data"}, c.LogDirs()); diff != "" {
		t.Error(diff)
	}
	if len(c.Warnings()) > 0 {
		t.Error(c.Warnings())
	}
}

func set(t *testing.T, kvs ...string) *Config {
	t.Helper()
	c, err := Parse(Sources{Set: kvs})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestLoneNode(t *testing.T) {
	for _, test := range []struct {
		set    []string
		factor int
		lone   bool
	}{
		{[]string{"controller.quorum.bootstrap.servers=localhost:9093"}, 1, true},
		{[]string{"controller.quorum.voters=1@h1:9093"}, 1, true},
		{[]string{"controller.quorum.voters=1@h1:9093,2@h2:9093,3@h3:9093"}, 3, false},
		{[]string{"controller.quorum.bootstrap.servers=h2:9093"}, 3, false},
		{[]string{"controller.quorum.bootstrap.servers=127.0.0.1:9093", "listeners=PLAINTEXT://127.0.0.2:9092,CONTROLLER://127.0.0.2:9093"}, 3, false},
		{[]string{"process.roles=broker", "controller.quorum.bootstrap.servers=localhost:9093"}, 3, false},
		{[]string{"offsets.topic.replication.factor=2"}, 2, true},
	} {
		c := set(t, test.set...)
		if c.LoneNode() != test.lone || c.Int("offsets.topic.replication.factor") != test.factor {
			t.Errorf("%v: lone %v, factor %d; want %v, %d", test.set, c.LoneNode(), c.Int("offsets.topic.replication.factor"), test.lone, test.factor)
		}
	}
}

func TestDefaultListenersFollowRoles(t *testing.T) {
	for _, test := range []struct {
		set  []string
		want string
	}{
		{[]string{"listeners=PLAINTEXT://:9000"}, "PLAINTEXT://:9000 CONTROLLER://127.0.0.1:9093"},
		{[]string{"process.roles=broker", "controller.quorum.voters=2@h:9093"}, "PLAINTEXT://127.0.0.1:9092"},
		{[]string{"process.roles=controller", "controller.quorum.voters=1@h:9093"}, "CONTROLLER://127.0.0.1:9093"},
		{[]string{"controller.listener.names=C"}, "PLAINTEXT://127.0.0.1:9092 C://127.0.0.1:9093"},
	} {
		var got []string
		for _, e := range set(t, test.set...).Listeners() {
			got = append(got, e.String())
		}
		if s := strings.Join(got, " "); s != test.want {
			t.Errorf("%v: %s, want %s", test.set, s, test.want)
		}
	}
}

func TestRowsAreComplete(t *testing.T) {
	for _, tab := range []*table{brokerTable, topicTable, groupTable, clientMetricsTable} {
		for i := range tab.keys {
			k := &tab.keys[i]
			if k.Doc == "" || !strings.HasSuffix(k.Doc, ".") {
				t.Errorf("%s: %q is no sentence", k.Name, k.Doc)
			}
			if (k.State == Honoured) != (k.Why == "") {
				t.Errorf("%s is %s; why: %q", k.Name, k.State, k.Why)
			}
			if v := k.defaultValue(); k.Default != nil && v.text != *k.Default {
				t.Errorf("%s: default %q is not canonical, %q is", k.Name, *k.Default, v.text)
			}
			for _, s := range k.Synonyms {
				if brokerTable.find(s.Name) == nil {
					t.Errorf("%s: no broker key %s", k.Name, s.Name)
				}
			}
		}
	}
}

func TestValidateBroker(t *testing.T) {
	c := Default()
	for _, test := range []struct {
		name, value string
		perBroker   bool
		want        string
	}{
		{"num.io.threads", "4", true, ""},
		{"num.io.threads", "abc", true, "Invalid value abc for configuration num.io.threads: Not a number of type INT"},
		{"num.io.threads", "0", true, "Invalid value 0 for configuration num.io.threads: Value must be at least 1"},
		{"node.id", "5", true, "Cannot update these configs dynamically: [node.id]"},
		{"log.retention.hours", "5", true, "Cannot update these configs dynamically: [log.retention.hours]"},
		{"foo.bar", "5", false, ""},
		{"ssl.keystore.location", "/x", false, "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.keystore.location]"},
		{"listener.name.plaintext.max.connections", "7", false, ""},
		{"min.insync.replicas", "0", false, "Invalid value 0 for configuration min.insync.replicas: Value must be at least 1"},
		{"leader.replication.throttled.rate", "100", false, ""},
		{"listener.name.plaintext.ssl.keystore.location", "/x", true, ""},
		{"listener.name.plaintext.ssl.client.auth", "none", true, ""}, // as now
		{"listener.name.plaintext.ssl.client.auth", "required", true,
			"listener.name.plaintext.ssl.client.auth cannot be changed dynamically yet: set it in the broker's file and restart the broker"},
		{"listeners", "PLAINTEXT://127.0.0.1:9092, CONTROLLER://127.0.0.1:9093", true, ""}, // as now
		{"listeners", "PLAINTEXT://127.0.0.1:19092,CONTROLLER://127.0.0.1:9093", true,
			"listeners cannot be changed dynamically yet: set it in the broker's file and restart the broker"},
	} {
		err := c.ValidateBroker(map[string]string{test.name: test.value}, test.perBroker)
		var got *AlterError
		switch {
		case test.want == "" && err != nil:
			t.Errorf("%s=%s: %v", test.name, test.value, err)
		case test.want != "" && (!errors.As(err, &got) || got.Code != 42 || got.Message != test.want):
			t.Errorf("%s=%s: %v, want 42 %s", test.name, test.value, err, test.want)
		}
	}
}

// asksForProtection has the keys that ask for protection which is not built yet, with
// a value that does so.
var asksForProtection = map[string]string{
	"alter.config.policy.class.name":       "a.B",
	"authorizer.class.name":                "a.B",
	"client.quota.callback.class":          "a.B",
	"create.topic.policy.class.name":       "a.B",
	"principal.builder.class":              "a.B",
	"sasl.oauthbearer.jwt.validator.class": "a.B",
	"sasl.server.callback.handler.class":   "a.B",
	"ssl.engine.factory.class":             "a.B",
}

// TestRefusals: such a key refuses the start, also for a single listener, and cannot be set at run
// time. Its default can.
func TestRefusals(t *testing.T) {
	wantRefused := func(names string, sets ...string) {
		t.Helper()
		_, err := Parse(Sources{Set: sets})
		var refused *RefusedError
		if !errors.As(err, &refused) || !strings.HasPrefix(err.Error(), names) {
			t.Errorf("%q: %v, want a refusal of %s", sets, err, names)
		} else if strings.Contains(err.Error(), "geheim") {
			t.Errorf("%q: the refusal shows the secret: %v", sets, err)
		}
	}
	for _, k := range brokerTable.keys {
		value, asks := asksForProtection[k.Name]
		if asks != (k.State == Refused) {
			t.Errorf("%s is %s, asks for protection: %t", k.Name, k.State, asks)
		}
		if !asks {
			continue
		}
		wantRefused(k.Name, k.Name+"="+value)
		wantRefused("listener.name.plaintext."+k.Name, "listener.name.plaintext."+k.Name+"="+value)
		if err := Default().ValidateBroker(map[string]string{"listener.name.plaintext." + k.Name: value}, true); err == nil {
			t.Errorf("%s: the dynamic change is taken", k.Name)
		}
		if k.Default != nil {
			set(t, k.Name+"="+*k.Default)
		}
	}
}

func TestOrderOfSources(t *testing.T) {
	dir := t.TempDir()
	file, secrets := dir+"/server.properties", dir+"/secrets.properties"
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("OTTLA_TEST_RACK", "r1")
	write(secrets, "pw = geheim\n")
	write(file, "num.partitions = 2\nbackground.threads : 3\nnum.io.threads 4\nlog.dirs=/a,\\\n  /b\nbroker.rack=${env:OTTLA_TEST_RACK}\n"+
		"ssl.key.password=${file:"+secrets+":pw}\nlog.retention.ms=5\nlog.retention.ms=6\nmessage.max.bytes=\\u0031000\nnum.partition=7\n")
	c, err := Parse(Sources{
		File: file,
		Env:  []string{"KAFKA_NUM_IO_THREADS=5", "OTTLA_BACKGROUND_THREADS=6", "KAFKA_BACKGROUND_THREADS=7", "OTTLA_MEMORY_LIMIT=1GiB", "KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_PORT=tcp://10.0.0.1:9092", "CLUSTER_ID=AAAAAAAAAAAAAAAAAAAAAQ"},
		Set:  []string{"num.io.threads=8"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]string{
		"num.partitions":       {"2", file},
		"num.io.threads":       {"8", "--set"},
		"background.threads":   {"6", "the environment, OTTLA_BACKGROUND_THREADS"},
		"log.dirs":             {"/a,/b", file},
		"broker.rack":          {"r1", file},
		"ssl.key.password":     {"geheim", file},
		"log.retention.ms":     {"6", file},
		"message.max.bytes":    {"1000", file},
		"ottla.memory.limit":   {"1073741824", "the environment, OTTLA_MEMORY_LIMIT"},
		"ottla.cluster.id":     {"AAAAAAAAAAAAAAAAAAAAAQ", "the environment, CLUSTER_ID"},
		"num.replica.fetchers": {"1", "default"},
	} {
		if got := [2]string{c.String(name), c.Origin(name).From}; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	var unknown []string
	for _, w := range c.Warnings() {
		if strings.Contains(w.Message, "not a known key") {
			unknown = append(unknown, w.String())
		}
	}
	if diff := cmp.Diff([]string{"num.partition: is not a known key; did you mean num.partitions? (from " + file + ")"}, unknown); diff != "" {
		t.Error(diff)
	}
	for _, l := range c.Show() {
		if l.Key == "ssl.key.password" && l.Value != "****" {
			t.Errorf("%+v shows a secret", l)
		}
	}
}

func TestEnvNames(t *testing.T) {
	for name, want := range map[string]string{
		"ADVERTISED_LISTENERS": "advertised.listeners",
		"A__B___C_D":           "a_b-c.d",
	} {
		if got := envKey(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestAllErrorsAtOnce(t *testing.T) {
	_, err := Parse(Sources{Set: []string{"num.partitions=0", "log.segment.bytes=x"}})
	want := "Invalid value x for configuration log.segment.bytes: Not a number of type INT, from --set\n" +
		"Invalid value 0 for configuration num.partitions: Value must be at least 1, from --set"
	if err == nil || err.Error() != want {
		t.Errorf("%v", err)
	}
}

func TestZooKeeperFileIsNotANewCluster(t *testing.T) {
	_, err := Parse(Sources{Set: []string{"broker.id=1", "zookeeper.connect=zk:2181"}})
	if err == nil || !strings.Contains(err.Error(), "zookeeper.connect") {
		t.Error(err)
	}
}

func TestDurations(t *testing.T) {
	c := set(t, "log.roll.hours=2")
	for name, want := range map[string]time.Duration{
		"log.roll.hours":                  2 * time.Hour,
		"replica.lag.time.max.ms":         30 * time.Second,
		"log.flush.scheduler.interval.ms": 1<<63 - 1,
		"quota.window.size.seconds":       time.Second,
	} {
		if got := c.Duration(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestTopicInherits(t *testing.T) {
	for _, test := range []struct {
		set       []string
		overrides map[string]string
		ms        int64
	}{
		{nil, nil, 604_800_000},
		{[]string{"log.retention.hours=1"}, nil, 3_600_000},
		{[]string{"log.retention.hours=1", "log.retention.minutes=10"}, nil, 600_000},
		{[]string{"log.retention.hours=1", "log.retention.minutes=10", "log.retention.ms=5"}, nil, 5},
		{[]string{"log.retention.ms=-7"}, nil, -1},
		{[]string{"log.retention.ms=5"}, map[string]string{"retention.ms": "9"}, 9},
		{nil, map[string]string{"retention.ms": "abc", "nope": "1"}, 604_800_000},
	} {
		topic := set(t, test.set...).Topic(test.overrides)
		if ms := topic.Long("retention.ms"); ms != test.ms {
			t.Errorf("%v %v: retention.ms %d, want %d", test.set, test.overrides, ms, test.ms)
		}
	}
	c := set(t, "log.flush.scheduler.interval.ms=100", "log.roll.hours=3")
	if topic := c.Topic(nil); topic.Duration("flush.ms") != 100*time.Millisecond || topic.Duration("segment.ms") != 3*time.Hour {
		t.Errorf("flush.ms %s, segment.ms %s", topic.Duration("flush.ms"), topic.Duration("segment.ms"))
	}
	c = c.WithDynamic(map[string]string{"log.flush.interval.ms": "7"}, map[string]string{"log.flush.interval.ms": "8", "min.insync.replicas": "2"})
	if topic := c.Topic(nil); topic.Duration("flush.ms") != 7*time.Millisecond || topic.Int("min.insync.replicas") != 2 {
		t.Errorf("flush.ms %s, min.insync.replicas %d", topic.Duration("flush.ms"), topic.Int("min.insync.replicas"))
	}
}

// TestOverruled: who sets a key in a file, and has set it in the cluster before, is told which one
// counts.
func TestOverruled(t *testing.T) {
	c, err := Parse(Sources{Properties: map[string]string{"min.insync.replicas": "2", "log.retention.hours": "72", "num.partitions": "3", "num.replica.fetchers": "4"}})
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Overruled(); len(got) > 0 {
		t.Errorf("without dynamic settings: %v", got)
	}
	var got []string
	for _, w := range c.WithDynamic(map[string]string{"num.replica.fetchers": "4"}, map[string]string{"min.insync.replicas": "1", "log.retention.ms": "1000"}).Overruled() {
		got = append(got, w.Key)
	}
	if diff := cmp.Diff([]string{"log.retention.hours", "min.insync.replicas"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestGroupInherits(t *testing.T) {
	c := set(t, "group.consumer.session.timeout.ms=46000")
	g := c.Group(map[string]string{"consumer.heartbeat.interval.ms": "6000"})
	if g.Int("consumer.session.timeout.ms") != 46000 || g.Int("consumer.heartbeat.interval.ms") != 6000 || g.String("streams.assignor.name") != "sticky" {
		t.Errorf("%v", g)
	}
}

func TestDescribeNamesAndDocumentation(t *testing.T) {
	got := Default().DescribeTopic(nil, Describe{Names: []string{"retention.ms", "foo", "internal.segment.bytes"}, Documentation: true})
	if len(got) != 1 || got[0].Name != "retention.ms" || got[0].Documentation == nil || got[0].ConfigSynonyms != nil || got[0].Source != kmsg.ConfigSourceDefaultConfig {
		t.Errorf("%+v", got)
	}
}

func TestCheck(t *testing.T) {
	r, err := Check(Sources{Set: []string{
		"num.partitions=3", "num.io.threads=9", "queued.max.request.bytes=-1", "queued.max.requests=7", "num.partitons=3",
		"zookeeper.session.timeout.ms=1", "authorizer.class.name=x", "ssl.key.password=geheim", "log.segment.bytes=1", "retention.ms=5",
	}})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range r.Findings {
		got[f.Key] = f.Verdict
		if strings.Contains(f.Value, "geheim") {
			t.Errorf("%+v shows a secret", f)
		}
		if f.Verdict == "invalid" && f.Why != "value must be at least 1048576" {
			t.Errorf("the reason is %q", f.Why)
		}
	}
	want := map[string]string{
		"num.partitions": "used", "num.io.threads": "ignored", "queued.max.request.bytes": "used differently", "queued.max.requests": "ignored",
		"num.partitons": "unknown", "zookeeper.session.timeout.ms": "ignored", "authorizer.class.name": "refused",
		"ssl.key.password": "used", "log.segment.bytes": "invalid", "retention.ms": "unknown",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if len(r.Errors) != 1 || !strings.Contains(r.Errors[0], "log.segment.bytes") {
		t.Errorf("errors %q", r.Errors)
	}
}

// TestForOneListener: few keys can be set for a single listener. The report and a warning at the
// start say that the others are ignored.
func TestForOneListener(t *testing.T) {
	const prefix = "listener.name.plaintext."
	sets := []string{prefix + "max.connections=7", prefix + "max.connection.creation.rate=3", prefix + "connections.max.idle.ms=9",
		prefix + "num.network.threads=9", prefix + "ssl.key.password=geheim", "listener.name.OTHER.max.connections=7"}
	c := set(t, sets...)
	for key, want := range map[string]int{"max.connections": 7, "max.connection.creation.rate": 3} {
		if n, ok := c.ListenerInt("PLAINTEXT", key); n != want || !ok {
			t.Errorf("%s of PLAINTEXT is %d, %t", key, n, ok)
		}
	}
	if _, ok := c.ListenerInt("OTHER", "max.connections"); ok {
		t.Error("another listener has the setting, too")
	}
	dynamic := c.WithDynamic(nil, map[string]string{prefix + "max.connections": "8"})
	if n, _ := dynamic.ListenerInt("PLAINTEXT", "max.connections"); n != 8 {
		t.Errorf("with a dynamic setting of 8 max.connections of PLAINTEXT is %d", n)
	}
	r, err := Check(Sources{Set: sets})
	if err != nil {
		t.Fatal(err)
	}
	verdicts := map[string]string{}
	for _, f := range r.Findings {
		verdicts[strings.TrimPrefix(f.Key, prefix)] = f.Verdict
	}
	want := map[string]string{"max.connections": "used", "max.connection.creation.rate": "used", "connections.max.idle.ms": "ignored",
		"num.network.threads": "ignored", "ssl.key.password": "used", "listener.name.OTHER.max.connections": "ignored"}
	if diff := cmp.Diff(want, verdicts); diff != "" {
		t.Error(diff)
	}
	var warned []string
	for _, w := range c.Warnings() {
		warned = append(warned, strings.TrimPrefix(w.Key, prefix))
	}
	if diff := cmp.Diff([]string{"listener.name.OTHER.max.connections", "connections.max.idle.ms", "num.network.threads"}, warned); diff != "" {
		t.Error(diff)
	}
}

func TestHuman(t *testing.T) {
	for _, test := range []struct{ key, text, want string }{
		{"retention.ms", "7d", "604800000"}, {"retention.ms", "1h30m", "5400000"}, {"retention.ms", "unlimited", "-1"},
		{"retention.ms", "5", "5"}, {"retention.ms", "soon", ""}, {"segment.bytes", "512MiB", "536870912"},
		{"segment.bytes", "1.5K", "1536"}, {"segment.bytes", "10MB", "10000000"}, {"segment.bytes", "lots", ""},
		{"cleanup.policy", "7d", "7d"},
	} {
		k := topicTable.find(test.key)
		got, err := k.FromHuman(test.text)
		if (err != nil) != (test.want == "") || err == nil && got != test.want {
			t.Errorf("%s=%s: %q, %v, want %q", test.key, test.text, got, err, test.want)
		}
	}
}

func TestSuggest(t *testing.T) {
	names := topicTable.names()
	for text, want := range map[string]string{"retention.sm": "retention.ms", "min.in.sync.replicas": "min.insync.replicas", "xyzzy": ""} {
		if got := Suggest(text, names); got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func TestJavaDoubles(t *testing.T) {
	for text, want := range map[string]string{
		"0.5f": "0.5", "1": "1.0", "1e7": "1.0E7", "0.0001": "1.0E-4", "1.7976931348623157E308": "1.7976931348623157E308",
		"Infinity": "Infinity", "-Infinity": "-Infinity", "NaN": "NaN", "12345.25": "12345.25", "0": "0.0",
	} {
		d, err := parseJavaDouble(text)
		if got := formatJavaDouble(d); err != nil || got != want {
			t.Errorf("%s: %s, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "inf", "0x1p3", "1_0", "f", "1ff"} {
		if d, err := parseJavaDouble(text); err == nil {
			t.Errorf("%q: %v, want an error", text, d)
		}
	}
}

// TestImageEnvironment: the environment of the examples for Apache's image means what it means
// there.
func TestImageEnvironment(t *testing.T) {
	cluster := []string{ // one of three nodes, controller and broker
		"KAFKA_NODE_ID=2", "KAFKA_PROCESS_ROLES=broker,controller", "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw", "KAFKA_HEAP_OPTS=-Xmx1g",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
		"KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093",
		"KAFKA_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092", "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:39092", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0", "KAFKA_LOG_DIRS=/tmp/kraft-combined-logs",
	}
	broker := []string{ // without listeners: they are derived
		"KAFKA_NODE_ID=4", "KAFKA_PROCESS_ROLES=broker", "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
		"KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka-1:9093", "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker-4:19092,PLAINTEXT_HOST://localhost:29092",
	}
	for _, test := range []struct {
		env  []string
		want map[string]string
	}{
		{cluster, map[string]string{"node.id": "2", "ottla.cluster.id": "4L6g3nShT-eMCtK--X86sw", "group.initial.rebalance.delay.ms": "0",
			"listeners": "PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092"}},
		{broker, map[string]string{"listeners": "PLAINTEXT://0.0.0.0:19092,PLAINTEXT_HOST://0.0.0.0:29092"}},
		{append([]string{"OTTLA_LISTENERS=PLAINTEXT://:1,PLAINTEXT_HOST://:2"}, broker...), map[string]string{"listeners": "PLAINTEXT://:1,PLAINTEXT_HOST://:2"}},
	} {
		c, err := Parse(Sources{Env: test.env})
		if err != nil {
			t.Errorf("%v: %v", test.env[:2], err)
			continue
		}
		for name, want := range test.want {
			if got := c.String(name); got != want {
				t.Errorf("%s is %s, want %s", name, got, want)
			}
		}
		if len(c.Warnings()) > 0 {
			t.Errorf("warnings: %v", c.Warnings())
		}
	}
}
