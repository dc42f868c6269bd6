package cli_test

import (
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestActiveController: the controller that is shown is the one that decides, not a broker that
// passes requests on to it.
func TestActiveController(t *testing.T) {
	testenv.Slow(t)
	free := listen(t)
	controller := free.Addr().String()
	free.Close()
	var address string
	for _, own := range []map[string]string{
		{"node.id": "2", "process.roles": "controller", "listeners": "CONTROLLER://" + controller},
		{"node.id": "1", "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "offsets.topic.replication.factor": "3"},
	} {
		own["controller.listener.names"], own["controller.quorum.voters"] = "CONTROLLER", "2@"+controller
		address = startBroker(t, ottla.Config{Properties: own}).Addr()
	}
	if code, _, stderr := tryCommand(t, "", "topic", "list", "-b", controller); code != cli.ExitNoBroker || !strings.Contains(stderr, "the port may be a controller's") {
		t.Errorf("asked at the controller's port, it exits with %d and says %s", code, stderr)
	}
	command(t, address, "", "topic", "create", "t")
	if _, _, stderr := tryCommand(t, "", "consume", "t", "-g", "g", "-e", "--timeout", "1s", "-b", address); !strings.Contains(stderr, "offsets.topic.replication.factor") {
		t.Errorf("with too few brokers for groups, it says %s", stderr)
	}
	if out := command(t, address, "", "cluster", "status"); !strings.Contains(out, "1, controller 2\n") {
		t.Errorf("%s", out)
	}
	if out := command(t, address, "", "broker", "list", "-o", "json"); !strings.Contains(out, `"controller": false`) {
		t.Errorf("%s", out)
	}
}

// TestSilentFirstBroker: a broker that hangs does not keep a command from asking the next one.
func TestSilentFirstBroker(t *testing.T) {
	silent := listen(t)
	defer silent.Close()
	servers := silent.Addr().String() + "," + startBroker(t, ottla.Config{}).Addr()
	code, _, stderr := tryCommand(t, "", "topic", "list", "--timeout", "2s", "-b", servers)
	if code != cli.ExitDone {
		t.Errorf("code %d, %s", code, stderr)
	}
}
