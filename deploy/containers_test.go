//go:build kubernetes

package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"ottla/test/testenv"
)

// TestContainers runs what the files for containers say, without a container engine. Each
// container is a process with a loopback address of its own.
func TestContainers(t *testing.T) {
	bin := t.TempDir()
	if err := testenv.Run(exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", bin+"/", "ottla/cmd/ottla")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Run("Compose", testCompose)
	t.Run("Testcontainers", testTestcontainers)
	t.Run("Modules", testModules)
}

// loopbackNetwork returns the first three numbers of addresses that other tests are unlikely to
// use.
func loopbackNetwork() string { return fmt.Sprintf("127.%d.%d.", 10+rand.N(240), rand.N(256)) }

// startContainer runs a command in an empty directory until the test ends, and returns its output.
func startContainer(t *testing.T, env []string, command ...string) *testenv.Log {
	t.Helper()
	output := new(testenv.Log)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = t.TempDir(), append(env, "PATH="+os.Getenv("PATH")), output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // with the children of a script; it may have ended
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output)
		}
	})
	return output
}

// writeRecord creates a topic with the cluster's defaults, and writes a record to it with acks=all.
// It returns the topic's replication factor.
func writeRecord(t *testing.T, access ...kgo.Opt) int16 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cl, err := kgo.NewClient(append(access, kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	created, err := kadm.NewClient(cl).CreateTopic(ctx, 1, -1, nil, topic)
	if err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("hello")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return created.ReplicationFactor
}

// testCompose starts the services of compose.yaml. They become healthy, and a client that can reach
// only the published ports writes to a replicated topic.
func testCompose(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Command, Ports []string
			Environment    map[string]string
			Healthcheck    struct{ Test []string }
		}
	}
	text, err := os.ReadFile("compose.yaml")
	if err = errors.Join(err, yaml.Unmarshal(text, &file)); err != nil {
		t.Fatal(err)
	}
	network, published := loopbackNetwork(), map[string]string{}
	for name, service := range file.Services {
		ip := strings.Replace(name, "ottla-", network, 1)
		inContainer := strings.NewReplacer("ottla-", network, "0.0.0.0", ip, "/data", t.TempDir())
		var env []string
		for key, value := range service.Environment {
			env = append(env, key+"="+inContainer.Replace(value))
		}
		for _, mapping := range service.Ports {
			parts := strings.Split(mapping, ":")
			published["localhost:"+parts[1]] = ip + ":" + parts[2]
		}
		startContainer(t, env, append([]string{"ottla"}, service.Command...)...)
	}
	for name, service := range file.Services {
		await(t, name+" is healthy", func() error {
			check := exec.CommandContext(t.Context(), service.Healthcheck.Test[1], service.Healthcheck.Test[2:]...)
			check.Env = []string{"OTTLA_BOOTSTRAP_SERVER=" + strings.Replace(name, "ottla-", network, 1)}
			if out, err := check.CombinedOutput(); err != nil {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
	fromHost := func(ctx context.Context, network, address string) (net.Conn, error) {
		if published[address] == "" {
			return nil, fmt.Errorf("%s is not a published port", address)
		}
		return new(net.Dialer).DialContext(ctx, network, published[address])
	}
	if replicas := writeRecord(t, kgo.SeedBrokers("localhost:19092"), kgo.Dialer(fromHost)); replicas != 3 {
		t.Errorf("a topic has %d replicas", replicas)
	}
}

// testTestcontainers starts the image's script as Testcontainers' Kafka module does, waits for the
// same line, and uses the broker at once. Source: KafkaHelper and KafkaContainer of
// testcontainers-java.
func testTestcontainers(t *testing.T) {
	host := loopbackNetwork() + "1"
	env := strings.Fields(strings.ReplaceAll(`
		CLUSTER_ID=4L6g3nShT-eMCtK--X86sw KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller
		KAFKA_LISTENERS=PLAINTEXT://HOST:9092,BROKER://HOST:9093,CONTROLLER://HOST:9094
		KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://HOST:9092,BROKER://HOST:9093
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
		KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@HOST:9094
		KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1
		KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
		KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
		OTTLA_CONSOLE_LISTENER=`, "HOST", host))
	script, err := filepath.Abs("testcontainers/run")
	if err != nil {
		t.Fatal(err)
	}
	output := startContainer(t, env, script)
	await(t, "the broker logs that it is ready", func() error {
		if !strings.Contains(output.String(), "Transitioning from RECOVERY to RUNNING") {
			return errors.New("it has not")
		}
		return nil
	})
	writeRecord(t, kgo.SeedBrokers(host+":9092"), kgo.RequestRetries(0))
}
