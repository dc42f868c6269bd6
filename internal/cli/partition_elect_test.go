package cli_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/test/testnode"
)

// TestElectLongestLog: an administrator has any replica lead that is left. That is the one with the
// newest records, not the first.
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
	dirs, brokers := [4]string{}, [4]*ottla.Broker{}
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
	for id := 1; id <= 3; id++ {
		start(id)
	}
	command(t, brokers[1].Addr(), "", "topic", "create", "t", "--replica-assignment", "1:2:3")
	for id := 2; id <= 3; id++ { // each lacks what came after it had stopped
		command(t, brokers[1].Addr(), fmt.Sprintf("before %d stopped\n", id), "produce", "t")
		if err := brokers[id].Close(); err != nil {
			t.Fatal(err)
		}
	}
	command(t, brokers[1].Addr(), "last\n", "produce", "t")
	if err := brokers[1].Close(); err != nil {
		t.Fatal(err)
	}
	start(2)
	start(3)
	for _, b := range brokers[2:] { // the command chooses among the replicas that it finds running
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		testnode.Await(t, "each broker to know both", func() bool {
			m, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client.SeedBrokers()[0])
			return err == nil && len(m.Brokers) == 2 && !slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == 1 })
		})
	}
	command(t, brokers[2].Addr(), "", "partition", "elect", "t", "--unclean", "--yes")
	if got := command(t, brokers[2].Addr(), "", "consume", "t", "-e"); got != "before 2 stopped\nbefore 3 stopped\n" {
		t.Errorf("the topic has %q", got)
	}
	testnode.Await(t, "the replicas' order from before", func() bool { // brokers learn of it after the command has ended
		return strings.Contains(command(t, brokers[2].Addr(), "", "partition", "list", "t"), "1,2,3")
	})
}
