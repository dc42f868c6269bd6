//go:build slow

package acceptance

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"ottla/internal/cli"
	tables "ottla/internal/table"
	tablewriter "ottla/internal/table/writer"
	"ottla/test/testenv"
)

// asOttla is an environment variable. A test binary that finds it set is ottla's command line
// instead of the tests. Its name does not begin with OTTLA_, which would make it configuration.
const asOttla = "TEST_AS_OTTLA"

func TestMain(m *testing.M) {
	if os.Getenv(asOttla) != "" {
		tables.Register(tablewriter.New)
		os.Exit(cli.Main())
	}
	testenv.MostlyWaiting()
	os.Exit(m.Run())
}

// ottlaCommand returns a command that runs ottla in a process of its own.
func ottlaCommand(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = append(os.Environ(), asOttla+"=1")
	return cmd
}

// A program returns commands that run one build of ottla. ottlaCommand is today's.
type program func(ctx context.Context, t *testing.T, args ...string) *exec.Cmd

// A process is a broker in a process of its own.
type process struct {
	cmd      *exec.Cmd
	stdout   io.Reader
	log      *logText
	greeting cli.Greeting // set by awaitReady, as is address
	address  string       // of its first listener for clients
}

// serve starts a broker on free ports and returns when it answers clients. The broker logs to log.
// It is killed when the test ends.
func serve(t *testing.T, log *logText, dir string, settings ...string) *process {
	t.Helper()
	p := launch(t, ottlaCommand, log, dir, settings...)
	p.awaitReady(t)
	return p
}

// launch is serve for any build of ottla, and does not wait for the broker.
func launch(t *testing.T, build program, log *logText, dir string, settings ...string) *process {
	t.Helper()
	args := []string{"serve", "-o", "jsonl"}
	for _, set := range append([]string{"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs=" + dir, "ottla.console.listener="}, settings...) {
		args = append(args, "--set", set)
	}
	p := &process{cmd: build(context.Background(), t, args...), log: log}
	p.cmd.Stderr = log
	var err error
	if p.stdout, err = p.cmd.StdoutPipe(); err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.kill)
	return p
}

// awaitReady returns when the broker answers clients.
func (p *process) awaitReady(t *testing.T) {
	t.Helper()
	if err := json.NewDecoder(p.stdout).Decode(&p.greeting); err != nil {
		t.Fatalf("the broker does not start: %v\n%s", err, p.log)
	}
	_, p.address, _ = strings.Cut(p.greeting.Listeners[0], "://")
}

// kill sends SIGKILL, unless the broker has ended.
func (p *process) kill() {
	if p.cmd.ProcessState == nil {
		_ = p.cmd.Process.Kill() // it may be dead by itself
		_ = p.cmd.Wait()         // says that it was killed
	}
}

// stop sends SIGTERM, and waits until the broker has stopped cleanly.
func (p *process) stop(t *testing.T) {
	t.Helper()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	must(t, p.cmd.Wait())
}

// A logText collects a broker's log. Several goroutines may write it, and a test
// can wait for a line.
type logText struct {
	mu      sync.Mutex
	text    bytes.Buffer
	written chan struct{} // closed by the next Write
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written != nil {
		close(l.written)
		l.written = nil
	}
	return l.text.Write(p)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// await returns when the log holds text.
func (l *logText) await(t *testing.T, text string) {
	t.Helper()
	l.awaitFor(t, text, answerWithin)
}

func (l *logText) awaitFor(t *testing.T, text string, patience time.Duration) {
	t.Helper()
	timeout := time.After(patience)
	for {
		l.mu.Lock()
		found := strings.Contains(l.text.String(), text)
		if l.written == nil {
			l.written = make(chan struct{})
		}
		written := l.written
		l.mu.Unlock()
		if found {
			return
		}
		select {
		case <-written:
		case <-timeout:
			t.Fatalf("the log does not say %q", text)
		}
	}
}
