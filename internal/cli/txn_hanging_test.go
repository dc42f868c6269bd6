package cli_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testnode"
)

// TestCoordinatorIsDown: no broker lists the transactions and groups of a partition that has no
// leader, and none reports an error. That must not pass for their absence.
func TestCoordinatorIsDown(t *testing.T) {
	t.Parallel()
	addresses, voters := controllerAddresses(t, 2)
	shared := map[string]string{
		"controller.listener.names": "CONTROLLER", "controller.quorum.voters": voters[0], "group.initial.rebalance.delay.ms": "0",
		"transaction.state.log.num.partitions": "1", "transaction.state.log.min.isr": "1", "offsets.topic.num.partitions": "1",
		"transaction.state.log.replication.factor": "1", "offsets.topic.replication.factor": "1",
	}
	config := func(id int, roles, listeners string) ottla.Config {
		own := map[string]string{"node.id": fmt.Sprint(id), "process.roles": roles, "listeners": listeners}
		maps.Copy(own, shared)
		return ottla.Config{Dir: t.TempDir(), Properties: own}
	}
	address := startBroker(t, config(0, "broker,controller", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+addresses[0])).Addr()
	second := config(1, "broker", "PLAINTEXT://"+addresses[1]) // the producer returns to this port
	coordinator := startBroker(t, second)
	command(t, address, "", "topic", "create", "t", "--replica-assignment", "0")
	command(t, address, "", "topic", "create", "__transaction_state", "--replica-assignment", "1", "-c", "cleanup.policy=compact")
	command(t, address, "", "topic", "create", "__consumer_offsets", "--replica-assignment", "1", "-c", "cleanup.policy=compact")
	command(t, address, "first\n", "produce", "t")
	command(t, address, "", "consume", "t", "--group", "g", "-n", "1")

	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("job"), kgo.TransactionTimeout(10*time.Minute),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("committed")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := coordinator.Close(); err != nil {
		t.Fatal(err)
	}
	testnode.Await(t, "the broker to be gone", func() bool {
		_, stdout, _ := tryCommand(t, "", "partition", "list", "--offline", "-b", address)
		return strings.Contains(stdout, "__transaction_state") && strings.Contains(stdout, "__consumer_offsets")
	})
	for line, want := range map[string]string{
		"txn hanging t --older-than 0s --abort --yes": "__transaction_state-0 has no leader",
		"txn list":         "__transaction_state-0 has no leader",
		"group list":       "__consumer_offsets-0 has no leader",
		"group describe g": "__consumer_offsets-0 has no leader",
	} {
		code, stdout, stderr := tryCommand(t, "", append(strings.Fields(line), "-b", address)...)
		if code != cli.ExitNoBroker || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", line, code, cli.ExitNoBroker, want, stdout, stderr)
		}
	}

	startBroker(t, second)
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	command(t, address, "last\n", "produce", "t")
	if got := command(t, address, "", "consume", "t", "--read-committed", "-n", "2"); got != "first\ncommitted\n" {
		t.Errorf("after the commit the topic has %q", got)
	}
}
