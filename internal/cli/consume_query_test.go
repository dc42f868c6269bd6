package cli_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/config"
	"ottla/internal/console/pages"
	"ottla/test/testenv"
)

// startTail runs `consume` until the test ends. It returns a function that checks the next lines of
// its records and notes.
func startTail(t *testing.T, args ...string) (expect func(...string)) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	printed, out := io.Pipe()
	ended := make(chan int)
	go func() {
		code := cli.Run(ctx, cli.IO{Args: append([]string{"consume"}, args...), Out: out, Err: out})
		out.Close()
		ended <- code
	}()
	t.Cleanup(func() { cancel(); printed.Close(); <-ended })
	lines := bufio.NewScanner(printed)
	return func(want ...string) {
		t.Helper()
		for _, text := range want {
			if !lines.Scan() || !strings.Contains(lines.Text(), text) {
				t.Fatalf("consume prints %q, want %q", lines.Text(), text)
			}
		}
	}
}

// TestTailOutlastsElections: it reads from the follower in its rack, then from the leader, and says
// so when an unclean election takes back what it has printed.
func TestTailOutlastsElections(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ports, err := testenv.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	controller, dirs := fmt.Sprint("127.0.0.1:", ports[0]), []string{t.TempDir(), t.TempDir(), t.TempDir()}
	start := func(id int) *ottla.Broker {
		p := map[string]string{"node.id": fmt.Sprint(id), "broker.rack": fmt.Sprint("rack", id), "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0",
			"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "0@" + controller, "replica.selector.class": config.RackAwareReplicaSelector}
		if id == 0 {
			p["process.roles"], p["listeners"] = "broker,controller", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+controller
		}
		return startBroker(t, ottla.Config{Dir: dirs[id], Properties: p})
	}
	stop := func(b *ottla.Broker) {
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
	address, leader, follower := start(0).Addr(), start(1), start(2)
	command(t, address, "", "topic", "create", "t", "--replica-assignment", "1:2", "-c", "min.insync.replicas=1")
	command(t, address, "kept\n", "produce", "t")
	expect := startTail(t, "t", "-b", address, "-X", "client.rack=rack2", "--timeout", "1m")
	expect("kept")
	stop(follower)
	command(t, address, "lost\n", "produce", "t")
	expect("lost")
	stop(leader)
	start(2)
	command(t, address, "", "partition", "elect", "t", "--unclean", "--yes")
	command(t, address, "other\nlast\n", "produce", "t")
	expect("t-0 no longer reaches offset 2; reading on at offset 1", "other", "last")
}

// TestTailFollowsChangesOfTheTopic: added partitions and a recreated topic are read, with a note.
func TestTailFollowsChangesOfTheTopic(t *testing.T) {
	t.Parallel()
	address := startForGroups(t)
	command(t, address, "", "topic", "create", "clicks", "-p", "1")
	command(t, address, "first\nsecond\n", "produce", "clicks")
	expect := startTail(t, "clicks", "-b", address)
	expect("first", "second")
	command(t, address, "", "topic", "add-partitions", "clicks", "--to", "2")
	command(t, address, "third\n", "produce", "clicks", "-p", "1")
	expect("clicks-1 is a new partition", "third")
	command(t, address, "", "topic", "delete", "clicks", "--yes")
	command(t, address, "", "topic", "create", "clicks", "-p", "1")
	command(t, address, "a\nb\nc\n", "produce", "clicks")
	expect("topic clicks was deleted and created again", "a", "b", "c")
}

// TestSearchInATerminal runs the command that the console shows for a search. It must print the
// records of the page and of its downloads.
func TestSearchInATerminal(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	b := startBroker(t, ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	command(t, b.Addr(), "", "topic", "create", "orders", "-p", "3", "-c", "retention.ms=-1")
	var input strings.Builder
	for i := range 90 {
		value := fmt.Sprintf(`{"n":%d,"city":"%s"}`, i, []string{`M\u00fcnchen`, "it's $HOME", "Lyon", "-x"}[i%4])
		fmt.Fprintf(&input, `{"timestamp":%d,"key":"k%d","value":%q,"headers":[{"name":"lyon","value":"%d"}]}`+"\n", int64(1e12)+int64(i*37%90), i%7, value, i%5)
	}
	command(t, b.Addr(), input.String(), "produce", "orders", "-i", "jsonl")
	get := func(path string) string {
		resp, err := http.Get(b.ConsoleURL() + "/api/v1/topics/orders/" + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: status %d, %v: %s", path, resp.StatusCode, err, body)
		}
		return string(body)
	}
	sorted := func(text string) []string { return slices.Sorted(strings.Lines(text)) }
	for _, search := range []string{"since=0", "since=0&key=k3", "since=0&text=m%C3%9Cnchen", "since=0&text=lyon", "since=0&text=it's+$HOME", "since=0&field=city%3D-x",
		"since=0&field=n>20+and+city!%3DLyon&header=lyon<2", "since=1000000000020&until=1000000000050", "since=1000000000020&partition=1&min_offset=3&end_offset=11", "partition=1&offset=4",
		"then=live&limit=5&since=0", "then=live&limit=5&since=0&key=k3", "then=live&limit=2&since=0&field=n<9", "then=live&limit=5&since=1000000000080", "then=live&limit=5&since=0&order=oldest", "then=live&since=0"} {
		var line, onPage string
		for event := range strings.Lines(get("records?" + search)) {
			var batch pages.Batch
			if data, ok := strings.CutPrefix(event, "data: "); ok && json.Unmarshal([]byte(data), &batch) != nil {
				t.Fatalf("%s: %s", search, event)
			}
			line += batch.Command
			for _, r := range batch.Records {
				onPage += fmt.Sprintf("orders-%d@%d\n", r.Partition, r.Offset)
			}
		}
		words, err := exec.CommandContext(t.Context(), "bash", "-c", `ottla() { printf '%s\0' "$@"; }; `+line).Output()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		run := func(format string, flags ...string) []string {
			return sorted(command(t, b.Addr(), "", append(strings.Split(string(words)+"-o\x00"+format, "\x00"), flags...)...))
		}
		if strings.HasPrefix(search, "then=live") { // the command follows the topic, and may begin with older records
			got := run("name", "-e")
			missed := slices.DeleteFunc(sorted(onPage), func(name string) bool { return slices.Contains(got, name) })
			if onPage == "" || len(missed) > 0 || strings.Contains(line, " -e") || search == "then=live&limit=5&since=0" && len(got) > 3*5 {
				t.Errorf("%s: the page has %q, and %s prints %q", search, sorted(onPage), line, got)
			}
			continue
		}
		if got := run("name"); len(got) == 0 || search != "since=0" && len(got) == 90 || !slices.Equal(got, sorted(onPage)) {
			t.Errorf("%s: the page has %q, and %s prints %q", search, sorted(onPage), line, got)
		}
		for _, format := range []string{"jsonl", "csv"} {
			if strings.HasPrefix(search, "since") && !slices.Equal(run(format), sorted(get("download?format="+format+"&"+search))) {
				t.Errorf("%s: the download as %s differs from %s", search, format, line)
			}
		}
	}
}
