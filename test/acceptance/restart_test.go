//go:build slow && unix

package acceptance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRestartWithoutReturn: `ottla cluster restart` stops as soon as a controller does not come
// back, so that the others still decide. They are no brokers, and the command does not wait.
func TestRestartWithoutReturn(t *testing.T) {
	t.Parallel()
	const broker = 4
	dir, ports, voters := t.TempDir(), freePorts(t, broker), []string(nil)
	for i, port := range ports[:broker-1] {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port))
	}
	for i, port := range ports {
		id, role, listener := i+1, "controller", "CONTROLLER"
		if id == broker {
			role, listener = "broker", "PLAINTEXT"
		}
		args := []string{"serve", "-q"}
		for _, set := range []string{
			fmt.Sprint("node.id=", id), "process.roles=" + role, fmt.Sprintf("listeners=%s://127.0.0.1:%d", listener, port), "controller.listener.names=CONTROLLER",
			"controller.quorum.voters=" + strings.Join(voters, ","), fmt.Sprintf("log.dirs=%s/%d", dir, id), "ottla.console.listener=",
		} {
			args = append(args, "--set", set)
		}
		p := &process{cmd: ottlaCommand(context.Background(), t, args...)}
		if err := p.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.kill)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("pid", id)), fmt.Append(nil, p.cmd.Process.Pid), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	address := fmt.Sprintf("127.0.0.1:%d", ports[broker-1])
	if out, err := ottlaCommand(t.Context(), t, "cluster", "health", "-e", "--timeout", "60s", "-b", address).CombinedOutput(); err != nil {
		t.Fatalf("at first: %v, %s", err, out)
	}
	plan, err := ottlaCommand(t.Context(), t, "cluster", "restart", "--dry-run", "--command", "false", "-b", address).Output()
	if err != nil || strings.Count(string(plan), "would restart node ") != len(ports) {
		t.Errorf("dry run: %v, %s", err, plan)
	}
	out, err := ottlaCommand(t.Context(), t, "cluster", "restart", "--yes", "--patience", "0s", "--command", "true", "-b", address).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "did not restart") || !strings.Contains(string(out), "3 nodes not restarted") {
		t.Errorf("a command that does nothing: %v, %s", err, out)
	}
	out, err = ottlaCommand(t.Context(), t, "cluster", "restart", "--yes", "--patience", "1s", "--command", "kill $(cat "+dir+"/pid$OTTLA_NODE_ID)", "-b", address).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "does not respond; 3 nodes not restarted") {
		t.Errorf("restart: %v, %s", err, out)
	}
	if out, err := ottlaCommand(t.Context(), t, "quorum", "status", "-b", address).CombinedOutput(); err != nil {
		t.Errorf("two of three controllers do not decide: %v, %s", err, out)
	}
}
