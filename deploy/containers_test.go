//go:build kubernetes

package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// TestContainers starts the files of the image for Testcontainers as the modules for Java and Go
// do, which TestPodman does not run. It needs no container engine: each container is a process with
// a loopback address of its own.
func TestContainers(t *testing.T) {
	bin := t.TempDir()
	if err := testenv.Run(exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", bin+"/", "ottla/cmd/ottla")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Run("Java", testJavaModule)
	t.Run("Go", testGoModule)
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

// testJavaModule starts the image's script as the module for Java does, waits for the same line,
// and uses the broker at once. Source: KafkaHelper and KafkaContainer of testcontainers-java.
func testJavaModule(t *testing.T) {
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
	for _, words := range []string{"Kafka Server started", "[KafkaServer id=1] started"} {
		if !strings.Contains(output.String(), words) {
			t.Errorf("the log lacks %q, for which the module for Python waits", words)
		}
	}
}
