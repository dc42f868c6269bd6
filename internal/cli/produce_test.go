package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/base/vfs"
	"ottla/internal/cli"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/test/testenv"
)

// TestProduceAsks a person before it makes a topic.
func TestProduceAsks(t *testing.T) {
	b := startBroker(t, ottla.Config{})
	for _, test := range []struct {
		answer string
		code   int
		topics string
	}{{"n", cli.ExitNotFound, ""}, {"y", cli.ExitDone, "mistyped\n"}} {
		var stderr bytes.Buffer
		typed := iotest.OneByteReader(strings.NewReader(test.answer + "\nrecord\n")) // a terminal gives no more than it is asked for
		code := cli.Run(t.Context(), cli.IO{Args: []string{"produce", "mistyped", "-b", b.Addr()}, In: typed, Out: io.Discard, Err: &stderr, Terminal: true})
		if topics := command(t, b.Addr(), "", "topic", "list", "-o", "name"); code != test.code || topics != test.topics {
			t.Errorf("answer %s: code %d, topics %q, stderr %s", test.answer, code, topics, &stderr)
		}
	}
	if records := command(t, b.Addr(), "", "consume", "mistyped", "-e"); records != "record\n" {
		t.Errorf("the topic holds %q", records)
	}
}

// TestWaitingIsSaid: a person at a terminal is told what a command waits for.
func TestWaitingIsSaid(t *testing.T) {
	b := startBroker(t, ottla.Config{})
	command(t, b.Addr(), "", "topic", "create", "hello")
	for line, want := range map[string]string{"produce hello": "one record per line; Ctrl-D ends the input\n", "consume hello": "no records yet; waiting for new ones (Ctrl-C stops)\n"} {
		ctx, interrupt := context.WithCancel(t.Context())
		said := writer(func(text string) {
			if text != want {
				t.Errorf("%s says %q", line, text)
			}
			interrupt()
		})
		cli.Run(ctx, cli.IO{Args: append(strings.Fields(line), "-b", b.Addr()), In: absent{func() {}, ctx.Done()}, Out: io.Discard, Err: said, Terminal: true})
	}
}

// writer calls itself with what is written.
type writer func(text string)

func (w writer) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

// TestBatchesFitTheTopic: no batch is larger than max.message.bytes, and a record may be as large.
func TestBatchesFitTheTopic(t *testing.T) {
	b := startBroker(t, ottla.Config{})
	for _, test := range []struct{ limit, records string }{
		{"1000", strings.Repeat("record\n", 1000)},
		{"3000000", strings.Repeat("x", 2_000_000) + "\n"},
	} {
		topic := "of" + test.limit
		command(t, b.Addr(), "", "topic", "create", topic, "-c", "max.message.bytes="+test.limit)
		command(t, b.Addr(), test.records, "produce", topic)
		if records := command(t, b.Addr(), "", "consume", topic, "-e"); records != test.records {
			t.Errorf("%s holds %d bytes", topic, len(records))
		}
	}
}

// startOnDisk starts a broker with the log directories /a and /b on a disk in memory, and the
// metadata beside them.
func startOnDisk(t *testing.T) (*node.Node, *vfs.Mem) {
	t.Helper()
	disk := vfs.NewMem()
	for _, dir := range []string{"/a", "/b", "/metadata"} {
		if err := disk.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c, err := config.Parse(config.Sources{Properties: map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": "/a,/b", "metadata.log.dir": "/metadata"}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := node.Start(t.Context(), node.Options{Config: c, FS: disk, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return b, disk
}

// TestFailedDisk: when a disk fails, producers to its partitions are told within --timeout, and the
// cluster's health says why.
func TestFailedDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b, disk := startOnDisk(t)
	defer b.Close()                                             // which reports the broken disk
	command(t, b.Addr(""), "", "topic", "create", "one", "two") // one in each directory
	command(t, b.Addr(""), "", "topic", "create", "__consumer_offsets", "-p", "2")
	disk.Inject(func(op vfs.Op) error {
		if strings.HasPrefix(op.Path, "/b") {
			return errors.New("input/output error")
		}
		return nil
	})
	unhealthy := func() bool {
		code, _, _ := tryCommand(t, "", "cluster", "health", "-b", b.Addr(""))
		return code == cli.ExitCondition
	}
	for begun := time.Now(); !unhealthy(); {
		if time.Since(begun) > 20*time.Second {
			t.Fatal("the cluster is called healthy")
		}
		tryCommand(t, "x\n", "produce", "one", "-b", b.Addr(""), "--timeout", "100ms")
		tryCommand(t, "x\n", "produce", "two", "-b", b.Addr(""), "--timeout", "100ms")
	}
	_, stdout, _ := tryCommand(t, "", "cluster", "health", "-b", b.Addr(""))
	for _, want := range []string{"(?m)^unhealthy$", `(?m)^  critical  Log directory /b of node 1 has failed, so 2 partitions are offline(, for \d+s)?$`} {
		if !regexp.MustCompile(want).MatchString(stdout) {
			t.Errorf("cluster health does not say %q:\n%s", want, stdout)
		}
	}
	for _, line := range [][]string{
		{"produce", offlineTopic(t, b)}, {"bench", "produce", "--topic", offlineTopic(t, b), "--records", "100", "--warmup", "0s"},
	} {
		begun := time.Now()
		code, _, stderr := tryCommand(t, "x\n", append(line, "-b", b.Addr(""), "--timeout", "2s")...)
		if code != cli.ExitNoBroker || !strings.Contains(stderr, "LEADER_NOT_AVAILABLE") || time.Since(begun) > 10*time.Second {
			t.Errorf("%v: code %d after %v: %s", line, code, time.Since(begun), stderr)
		}
	}
}

func offlineTopic(t *testing.T, b *node.Node) string {
	t.Helper()
	var rows []admin.Partition
	if err := json.Unmarshal([]byte(command(t, b.Addr(""), "", "partition", "list", "--offline", "-o", "json")), &rows); err != nil {
		t.Fatal(err)
	}
	if len(rows) != 2 || rows[0].Topic != "__consumer_offsets" {
		t.Fatalf("these partitions are offline: %v", rows)
	}
	return rows[1].Topic
}

// tryCommand runs a command line that may fail.
func tryCommand(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	code = cli.Run(t.Context(), cli.IO{Args: args, In: strings.NewReader(stdin), Out: &out, Err: &err})
	return code, out.String(), err.String()
}

// checkCommand checks the exit code of a command line, and that its output matches all patterns but
// those that begin with !.
func checkCommand(t *testing.T, line string, code int, output string, wantCode int, patterns []string) {
	t.Helper()
	if code != wantCode {
		t.Fatalf("ottla %s: exit code %d, want %d\n%s", line, code, wantCode, output)
	}
	for _, p := range patterns {
		if pattern, absent := strings.CutPrefix(p, "!"); regexp.MustCompile("(?m)"+pattern).MatchString(output) == absent {
			t.Errorf("ottla %s does not match %q:\n%s", line, p, output)
		}
	}
}

// TestBrokerDies while somebody produces: that ends within --timeout, and names the cause.
func TestBrokerDies(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b, err := ottla.Start(t.Context(), ottla.Config{})
	if err != nil {
		t.Fatal(err)
	}
	command(t, b.Addr(), "", "topic", "create", "hello")
	typed, typing := io.Pipe()
	var stderr bytes.Buffer
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(t.Context(), cli.IO{Args: []string{"produce", "hello", "-b", b.Addr(), "--timeout", "2s"}, In: typed, Out: io.Discard, Err: &stderr})
	}()
	io.WriteString(typing, "1\n")
	command(t, b.Addr(), "", "consume", "hello", "-n", "1")
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	io.WriteString(typing, "2\n")
	typing.Close()
	select {
	case c := <-code:
		if c != cli.ExitNoBroker || !strings.Contains(stderr.String(), "connection refused") {
			t.Errorf("code %d: %s", c, &stderr)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("it waits for a broker that is gone")
	}
}

// absent is a person who types nothing, but Ctrl-C when the command waits for input.
type absent struct {
	interrupt func()
	forever   <-chan struct{}
}

func (a absent) Read([]byte) (int, error) {
	a.interrupt()
	<-a.forever
	return 0, io.EOF
}

// TestInterruptedInput: Ctrl-C ends a command that waits for input. What `produce` had read is
// written, and summed up.
func TestInterruptedInput(t *testing.T) {
	b := startBroker(t, ottla.Config{})
	command(t, b.Addr(), "", "topic", "create", "hello")
	for _, test := range []struct{ command, typed, stdout string }{
		{"produce hello", "1\n2\nhalf a li", "2 records to hello in "},
		{"topic delete hello", "", ""},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		var stdout, stderr bytes.Buffer
		in := io.MultiReader(strings.NewReader(test.typed), absent{interrupt, t.Context().Done()})
		code := cli.Run(ctx, cli.IO{Args: append(strings.Fields(test.command), "-b", b.Addr()), In: in, Out: &stdout, Err: &stderr, Terminal: true})
		if code != cli.ExitInterrupted || !strings.HasPrefix(stdout.String(), test.stdout) {
			t.Errorf("%s: code %d, stdout %q, stderr %q", test.command, code, &stdout, &stderr)
		}
	}
	if records := command(t, b.Addr(), "", "consume", "hello", "-e"); records != "1\n2\n" {
		t.Errorf("the topic holds %q", records)
	}
}
