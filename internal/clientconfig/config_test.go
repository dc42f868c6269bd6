package clientconfig

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
)

// file writes the lines to a new file and returns its path.
func file(t *testing.T, lines ...string) *string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return &path
}

func load(t *testing.T, s Sources) *Config {
	t.Helper()
	c, err := Load(s)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// client returns a client with the options of c. kgo validates them, and connects to nothing
// before the first request.
func client(t *testing.T, c *Config) *kgo.Client {
	t.Helper()
	opts, err := c.Options()
	if err != nil {
		t.Fatal(err)
	}
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers("unused.invalid:1"))...)
	if err != nil {
		t.Fatalf("%v: %v", c.values, err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("error %v, want one with %q", err, part)
	}
}

// TestEveryKeyWithItsDefault loads all keys of Java's clients and of librdkafka.
func TestEveryKeyWithItsDefault(t *testing.T) {
	for _, path := range []string{"testdata/java.properties", "testdata/librdkafka.properties"} {
		c := load(t, Sources{File: &path})
		if warnings := c.Warnings(); len(warnings) > 0 {
			t.Errorf("%s: %q", path, warnings)
		}
		client(t, c)
		if _, err := c.Producer(false); err != nil {
			t.Errorf("%s: %v", path, err)
		}
		client(t, load(t, Sources{File: &path, Properties: []string{"security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=file:///token"}}))
	}
}

// TestEveryNumberThatJavaTakes sets each numeric key to the ends of Java's range.
func TestEveryNumberThatJavaTakes(t *testing.T) {
	defaults, err := config.ReadProperties("testdata/java.properties")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range slices.Concat(slices.Collect(maps.Keys(tuning)), producerKeys) {
		if defaults[key] == "" || strings.Trim(defaults[key], "0123456789") != "" {
			continue
		}
		for _, value := range []string{"0", "1", "2147483647", "9223372036854775807"} {
			c := load(t, Sources{Properties: []string{key + "=" + value}})
			client(t, c)
			if _, err := c.Producer(false); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestValuesTakeEffect(t *testing.T) {
	for _, test := range []struct {
		properties string
		option     any
		want       any
	}{
		{"max.in.flight.requests.per.connection=5", kgo.DisableIdempotentWrite, false},
		{"max.in.flight=5 enable.idempotence=False", kgo.MaxProduceRequestsInflightPerBroker, 5},
		{"max.in.flight=3 request.required.acks=1", kgo.MaxProduceRequestsInflightPerBroker, 3},
		{"topic.request.required.acks=0", kgo.RequiredAcks, kgo.NoAck()},
		{"ACKS=ALL", kgo.RequiredAcks, kgo.AllISRAcks()},
		{"", kgo.ProducerLinger, 5 * time.Millisecond},
		{"queue.buffering.max.ms=20.1", kgo.ProducerLinger, 20 * time.Millisecond},
		{"compression.codec=ZSTD", kgo.ProducerBatchCompression, []kgo.CompressionCodec{kgo.ZstdCompression()}},
		{"isolation.level=READ_COMMITTED", kgo.FetchIsolationLevel, int8(1)},
		{"connections.max.idle.ms=-1", kgo.ConnIdleTimeout, 15 * time.Minute},
		{"fetch.max.bytes=200MiB", kgo.FetchMaxBytes, int32(200 << 20)},
		{"delivery.timeout.ms=120000", kgo.RecordDeliveryTimeout, time.Duration(0)},
		{"group.id=billing", kgo.ConsumerGroup, ""},
		{"client.id=${env:WHO}", kgo.ClientID, "ada"},
	} {
		cl := client(t, load(t, Sources{Properties: strings.Fields(test.properties), Env: []string{"WHO=ada"}}))
		if got := cl.OptValue(test.option); !cmp.Equal(got, test.want, cmp.AllowUnexported(kgo.Acks{}, kgo.CompressionCodec{})) {
			t.Errorf("%s: got %#v, want %#v", test.properties, got, test.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for properties, want := range map[string]string{
		"acks=1 request.required.acks=0":                 "acks and request.required.acks are the same setting",
		"enable.idempotence=no":                          "choose true or false",
		"linger.ms=-5":                                   "linger.ms=-5: write a time",
		"security.protocl=SSL":                           "did you mean security.protocol?",
		"security.protocol=SASL_SSL sasl.mechanism=NTLM": "sasl.mechanism=NTLM: ottla does not support this mechanism",
		"security.protocol=SASL_SSL sasl.username=ada":   "sasl.mechanism is not set",
		"security.protocol=SSL ssl.crl.location=crl.pem": "cannot check revocation lists",
		"sasl.password=${PASSWORD}":                      "sasl.password: ${PASSWORD}",
		"sasl.password=${env:OTTLA_TEST_UNSET}":          "has no OTTLA_TEST_UNSET",
		"ssl.key.password=${vault:a:b}":                  "no provider vault",
	} {
		c, err := Load(Sources{Properties: strings.Fields(properties)})
		if err == nil {
			_, err = c.Options()
		}
		wantError(t, err, want)
	}
}

func TestSecretsAreNotPublic(t *testing.T) {
	c := load(t, Sources{Properties: strings.Fields("acks=1 sasl.password=s sasl.oauthbearer.client.secret=s basic.auth.user.info=u:s api.secret=s")})
	if diff := cmp.Diff(map[string]string{"acks": "1", "bootstrap.servers": DefaultAddress, "client.id": "ottla-cli"}, c.Public()); diff != "" {
		t.Error(diff)
	}
}

// TestFirstSASLMessage checks what each form of credentials sends.
func TestFirstSASLMessage(t *testing.T) {
	const plain = `org.apache.kafka.common.security.plain.PlainLoginModule required username="ada" `
	const scram = `org.apache.kafka.common.security.scram.ScramLoginModule required username="id" password="mac" `
	jaas := *file(t, "KafkaClient {", scram+";", plain+`password="${pw}"; };`)
	env := []string{"KAFKA_OPTS=-Dpw=from-jvm -Djava.security.auth.login.config=" + jaas}
	secrets := *file(t, "password=from-file")
	for _, test := range []struct {
		lines, flags []string
		want         string
	}{
		{lines: []string{"sasl.mechanism=plain "}, want: "\x00ada\x00from-jvm"},
		{lines: []string{"sasl.mechanisms=PLAIN", "sasl.username=bob", "sasl.password=pw"}, want: "\x00bob\x00pw"},
		{
			lines: []string{"sasl.mechanism=PLAIN", "sasl.username=bob", "sasl.password=${UNUSED}", "schema.registry.url=${UNUSED}"},
			flags: []string{"sasl.jaas.config=" + plain + `password="pw";`}, want: "\x00ada\x00pw",
		},
		{
			lines: []string{
				"sasl.mechanism=PLAIN", "config.providers=Mine", "config.providers.Mine.class=org.apache.kafka.common.config.provider.FileConfigProvider",
				"sasl.jaas.config=" + plain + `password="${Mine:` + filepath.ToSlash(secrets) + `:password}";`,
			},
			want: "\x00ada\x00from-file",
		},
		{lines: []string{"sasl.mechanism=scram-sha-512", "sasl.jaas.config=" + scram + `tokenauth="true";`}, want: ",tokenauth=true"},
		{
			lines: []string{"sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=file://" + filepath.ToSlash(*file(t, "a.b.c")), "sasl.oauthbearer.extensions=pool=7"},
			want:  "auth=Bearer a.b.c\x01pool=7\x01",
		},
	} {
		c := load(t, Sources{File: file(t, append(test.lines, "security.protocol=sasl_plaintext")...), Properties: test.flags, Env: env})
		mechanism, err := c.mechanism()
		if err != nil {
			t.Fatalf("%q: %v", test.lines, err)
		}
		if _, first, err := mechanism.Authenticate(t.Context(), "broker"); err != nil || !strings.Contains(string(first), test.want) {
			t.Errorf("%q: sends %q, %v; want %q", test.lines, first, err, test.want)
		}
	}
	_, err := load(t, Sources{Properties: []string{"security.protocol=SASL_SSL"}, Env: []string{"KAFKA_OPTS=-Djava.security.auth.login.config=" + jaas}}).Options()
	wantError(t, err, "${pw}")
}

func TestPartitioners(t *testing.T) {
	// The hashes of "123456789" are the published check values.
	const partitions = 1000
	for property, want := range map[string]int{
		"partitioner=consistent_random": 0xcbf43926 % partitions,
		"partitioner=consistent":        0xcbf43926 % partitions,
		"partitioner=fnv1a":             (1<<32 - 0xbb86b11c) % partitions,
		"partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner": 0,
	} {
		p, err := load(t, Sources{Properties: []string{property}}).Producer(false)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Partitioner.ForTopic("t").Partition(&kgo.Record{Key: []byte("123456789")}, partitions); got != want {
			t.Errorf("%s: partition %d, want %d", property, got, want)
		}
	}
	c := load(t, Sources{Properties: []string{"partitioner.class=com.example.ByRegion"}})
	client(t, c) // commands that write nothing work
	_, err := c.Producer(false)
	wantError(t, err, "cannot run a Java class")
	if _, err := c.Producer(true); err != nil {
		t.Errorf("with --partition: %v", err)
	}
}

// TestUnsecuredToken has the broker's side of OAUTHBEARER read the token.
func TestUnsecuredToken(t *testing.T) {
	for _, property := range []string{
		`sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="ada" unsecuredLoginListClaim_scope="|a|b";`,
		"sasl.oauthbearer.config=principal=ada",
	} {
		mechanism, err := load(t, Sources{Properties: []string{"sasl.mechanism=OAUTHBEARER", property}}).mechanism()
		if err != nil {
			t.Fatal(err)
		}
		_, first, err := mechanism.Authenticate(t.Context(), "broker")
		if err != nil {
			t.Fatal(err)
		}
		_, token, _ := strings.Cut(strings.TrimRight(string(first), "\x01"), "auth=Bearer ")
		if got, err := unsignedTokens(t)(t.Context(), token); err != nil || got.User != "ada" {
			t.Errorf("%s: %+v, %v", property, got, err)
		}
	}
}
