//go:build conformance

package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

// A cluster is processes of the built binary.
type cluster struct {
	address string // what clients are told: all nodes
	logins  string // the same of the listeners that ask for a login: see [loginSettings]
}

// startCluster starts as many nodes as the flag -nodes says.
func startCluster(t *testing.T, settings []string) *cluster {
	t.Helper()
	ports, err := testenv.FreePorts(2 * *nodes)
	if err != nil {
		t.Fatal(err)
	}
	ports, logins := ports[:*nodes], ports[*nodes:]
	data := t.TempDir() // whose removal comes after what t.Cleanup is given below
	running := make([]*exec.Cmd, *nodes)
	logs := make([]strings.Builder, *nodes)
	addresses, closed := make([]string, *nodes), make([]string, *nodes)
	t.Cleanup(func() {
		for _, cmd := range running {
			if cmd != nil {
				cmd.Process.Signal(os.Interrupt)
			}
		}
		for i, cmd := range running {
			if cmd == nil {
				continue
			}
			if err := cmd.Wait(); err != nil {
				t.Errorf("node %d ended with: %v", i+1, err)
			}
			if t.Failed() {
				t.Logf("what node %d warned of:\n%.4000s", i+1, warnings(logs[i].String()))
			}
		}
	})
	if *nodes > 1 {
		settings = slices.Concat(settings, nodesLogIn)
	}
	for i := range ports {
		m := testenv.Member{Ports: ports, Index: i, Data: filepath.Join(data, fmt.Sprint("node", i+1))}
		addresses[i], closed[i] = m.Address(), fmt.Sprint("127.0.0.1:", logins[i])
		cmd := exec.Command(ottla, "serve", "--set", "ottla.console.listener=", "--set", fmt.Sprint("broker.rack=RACK", i+1)) // as librdkafka's tests name them
		for _, s := range slices.Concat(m.Settings(), loginSettings, settings) {
			if strings.HasPrefix(s, "listeners=") {
				s += ",LOGIN://" + closed[i]
			}
			cmd.Args = append(cmd.Args, "--set", s)
		}
		cmd.Stdout, cmd.Stderr = &logs[i], &logs[i]
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		running[i] = cmd
	}
	c := &cluster{address: strings.Join(addresses, ","), logins: strings.Join(closed, ",")}
	c.wait(t)
	c.createUser(t)
	return c
}

func (c *cluster) client(t *testing.T) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.address, ",")...))
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// wait returns once all nodes are in service.
func (c *cluster) wait(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := c.client(t)
	defer cl.Close()
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
		if err == nil && len(resp.Brokers) == *nodes {
			return
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("the %d nodes are not in service: %v", *nodes, err)
		}
	}
}

// warnings are the lines of a broker's log that do not merely inform.
func warnings(log string) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		if !strings.Contains(line, `"level":"INFO"`) {
			out.WriteString(line)
		}
	}
	return out.String()
}
