package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
)

// startTwoBrokers returns a site at node 0, which is also the controller, and broker 1 with the
// configuration that starts it again.
func startTwoBrokers(t *testing.T) (*site, *ottla.Broker, ottla.Config) {
	addresses, voters := controllerAddresses(t, 1)
	config := func(id int, roles, listeners string) ottla.Config {
		return ottla.Config{Dir: t.TempDir(), Properties: map[string]string{
			"node.id": fmt.Sprint(id), "process.roles": roles, "listeners": listeners, "controller.listener.names": "CONTROLLER", "controller.quorum.voters": voters[0],
		}}
	}
	s := &site{T: t, broker: startBroker(t, config(0, "broker,controller", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+addresses[0]))}
	second := config(1, "broker", "PLAINTEXT://127.0.0.1:0")
	return s, startBroker(t, second), second
}

// expect runs a command line, at a terminal if there are answers, and checks its outcome.
func (s *site) expect(line string, wantCode int, want string, in ...func() string) {
	s.Helper()
	typed := answers(in)
	if code, said := s.run(&typed, len(in) > 0, strings.Fields(line)...); code != wantCode || len(typed) > 0 || !matches(want, said) {
		s.Fatalf("%s: exit code %d with %d answers left, want %d and %q:\n%s", line, code, len(typed), wantCode, want, said)
	}
}

// after returns a yes that comes after a change.
func after(change func()) func() string { return func() string { change(); return "y\n" } }

func no() string { return "n\n" }

// TestPolicyRefusesMoveInPreview: the dry run refuses what the controller would.
func TestPolicyRefusesMoveInPreview(t *testing.T) {
	t.Parallel()
	s, _, _ := startTwoBrokers(t)
	s.do("topic create t --replica-assignment 0:1", "policy set replicas=2..")
	s.await("policy list", "replicas")
	s.expect("partition move t:0 --to 0 --dry-run", cli.ExitFailed, "move t-0: POLICY_VIOLATION.*replicas.*ottla policy list")
	s.expect("partition move t:0 --to 1,0 --dry-run", cli.ExitDone, "would move")
}

// TestDrainAndRemove: neither is applied if the broker has changed while the question was open.
func TestDrainAndRemove(t *testing.T) {
	t.Parallel()
	s, second, config := startTwoBrokers(t)
	stop := func() {
		if err := second.Close(); err != nil {
			t.Fatal(err)
		}
		s.await("broker remove 1 --dry-run", "^would remove broker 1$")
	}
	s.do("topic create t --replica-assignment 1")
	s.expect("broker drain 1", cli.ExitUsage, "move 1 replica away from broker 1 needs --yes")
	s.expect("broker drain 1", cli.ExitDone, "(?s)out of date.*moves 2 replicas.*nothing changed", after(func() { s.do("topic create u --replica-assignment 1") }), no)
	s.expect("broker drain 1 --dry-run", cli.ExitDone, "^t .*would move\nu .*would move$")
	s.do("broker drain 1 --yes")

	stop()
	s.expect("broker remove 1", cli.ExitUsage, "needs --yes")
	s.expect("broker remove 1", cli.ExitFailed, "it is running", after(func() {
		second = startBroker(t, config)
		s.await("broker remove 1 --dry-run", "it is running")
	}))
	stop()
	s.expect("broker remove 1 -o jsonl", cli.ExitDone, `{"id":1}$`, after(func() {}))
	s.await("broker list -o name", `\A0\n\z`)
}

// TestRestartIsPlanned: if a broker stops while the question is open, the other must keep running.
func TestRestartIsPlanned(t *testing.T) {
	t.Parallel()
	const restart = "cluster restart --command false"
	s, second, _ := startTwoBrokers(t)
	s.do("topic create t --replica-assignment 0:1")
	s.await(restart+" --dry-run", "^would restart node 1")
	s.expect(restart, cli.ExitUsage, "restart 2 nodes, one after the other needs --yes")
	s.expect(restart, cli.ExitCondition, "nothing was restarted", after(func() {
		if err := second.Close(); err != nil {
			t.Fatal(err)
		}
		s.await(restart+" --dry-run", "nothing was restarted")
	}))
}

// TestSkipDeletedIsPlanned: a partition that halts while the question is open keeps its records.
func TestSkipDeletedIsPlanned(t *testing.T) {
	t.Parallel()
	s := newSite(t, "source topic create t u -p 1 && source produce t && source produce u", "mirror create m --source SOURCE --topics t|u --sync-interval 200ms")
	halt := func(topic string) {
		s.await("consume -e "+topic, "^c$")
		s.do("mirror pause m")
		s.await("mirror describe m", "^"+topic+" .* paused ")
		s.do("source produce "+topic, "source produce "+topic, "source topic trim --offset 8 --yes "+topic, "mirror resume m")
		s.await("mirror resume m --skip-deleted --dry-run", "^partition "+topic+"-0 discards")
	}
	halt("t")
	s.expect("mirror resume m --skip-deleted", cli.ExitDone, "(?s)in 1 partition.*out of date.*in 2 partitions.*nothing changed", after(func() { halt("u") }), no)
	s.expect("consume t u -e", cli.ExitDone, `\A(.\n){6,}\z`)
}
