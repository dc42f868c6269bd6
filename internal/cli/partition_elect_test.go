package cli_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testnode"
)

// TestElectLongestLog: an administrator has any replica lead that is left. That is the one with the
// newest records, not the first, which in a reassignment is a new and empty one. If a better one
// starts while the question is open, nothing is elected.
func TestElectLongestLog(t *testing.T) {
	free := listen(t)
	controller := free.Addr().String()
	free.Close()
	quorum := map[string]string{"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "9@" + controller}
	own := map[string]string{"node.id": "9", "process.roles": "controller", "listeners": "CONTROLLER://" + controller}
	for key, value := range quorum {
		own[key] = value
	}
	startBroker(t, ottla.Config{Properties: own})
	dirs, brokers := [5]string{}, [5]*ottla.Broker{}
	start := func(id int) {
		if dirs[id] == "" {
			dirs[id] = t.TempDir()
		}
		own := map[string]string{"node.id": fmt.Sprint(id), "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0"}
		for key, value := range quorum {
			own[key] = value
		}
		brokers[id] = startBroker(t, ottla.Config{Dir: dirs[id], Properties: own})
	}
	for id := 1; id <= 4; id++ {
		start(id)
	}
	topics := []string{"t", "moving"}
	produce := func(line string) {
		for _, topic := range topics {
			command(t, brokers[1].Addr(), line, "produce", topic)
		}
	}
	for _, topic := range topics {
		command(t, brokers[1].Addr(), "", "topic", "create", topic, "--replica-assignment", "1:2:3", "-c", "min.insync.replicas=1")
	}
	for id := 2; id <= 3; id++ { // each lacks what came after it had stopped
		produce(fmt.Sprintf("before %d stopped\n", id))
		if err := brokers[id].Close(); err != nil {
			t.Fatal(err)
		}
	}
	produce("last\n")
	if err := brokers[1].Close(); err != nil {
		t.Fatal(err)
	}
	start(2)
	s := &site{T: t, broker: brokers[2]}
	s.await("partition elect t --unclean --dry-run", "broker 2 has the best log; records from offset 1 on")
	s.expect("partition elect t:0,7 --unclean --dry-run", cli.ExitNotFound, "t-7: UNKNOWN_TOPIC_OR_PARTITION")
	s.expect("partition elect t --unclean", cli.ExitUsage, "needs --yes")
	s.expect("partition elect t --unclean", cli.ExitDone, "(?s)out of date.*broker 3 has the best log.*nothing changed", after(func() {
		start(3)
		s.await("partition elect t --unclean --dry-run", "broker 3 has the best log")
	}), no)
	for _, b := range brokers[2:] { // the command chooses among the replicas that it finds running
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		testnode.Await(t, "each broker to know the others", func() bool {
			m, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
			return err == nil && len(m.Brokers) == 3 && !slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == 1 })
		})
	}
	address := brokers[2].Addr()
	command(t, address, "", "partition", "move", "moving:0", "--to", "4,2,3", "--no-wait")
	for _, b := range brokers[2:] {
		testnode.Await(t, "each broker to know the reassignment", func() bool {
			return strings.Contains(command(t, b.Addr(), "", "partition", "list", "moving"), "4,1,2,3")
		})
	}
	const preview = "moving-0: broker 3 has the best log; records from offset 2 on are lost"
	if _, _, stderr := tryCommand(t, "", "partition", "elect", "--all", "--unclean", "--dry-run", "-b", address); !strings.Contains(stderr, preview) {
		t.Errorf("the dry run prints %q", stderr)
	}
	command(t, address, "", "partition", "elect", "--all", "--unclean", "--yes")
	for topic, replicas := range map[string]string{"t": " 1,2,3 ", "moving": " 4,2,3 "} {
		if got := command(t, address, "", "consume", topic, "-e"); got != "before 2 stopped\nbefore 3 stopped\n" {
			t.Errorf("topic %s has %q", topic, got)
		}
		testnode.Await(t, "the replicas that "+topic+" was to have", func() bool { // brokers learn of them after the command has ended
			return strings.Contains(command(t, address, "", "partition", "list", topic), replicas)
		})
	}
}
