package cli_test

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// controllerAddresses returns free addresses for the controllers with ids from 0 on, and the same
// as entries of controller.quorum.voters.
func controllerAddresses(t *testing.T, n int) (addresses, voters []string) {
	t.Helper()
	ports, err := testenv.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	for id, port := range ports {
		address := fmt.Sprint("127.0.0.1:", port)
		addresses, voters = append(addresses, address), append(voters, fmt.Sprintf("%d@%s", id, address))
	}
	return addresses, voters
}

// TestQuorumWithoutMajority: the status cannot be had, and the error says why.
func TestQuorumWithoutMajority(t *testing.T) {
	t.Parallel()
	addresses, voters := controllerAddresses(t, 1)
	config := func(id, role, listeners string) ottla.Config {
		return ottla.Config{Properties: map[string]string{
			"node.id": id, "process.roles": role, "listeners": listeners, "controller.listener.names": "CONTROLLER",
			"controller.quorum.voters": voters[0],
		}}
	}
	controller := startBroker(t, config("0", "controller", "CONTROLLER://"+addresses[0]))
	broker := startBroker(t, config("1", "broker", "PLAINTEXT://127.0.0.1:0"))
	if err := controller.Close(); err != nil {
		t.Fatal(err)
	}
	testnode.Await(t, "the cause in the error", func() bool { // on a slow machine the connection times out first
		code, _, stderr := tryCommand(t, "", "quorum", "status", "--timeout", "1s", "-b", broker.Addr())
		return code == cli.ExitNoBroker && strings.Contains(stderr, "a majority of the controllers must be running")
	})
}

// TestReplacedController: the status tells the new directory of a controller from the old one, and
// says how the new one gets the vote.
func TestReplacedController(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ports, voters := controllerAddresses(t, 3)
	config := func(id int) ottla.Config {
		return ottla.Config{Properties: map[string]string{
			"node.id": fmt.Sprint(id), "process.roles": "broker,controller", "log.dirs": t.TempDir(), "controller.listener.names": "CONTROLLER",
			"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + ports[id], "controller.quorum.voters": strings.Join(voters, ","),
			"controlled.shutdown.enable": "false", "broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "200",
		}}
	}
	var nodes [3]*ottla.Broker
	var starting sync.WaitGroup
	for id := range nodes {
		starting.Go(func() { nodes[id] = startBroker(t, config(id)) })
	}
	if starting.Wait(); t.Failed() {
		return
	}
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	anew := config(2)
	anew.FormatNew = []string{anew.Properties["log.dirs"]}
	startBroker(t, anew)
	address := nodes[0].Addr()
	// A new leader takes all voters for heard of at first, so it may take a second to tell.
	var out string
	for deadline := time.Now().Add(time.Minute); !strings.Contains(out, "replaced") && time.Now().Before(deadline); {
		out = command(t, address, "", "quorum", "status")
	}
	for _, want := range []string{`(?m)^ 2  follower \(replaced\) .* [\w-]{22}$`, `(?m)^ 2  observer  .* [\w-]{22}$`, "ottla quorum remove 2, then ottla quorum add 2"} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no %s in:\n%s", want, out)
		}
	}
	command(t, address, "", "quorum", "remove", "2", "--yes")
	command(t, address, "", "quorum", "add", "2")
	// The old disk stays an observer until it has been unresponsive for an election timeout.
	for deadline := time.Now().Add(time.Minute); strings.Contains(out, "replaced") && time.Now().Before(deadline); {
		out = command(t, address, "", "quorum", "status")
	}
	if strings.Contains(out, "replaced") || strings.Count(out, "\n 2  ") != 1 {
		t.Errorf("after the vote has moved:\n%s", out)
	}
}
