package cli_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/cli"
)

// serve runs `ottla serve` until it greets. stop interrupts it, and returns its exit code and log.
func serve(t *testing.T, dir string) (g cli.Greeting, stop func() (code int, log string)) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	t.Cleanup(interrupt)
	r, w := io.Pipe()
	var log strings.Builder
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(ctx, cli.IO{Args: []string{"serve", "-o", "jsonl", "--set", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
			"--set", "log.dirs=" + dir, "--set", "ottla.console.listener="}, In: strings.NewReader(""), Out: w, Err: &log})
		w.Close()
	}()
	if err := json.NewDecoder(r).Decode(&g); err != nil {
		t.Fatalf("%v, code %d, %s", err, <-code, log.String())
	}
	return g, func() (int, string) {
		interrupt()
		c := <-code
		return c, log.String()
	}
}

// TestServe starts a broker as the command does, asks it something, and stops it.
func TestServe(t *testing.T) {
	g, stop := serve(t, t.TempDir())
	if !g.NewCluster || g.NodeID != 1 || len(g.Roles) != 2 || len(g.Listeners) != 1 || g.Console != "" {
		t.Errorf("%+v", g)
	}
	_, address, _ := strings.Cut(g.Listeners[0], "://")
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Error(err)
	}
	c, log := stop()
	if c != cli.ExitDone || !strings.HasSuffix(log, `"msg":"stopped cleanly"}`+"\n") {
		t.Errorf("code %d, %s", c, log)
	}
	for line := range strings.Lines(log) {
		if !json.Valid([]byte(line)) {
			t.Errorf("the log has a line that is not JSON: %s", line)
		}
	}
}

// TestServeStopsDuringStart interrupts a broker that waits for its controller. It logs that, and
// exits as after any other requested stop.
func TestServeStopsDuringStart(t *testing.T) {
	controller, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer controller.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		defer interrupt()
		if conn, err := controller.Accept(); err == nil {
			conn.Close()
		}
	}()
	var log strings.Builder
	code := cli.Run(ctx, cli.IO{Args: []string{"serve", "--set", "process.roles=broker", "--set", "node.id=2", "--set", "listeners=PLAINTEXT://127.0.0.1:0",
		"--set", "controller.listener.names=CONTROLLER", "--set", "controller.quorum.voters=1@" + controller.Addr().String(),
		"--set", "log.dirs=" + t.TempDir(), "--set", "ottla.console.listener="}, In: strings.NewReader(""), Out: io.Discard, Err: &log})
	if code != cli.ExitDone || !strings.Contains(log.String(), `"msg":"stopped during the start"`) {
		t.Errorf("code %d, %s", code, log.String())
	}
}

// TestServeStopsUncleanly interrupts a broker whose data is gone. It says that it could not save
// it.
func TestServeStopsUncleanly(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	_, stop := serve(t, data)
	if err := os.Rename(data, data+".gone"); err != nil { // a removal would race with the broker's writes
		t.Fatal(err)
	}
	if c, log := stop(); c != cli.ExitFailed || !strings.Contains(log, "ottla: ") || !strings.Contains(log, data) {
		t.Errorf("code %d, %s", c, log)
	}
}

// TestServeRefuses: what cannot be honoured is said in a line, with the way out.
func TestServeRefuses(t *testing.T) {
	for set, want := range map[string]string{
		"num.partitions=0": "ottla: Invalid value 0 for configuration num.partitions: Value must be at least 1, from --set\n",
		"listeners=PLAINTEXT://0.0.0.0:20010": "ottla: advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address. " +
			"(set the address at which clients reach this machine: --set advertised.listeners=PLAINTEXT://HOST:20010)\n",
		"listeners=PLAINTEXT://:0,SASL_SSL://:1": "ottla: listeners: No security protocol defined for listener CONTROLLER (add CONTROLLER:PLAINTEXT to listener.security.protocol.map), from --set\n",
		"listeners=PLAINTEXT://192.0.2.1:20011,CONTROLLER://127.0.0.1:0": "ottla: listen at PLAINTEXT://192.0.2.1:20011: this machine has no address 192.0.2.1; " +
			"if clients reach it by that, listen at PLAINTEXT://:20011 and put 192.0.2.1 into advertised.listeners: ",
		"authorizer.class.name=x": "ottla: authorizer.class.name=x prevents startup: ottla has only org.apache.kafka.metadata.authorizer.StandardAuthorizer, and without this class its authorization rules would not be enforced; remove the key to run without it, from --set\n",
	} {
		var log strings.Builder
		code := cli.Run(t.Context(), cli.IO{Args: []string{"serve", "--set", set, "--set", "ottla.console.listener=", "--set", "log.dirs=" + t.TempDir()}, In: strings.NewReader(""), Out: io.Discard, Err: &log})
		if code != cli.ExitFailed || !strings.HasPrefix(log.String(), want) {
			t.Errorf("%s: code %d, %q", set, code, log.String())
		}
	}
}
