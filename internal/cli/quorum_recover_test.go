package cli_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestQuorumRecover: the command refuses while a voter runs, changes nothing unless it is told to,
// and leaves a controller that decides alone.
func TestQuorumRecover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ports, voters := controllerAddresses(t, 2)
	var configs [2]ottla.Config
	var nodes [2]*ottla.Broker
	var starting sync.WaitGroup
	for id := range nodes {
		configs[id].Properties = map[string]string{
			"node.id": fmt.Sprint(id), "process.roles": "broker,controller", "log.dirs": t.TempDir(), "controller.listener.names": "CONTROLLER",
			"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + ports[id], "controller.quorum.voters": strings.Join(voters, ","),
			"controlled.shutdown.enable": "false",
		}
		starting.Go(func() { nodes[id] = startBroker(t, configs[id]) })
	}
	if starting.Wait(); t.Failed() {
		return
	}
	command(t, nodes[0].Addr(), "", "topic", "create", "before")
	recovers := func(succeeds bool, want string, flags ...string) {
		t.Helper()
		args := []string{"quorum", "recover"}
		for key, value := range configs[0].Properties {
			args = append(args, "--set", key+"="+value)
		}
		var out bytes.Buffer
		code := cli.Run(t.Context(), cli.IO{Args: append(args, flags...), In: strings.NewReader(""), Out: &out, Err: &out})
		if (code == cli.ExitDone) != succeeds || !strings.Contains(out.String(), want) {
			t.Fatalf("with %v: code %d, want %q in:\n%s", flags, code, want, &out)
		}
	}
	stop := func(id int) {
		if err := nodes[id].Close(); err != nil {
			t.Fatal(err)
		}
	}
	recovers(false, "stop the node", "--yes")
	stop(0)
	recovers(false, "other voters are still running (1)", "--yes")
	stop(1)
	recovers(false, "not a formatted log directory", "--yes", "--set", "metadata.log.dir="+t.TempDir())
	recovers(false, "needs --yes")
	recovers(true, "nothing changed", "--dry-run")
	recovers(true, "these voters are removed permanently: 1", "--yes")

	address := startBroker(t, configs[0]).Addr()
	command(t, address, "", "topic", "create", "after", "--replication-factor", "1")
	if out := command(t, address, "", "topic", "list"); !strings.Contains(out, "before") {
		t.Errorf("the topics:\n%s", out)
	}
}
