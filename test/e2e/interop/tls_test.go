//go:build interop

package interop

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/authority"
	"ottla/test/testenv"
)

// pairs returns settings as key=value.
func pairs(settings map[string]string) (out []string) {
	for key, value := range settings {
		out = append(out, key+"="+value)
	}
	return out
}

// TestTLS: the clients of Java and librdkafka show certificates to a broker that asks for them.
func TestTLS(t *testing.T) {
	a := authority.New(t)
	port, secure := freePort(t), fmt.Sprint("127.0.0.1:", freePort(t))
	b := startBrokerAt(t, port, t.TempDir(), append(pairs(a.Settings(authority.Subject{Name: "broker"})), "ssl.client.auth=required",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,SSL://%s", port, port+1, secure))...)
	b.createTopic(t, "t")
	duke := a.Settings(authority.Subject{Name: "duke"})
	java := strings.Join(append(pairs(duke), "security.protocol=SSL"), " ")
	if out, status := runHosted(t, fmt.Sprintf("Client produce %s t lz4 java %d %s", secure, count, java)); status != 0 {
		t.Fatalf("the producer of Java: exit status %d, %s", status, out)
	}
	want := b.read(t, "t")
	checkRecords(t, want, "java", true)
	if got, status := runHosted(t, fmt.Sprintf("Client consume %s t %s", secure, java)); status != 0 || sortedLines(got) != want {
		t.Errorf("the consumer of Java: exit status %d, %s", status, firstDifference(sortedLines(got), want))
	}
	args := []string{"-q", "-b", secure, "-X", "security.protocol=ssl", "-X", "ssl.ca.location=" + duke["ssl.truststore.location"],
		"-X", "ssl.certificate.location=" + duke["ssl.keystore.location"], "-X", "ssl.key.location=" + duke["ssl.keystore.location"]}
	if got := run(t, exec.Command("kcat", append(args, "-C", "-t", "t", "-o", "beginning", "-e", "-f", `%p %o %T %k %s %h\n`)...)); sortedLines(got) != want {
		t.Errorf("librdkafka: %s", firstDifference(sortedLines(got), want))
	}
	if out, err := exec.Command("kcat", "-q", "-b", secure, "-X", "security.protocol=ssl", "-X", "ssl.ca.location="+duke["ssl.truststore.location"], "-m", "3", "-L").CombinedOutput(); err == nil {
		t.Errorf("a client without a certificate is served: %s", out)
	}
}

// TestTLSAmongNodes: a broker of Apache Kafka follows a controller of ottla, and each replicates
// from the other. All of them show certificates.
func TestTLSAmongNodes(t *testing.T) {
	t.Run("certificates", func(t *testing.T) { testAmongNodes(t, "SSL", nil) })
	t.Run("tokens", func(t *testing.T) {
		const classes = "org.apache.kafka.common.security.oauthbearer.OAuthBearer"
		tokens := issuer(t)
		t.Setenv("JAVA_TOOL_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+tokens)
		logins := []string{
			"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=OAUTHBEARER", "sasl.mechanism.controller.protocol=OAUTHBEARER",
			"sasl.oauthbearer.jwks.endpoint.url=" + tokens, "sasl.oauthbearer.expected.audience=kafka", "sasl.oauthbearer.expected.issuer=us",
			"sasl.oauthbearer.token.endpoint.url=" + tokens,
		}
		for _, at := range []string{"listener.name.nodes.oauthbearer.sasl.", "listener.name.controller.oauthbearer.sasl."} {
			logins = append(logins, at+"jaas.config="+classes+`LoginModule required clientId="node" clientSecret="s";`,
				at+"login.callback.handler.class="+classes+"LoginCallbackHandler", at+"server.callback.handler.class="+classes+"ValidatorCallbackHandler")
		}
		address, a := testAmongNodes(t, "SASL_SSL", logins)
		list := exec.Command(ottla, "topic", "list", "-o", "name", "-b", address)
		for _, property := range append(pairs(a.Settings(authority.Subject{Name: "unused"})), "security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER",
			"sasl.oauthbearer.token.endpoint.url="+tokens, "sasl.oauthbearer.client.credentials.client.id=cli", "sasl.oauthbearer.client.credentials.client.secret=s") {
			list.Args = append(list.Args, "-X", property)
		}
		if got := run(t, list); got != "t\n" {
			t.Errorf("with a token the command line finds the topics %q", got)
		}
	})
}

// testAmongNodes has the nodes talk a security protocol. It returns where ottla's listens for the
// other.
func testAmongNodes(t *testing.T, protocol string, logins []string) (string, *authority.Authority) {
	const cluster = "AAAAAAAAAAAAAAAAAAAAAQ"
	a := authority.New(t)
	port, other, nodes := freePort(t), freePort(t), fmt.Sprint("127.0.0.1:", freePort(t))
	settings := func(id int, more ...string) []string {
		more = append(more, logins...)
		return append(append(pairs(a.Settings(authority.Subject{Name: fmt.Sprint("node-", id)})), fmt.Sprint("node.id=", id), "ssl.client.auth=required",
			"ottla.security.accepted.risks=ignored-client-auth", // with SASL_SSL
			"listener.security.protocol.map=SSL:SSL,CONTROLLER:"+protocol+",NODES:"+protocol, "inter.broker.listener.name=NODES", "controller.listener.names=CONTROLLER",
			fmt.Sprintf("controller.quorum.voters=1@127.0.0.1:%d", port+1), "log.dirs="+t.TempDir()), more...)
	}
	args := []string{"serve", "--set", "ottla.console.listener=", "--set", "ottla.cluster.id=" + cluster}
	for _, s := range settings(1, "process.roles=broker,controller", fmt.Sprintf("listeners=SSL://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,NODES://%s", port, port+1, nodes)) {
		args = append(args, "--set", s)
	}
	first := begin(t, exec.Command(ottla, args...), port)
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte(strings.Join(settings(2, "process.roles=broker", fmt.Sprintf("listeners=SSL://127.0.0.1:%d,NODES://127.0.0.1:%d", other, other+1)), "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, status := runHosted(t, "kafka.tools.StorageTool format -t "+cluster+" -c "+file); status != 0 {
		t.Fatalf("format: %s", out)
	}
	second := begin(t, java("kafka.Kafka", file), other)

	duke := []byte(a.Sign(authority.Subject{Name: "duke"}))
	own, err := tls.X509KeyPair(duke, duke)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(a.PEM))
	client, err := kgo.NewClient(kgo.SeedBrokers(first.address), kgo.DialTLSConfig(&tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{own}}),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	first.client, second.client = client, client // they await and end the processes
	first.admin, second.admin = kadm.NewClient(client), kadm.NewClient(client)
	first.await(t)
	second.await(t)
	eventually(t, "both brokers are there", func() bool {
		brokers, err := first.admin.ListBrokers(t.Context())
		return err == nil && len(brokers) == 2
	})
	two := "2"
	if r, err := first.admin.CreateTopic(t.Context(), 2, 2, map[string]*string{"min.insync.replicas": &two}, "t"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	for partition := range int32(2) { // each broker leads one
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Value: []byte("x")}).FirstErr(); err != nil {
			t.Errorf("partition %d: %v", partition, err)
		}
	}
	return nodes, a
}

// TestRenegotiation: a client cannot make the broker do one handshake after the other on one
// connection. Go's own client cannot ask for that, so it is OpenSSL's.
func TestRenegotiation(t *testing.T) {
	if err := testenv.Debian(t.Context(), "openssl"); err != nil {
		t.Fatal(err)
	}
	port, closed := freePort(t), fmt.Sprint("127.0.0.1:", freePort(t))
	b := startBrokerAt(t, port, t.TempDir(), append(pairs(authority.New(t).Settings(authority.Subject{Name: "broker"})),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,SSL://%s", port, port+1, closed))...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := exec.CommandContext(ctx, "openssl", "s_client", "-tls1_2", "-connect", closed)
	keys, err := client.StdinPipe() // stays open, so that only the broker can end the connection
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(keys, "R")
	if out, _ := client.CombinedOutput(); ctx.Err() != nil || !strings.Contains(string(out), "RENEGOTIATING") {
		t.Errorf("the connection did not end at the renegotiation (%v):\n%s", ctx.Err(), out)
	}
	b.createTopic(t, "t")
}
