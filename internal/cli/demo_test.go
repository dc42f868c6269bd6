package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"ottla/internal/admin"
	"ottla/internal/cli/demo"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// TestDemo plays the demo as a newcomer does: records flow, one group keeps up and the other does
// not, a node is stopped and started, and in the end nothing is left.
func TestDemo(t *testing.T) {
	testenv.Slow(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	in, keyboard := io.Pipe()
	defer keyboard.Close()
	var greeting bytes.Buffer
	said := make(sentences, 1000)
	a := newApp(IO{In: &stdin{ctx: ctx, in: in}, Out: &greeting, Err: said})
	a.format = "json"
	ended := make(chan error, 1)
	go func() { ended <- a.runDemo(ctx, demoPorts(t)) }()

	line := said.await(t, "group reports is ")[0]
	var slow, fast int
	if _, err := fmt.Sscanf(line[strings.Index(line, "group"):], "group reports is %d records behind: it reads 5 a second; group search-index is %d behind", &slow, &fast); err != nil || fast >= slow {
		t.Errorf("the fast group is %d behind, the slow one %d, %v: %s", fast, slow, err, line)
	}
	var started DemoStarted
	if err := json.Unmarshal(greeting.Bytes(), &started); err != nil {
		t.Fatal(err)
	}
	if page, err := http.Get(started.Consoles[0]); err != nil || page.StatusCode != http.StatusOK {
		t.Errorf("the console answers %+v, %v", page, err)
	} else {
		page.Body.Close()
		http.DefaultClient.CloseIdleConnections()
	}
	if _, out, _ := run(t, "", "consume", demo.PaymentsTopic, "-n", "1", "-b", started.Bootstrap); !strings.HasPrefix(out, `{"order":`) {
		t.Errorf("a payment is not decoded: %q", out)
	}
	if _, out, _ := run(t, "", "schema", "list", "-o", "name", "--registry", started.Registry); out != demo.PaymentsTopic+"-value\n" {
		t.Errorf("the registry at %s has %q", started.Registry, out)
	}
	http.DefaultClient.CloseIdleConnections()
	if _, out, _ := run(t, "", "table", "list", "-b", started.Bootstrap); !strings.Contains(out, demo.PaymentsTopic) {
		t.Errorf("the tables are %q", out)
	}
	if _, out, _ := run(t, "", "policy", "list", "-b", started.Bootstrap); !strings.Contains(out, "shop.") {
		t.Errorf("the policies are %q", out)
	}
	if _, out, _ := run(t, "", "cluster", "usage", "-o", "name", "-b", started.Bootstrap); !strings.Contains(out, "shop\n") || !strings.Contains(out, "search\n") {
		t.Errorf("the users are %q", out)
	}
	testnode.Await(t, "a dead letter of the queue", func() bool {
		_, out, _ := run(t, "", "group", "describe", demo.MailGroup, "-b", started.Bootstrap)
		return strings.Contains(out, "to replay")
	})
	var groups []admin.GroupDetail
	if _, out, _ := run(t, "", "group", "describe", demo.SlowGroup, "-o", "json", "-b", started.Bootstrap); json.Unmarshal([]byte(out), &groups) != nil || groups[0].Lag <= 0 {
		t.Errorf("the command sees no lag: %s", out)
	}

	fmt.Fprintln(keyboard, "2")
	said.await(t, "node 2 is stopped", `node 1 leads \d, node 3 leads \d\n`, "under-replicated")
	if code, out, _ := run(t, "", "cluster", "health", "-b", started.Bootstrap); code != ExitCondition {
		t.Errorf("without node 2, cluster health exits with %d: %s", code, out)
	}
	fmt.Fprintln(keyboard, "2")
	said.await(t, "node 2 serves clients again", "the cluster is healthy again")

	// The demo also ends while the cluster can answer no client.
	fmt.Fprint(keyboard, "1\n3\n")
	said.await(t, "node 1 is stopped", "node 3 is stopped")
	interrupt()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the demo does not end")
	}
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("the demo left %v, %v", left, err)
	}
}

// sentences are the lines that a command writes to stderr.
type sentences chan string

func (s sentences) Write(line []byte) (int, error) {
	s <- string(line)
	return len(line), nil
}

// await waits until each of the patterns has matched a line, in whatever order, and returns these
// lines.
func (s sentences) await(t *testing.T, patterns ...string) []string {
	t.Helper()
	lines := make([]string, len(patterns))
	late := time.After(time.Minute)
	for missing := len(patterns); missing > 0; {
		select {
		case line := <-s:
			for i, pattern := range patterns {
				if lines[i] == "" && regexp.MustCompile(pattern).MatchString(line) {
					lines[i] = line
					missing--
				}
			}
		case <-late:
			t.Fatalf("of %q, only these were said: %q", patterns, lines)
		}
	}
	return lines
}

func demoPorts(t *testing.T) demo.Ports {
	free, err := testenv.FreePorts(4 * demo.Nodes)
	if err != nil {
		t.Fatal(err)
	}
	return demo.Ports{Clients: [demo.Nodes]int(free), Controllers: [demo.Nodes]int(free[demo.Nodes:]), Consoles: [demo.Nodes]int(free[2*demo.Nodes:]),
		Registries: [demo.Nodes]int(free[3*demo.Nodes:])}
}
