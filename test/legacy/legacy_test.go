//go:build legacy && linux

// Package legacy tests the API versions that Apache Kafka 4 has dropped. `make legacy` runs it, and
// installs what it needs. It compares each version's responses with those of Apache Kafka 3.9.1,
// and runs old releases of real clients against both brokers.
package legacy

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/rig"
	"ottla/test/testenv"
)

// A broker is a single node with ACLs. Anonymous clients of its plain listener may do anything, and
// so may the user admin. The user guest may do nothing.
type broker struct {
	*rig.Broker
	secured string // the address of the listener with SASL
	binary  string // empty for Apache Kafka
	admin   *kadm.Client
}

const password = "secret"

func settings(port, securedPort int) []string {
	const modules = "org.apache.kafka.common.security."
	listeners := fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d,SECURED://127.0.0.1:%d", port, port+1, securedPort)
	return []string{
		listeners, "advertised." + listeners, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_PLAINTEXT",
		"listener.name.secured.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512",
		fmt.Sprintf("listener.name.secured.plain.sasl.jaas.config=%splain.PlainLoginModule required user_admin=%q user_guest=%[2]q;", modules, password),
		"listener.name.secured.scram-sha-512.sasl.jaas.config=" + modules + "scram.ScramLoginModule required;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin",
		"delegation.token.secret.key=a key that is long enough for both", "auto.create.topics.enable=false",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
	}
}

func startOttla(t *testing.T) *broker {
	binary := filepath.Join(t.TempDir(), "ottla")
	must(t, testenv.Run(exec.Command("go", "build", "-o", binary, "ottla/cmd/ottla")))
	b := start(t, func(port int, data string, settings []string) (*exec.Cmd, error) {
		cmd := exec.Command(binary, "serve", "--set", "ottla.console.listener=")
		for _, s := range append(testenv.Member{Ports: []int{port}, Data: data}.Settings(), settings...) {
			cmd.Args = append(cmd.Args, "--set", s)
		}
		return cmd, nil
	})
	b.binary = binary
	return b
}

func startApache(t *testing.T) *broker {
	jars := mavenJars(t, "apache-kafka-3.9.1", "testdata/kafka.xml")
	return start(t, func(port int, data string, settings []string) (*exec.Cmd, error) {
		return testenv.KafkaNodeOf(context.Background(), jars, port, data, settings)
	})
}

func start(t *testing.T, command func(port int, data string, settings []string) (*exec.Cmd, error)) *broker {
	ports, err := testenv.FreePorts(2)
	must(t, err)
	data := filepath.Join(t.TempDir(), "data")
	cmd, err := command(ports[0], data, settings(ports[0], ports[1]))
	must(t, err)
	b := &broker{secured: fmt.Sprint("127.0.0.1:", ports[1])}
	b.Broker, err = rig.StartBroker(t.Context(), cmd, ports[0], data)
	must(t, err)
	t.Cleanup(b.Remove)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Address))
	must(t, err)
	t.Cleanup(client.Close)
	b.admin = kadm.NewClient(client)
	return b
}

func mavenJars(t *testing.T, name, project string) string {
	t.Helper()
	pom, err := os.ReadFile(project)
	must(t, err)
	jars, err := testenv.Jars(t.Context(), name, pom)
	must(t, err)
	return jars
}

// createTopic returns when the topic's only partition has a leader.
func (b *broker) createTopic(t *testing.T, name string, settings map[string]*string) {
	t.Helper()
	_, err := b.admin.CreateTopic(t.Context(), 1, 1, settings, name)
	must(t, err)
	b.await(t, "lead "+name, func() bool {
		ends, err := b.admin.ListEndOffsets(t.Context(), name)
		_, found := ends.Lookup(name, 0)
		return err == nil && ends.Error() == nil && found
	})
}

func (b *broker) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	must(t, b.Await(t.Context(), what, func(context.Context) bool { return done() }))
}

// run returns the standard output of a command, which must succeed.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd.Args, err, &out, &errs)
	}
	return out.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
