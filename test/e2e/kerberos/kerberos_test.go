//go:build kerberos && linux

// Package kerberos tests GSSAPI with MIT's KDC and real clients. `make kerberos` runs it.
package kerberos

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/IBM/sarama"

	"ottla/test/testenv"
)

const (
	aes256   = "aes256-cts-hmac-sha1-96"
	combined = "broker,controller"
	tools    = "org.apache.kafka.tools."
)

func TestClients(t *testing.T) {
	for _, enctype := range []string{aes256, "aes128-cts-hmac-sha1-96", "aes256-cts-hmac-sha384-192", "aes128-cts-hmac-sha256-128"} {
		t.Run(enctype, func(t *testing.T) {
			c := startOttla(startKDC(t, enctype, 300), combined)
			cache := c.kinit(alice)
			succeed(t, reading("java\n", c.java(tools+"ConsoleProducer", "--bootstrap-server", c.address(), "--topic", "t", "--command-config", c.properties(alice))))
			succeed(t, reading("librdkafka\n", c.kcat(cache, "-P", "-t", "t")))
			succeed(t, reading("keytab\n", c.as(alice, "produce", "t")))
			succeed(t, reading("kinit\n", with(c.ottla("produce", "t", "-X", "security.protocol=SASL_PLAINTEXT"), cache)))
			succeed(t, reading("properties-of-librdkafka\n", c.ottla("produce", "t", "-X", "security.protocol=SASL_PLAINTEXT",
				"-X", "sasl.kerberos.keytab="+c.keytab(alice), "-X", "sasl.kerberos.principal=alice")))
			want := []string{"java", "keytab", "kinit", "librdkafka", "properties-of-librdkafka"}
			if enctype == aes256 { // sarama reads no included file, and asks for the default types
				c.produceBySarama("sarama-without-handshake", sarama.SASLHandshakeV0)
				c.produceBySarama("sarama", sarama.SASLHandshakeV1)
				want = append(want, "sarama", "sarama-without-handshake")
			}
			if got := slices.Sorted(strings.FieldsSeq(succeed(t, c.kcat(cache, "-C", "-t", "t", "-e", "-q")))); !slices.Equal(got, want) {
				t.Errorf("the topic has %q, want %q", got, want)
			}
		})
	}
}

func (c *cluster) produceBySarama(value string, handshake int16) {
	realms, err := os.ReadFile(c.path("krb5.conf.d/realms"))
	must(c.t, err)
	conf := sarama.NewConfig()
	conf.Producer.Return.Successes, conf.ApiVersionsRequest = true, handshake > 0
	conf.Net.SASL.Enable, conf.Net.SASL.Mechanism, conf.Net.SASL.Version = true, sarama.SASLTypeGSSAPI, handshake
	conf.Net.SASL.GSSAPI = sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: c.keytab(alice), Username: "alice", Realm: realm, ServiceName: "kafka",
		KerberosConfigPath: write(c.t, c.path("sarama.conf"), "[libdefaults]\ndns_lookup_kdc = false\n"+string(realms)),
	}
	producer, err := sarama.NewSyncProducer([]string{c.address()}, conf)
	must(c.t, err)
	_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "t", Value: sarama.StringEncoder(value)})
	must(c.t, err)
	must(c.t, producer.Close())
}

// TestUsers: ACLs apply to what the rules make of a principal, also of another realm.
func TestUsers(t *testing.T) {
	c := startOttla(startKDC(t, aes256, 300), combined)
	succeed(t, c.as(alice, "acl", "create", "--allow-principal", "User:carol-partner", "--topic", "t", "--operation", "write"))
	succeed(t, reading("1\n", c.as(carol, "produce", "t")))
	succeed(t, reading("2\n", c.kcat(c.kinit(carol), "-P", "-t", "t")))
	fail(t, c.as(bob, "topic", "create", "denied"), "TOPIC_AUTHORIZATION_FAILED")

	const rules = "sasl.kerberos.principal.to.local.rules="
	fail(t, c.as(alice, "config", "set", "broker", "1", rules+"RULE:[1:$2]"), "$2 is neither")
	succeed(t, c.as(alice, "config", "set", "broker", "1", rules+"DEFAULT"))
	testenv.Eventually(t, timeout, func() error {
		out, _ := run(c.as(carol, "topic", "list"))
		return contains(out, "no rule of sasl.kerberos.principal.to.local.rules applies to "+carol)
	})
}

// TestRefusals has the refusals that real programs can cause. Package gssapi tests the others.
func TestRefusals(t *testing.T) {
	k := startKDC(t, aes256, 2)
	t.Run("wrong service", func(t *testing.T) {
		c := startOttla(k, combined)
		fail(t, c.kcat(c.kinit(alice), "-L", "-m", "2", "-X", "sasl.kerberos.service.name=other"), "Authentication failed")
		c.brokers[0].awaitLog(`the ticket is for the service \"other/localhost@OTTLA.TEST\", and this listener is ` + service)
	})
	t.Run("wrong keytab", func(t *testing.T) {
		c := newCluster(k, combined)
		must(t, os.Rename(c.keytab(bob), c.keytab(service)))
		for _, command := range [][]string{{"config", "check"}, {"serve", "--set", "ottla.console.listener="}} {
			fail(t, with(exec.Command(ottla, append(command, c.brokers[0].file)...), "KAFKA_OPTS="+c.jvm), "has no key of "+service)
		}
	})
}

// TestRenewal: three nodes keep authenticating to one another through expired tickets and a new
// key. Only the third restarts, so that the others need new connections. Accepting needs no KDC.
func TestRenewal(t *testing.T) {
	k := startKDC(t, aes256, 2)
	k.admin(realm, "modprinc -maxlife 5s "+service)
	c := startOttla(k, combined, combined, combined)
	restart := func(topic string) {
		t.Helper()
		c.brokers[2].stop(syscall.SIGTERM)
		c.runOttla(c.brokers[2])
		c.brokers[2].awaitLog("ready")
		c.awaitInSync()
		succeed(t, c.as(alice, "topic", "create", topic, "--replica-assignment", "3:1:2", "-c", "min.insync.replicas=3"))
		succeed(t, reading("the others fetch this\n", c.as(alice, "produce", topic)))
	}
	cache := c.kinit(alice, "-l", "8s")
	testenv.Eventually(t, timeout, func() error { // by then the nodes' tickets have expired too
		out, _ := run(with(c.ottla("topic", "list", "-X", "security.protocol=SASL_PLAINTEXT", "--timeout", "2s"), cache))
		return contains(out, "the ticket cache has no valid ticket; run kinit")
	})
	k.admin(realm, "modprinc -maxlife 10h "+service)
	restart("expired")

	// The new keytab lacks the old key, for which the nodes have tickets of ten hours.
	k.admin(realm, "ktadd -k "+k.path("new.keytab")+" "+service)
	must(t, os.Rename(k.path("new.keytab"), k.keytab(service)))
	restart("rotated")

	cache = c.kinit(alice)
	succeed(t, c.kcat(cache, "-L"))
	k.process.stop(syscall.SIGTERM)
	succeed(t, reading("x\n", c.kcat(cache, "-P", "-t", "t")))
	fail(t, c.as(alice, "topic", "list", "--timeout", "3s"), "log in to Kerberos as "+alice)
}

// TestMirror: a cluster without Kerberos and without its files copies from one that has them.
func TestMirror(t *testing.T) {
	source := startOttla(startKDC(t, aes256, 300), combined)
	succeed(t, reading("mirrored\n", source.as(alice, "produce", "t")))
	ports, err := testenv.FreePorts(1)
	must(t, err)
	address := fmt.Sprint("127.0.0.1:", ports[0])
	start(t, exec.Command(ottla, "serve", "--set", "log.dirs="+t.TempDir(), "--set", "ottla.console.listener=",
		"--set", fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d", address, ports[0]+1))).awaitLog("ready")
	succeed(t, with(exec.Command(ottla, "mirror", "create", "m", "-b", address, "--topics", "t", "--source", source.address(),
		"--source-config", source.properties(alice)), "KRB5_CONFIG="+source.conf))
	must(t, os.Remove(source.keytab(alice)))
	testenv.Eventually(t, timeout, func() error {
		out, _ := run(exec.Command(ottla, "consume", "t", "-e", "-b", address))
		return contains(out, "mirrored")
	})
}

// TestTakeOver replaces the brokers and then the controller of Apache Kafka, each on its own files.
// A Java producer goes on meanwhile, and a librdkafka consumer reads all that it wrote.
func TestTakeOver(t *testing.T) {
	c := newCluster(startKDC(t, aes256, 300), "controller", "broker", "broker")
	nodes := slices.Concat(c.brokers, c.controllers)
	for _, n := range nodes {
		succeed(t, c.java("kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", n.file))
	}
	for _, n := range slices.Backward(nodes) {
		c.runApache(n)
	}
	c.createTopic()
	c.awaitInSync()
	succeed(t, c.as(alice, "acl", "create", "--allow-principal", "User:carol-partner", "--topic", "t", "--operation", "write"))

	write := c.java(tools+"ConsoleProducer", "--bootstrap-server", c.address(), "--topic", "t", "--command-config", c.properties(carol),
		"--request-required-acks", "all", "--message-send-max-retries", "1000000", "--command-property", "enable.idempotence=true")
	input, err := write.StdinPipe()
	must(t, err)
	producer, consumer := start(t, write), start(t, c.kcat(c.kinit(alice), "-C", "-t", "t", "-u", "-q", "-E"))
	sent := 0
	send := func() {
		for range 100 {
			sent++
			_, err := io.WriteString(input, fmt.Sprintf("record-%d.\n", sent))
			must(t, err)
		}
	}
	received := func() {
		t.Helper()
		for i := range sent {
			consumer.awaitLog(fmt.Sprintf("record-%d.", i+1))
		}
	}
	send()
	received()
	for _, n := range nodes {
		n.stop(syscall.SIGTERM)
		send()
		c.runOttla(n)
		n.awaitLog("ready")
		c.awaitInSync()
		send()
		received()
	}
	must(t, input.Close())
	<-producer.exited
	if got := strings.Count(succeed(t, c.as(alice, "consume", "t", "-e")), "record-"); got != sent || !write.ProcessState.Success() {
		t.Errorf("the topic has %d of %d records, and the producer ended with %v", got, sent, write.ProcessState)
	}
	succeed(t, c.as(alice, "topic", "create", "after"))
	fail(t, c.as(bob, "topic", "create", "denied"), "TOPIC_AUTHORIZATION_FAILED")
}
