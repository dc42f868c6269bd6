//go:build interop

package interop

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/test/testenv"
)

// patience is the longest wait for anything. It is far more than a slow machine needs,
// because waits end early.
const patience = 4 * time.Minute

// A program runs in a process of its own, or in the JVM of [testenv.Host]. To end
// it, close in, or call kill if it does not react. After all of out was read, end waits until
// the program has ended.
type program struct {
	name string
	in   io.WriteCloser
	out  io.Reader
	errs *testenv.Log // standard error
	kill func()
	end  func() error
}

// startProcess starts a command. If it still runs at the end of the test it is killed.
func startProcess(t *testing.T, cmd *exec.Cmd) *program {
	t.Helper()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &program{name: strings.Join(cmd.Args, " "), in: in, out: out, errs: new(testenv.Log), end: cmd.Wait}
	cmd.Stderr = p.errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.kill = func() { cmd.Process.Kill() }
	t.Cleanup(p.kill)
	return p
}

// host is the JVM. The first test that needs it starts it, and TestMain ends it.
var host = sync.OnceValues(func() (*testenv.Host, error) {
	started = true
	return testenv.StartHost(jars, classes)
})

var started bool // host

// startHosted runs a Java class in the host.
func startHosted(t *testing.T, line string) *program {
	t.Helper()
	h, err := host()
	if err != nil {
		t.Fatal(err)
	}
	p, err := h.Start(line)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Abandon)
	return &program{
		name: "java " + line, in: p, out: p, errs: &h.Stderr, kill: p.Abandon,
		end: func() error {
			if p.Status != 0 {
				return fmt.Errorf("exit status %d", p.Status)
			}
			return nil
		},
	}
}

// runHosted runs a Java class in the host. It returns both outputs together, and the exit status.
func runHosted(t *testing.T, line string) (out string, status int) {
	t.Helper()
	return finish(t, startHosted(t, "2>&1 "+line))
}

// finish reads the output of a program in the host until it ends.
func finish(t *testing.T, p *program) (out string, status int) {
	t.Helper()
	defer time.AfterFunc(patience, p.kill).Stop()
	hosted := p.out.(*testenv.Program)
	out, err := hosted.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s\n%s", p.name, err, tail(out), tail(p.errs.String()))
	}
	return out, hosted.Status
}

// java runs a class in a JVM of its own.
func java(class string, args ...string) *exec.Cmd {
	return testenv.QuickJava(context.Background(), jars, classes, class, args...)
}

// A toolbox is a process that runs calls one after another. Each line of its standard input is a
// call. It answers with the call's output and a line "exit STATUS".
type toolbox struct {
	*program
	lines *bufio.Reader
}

func startToolbox(t *testing.T, cmd *exec.Cmd) *toolbox {
	t.Helper()
	p := startProcess(t, cmd)
	return &toolbox{p, bufio.NewReader(p.out)}
}

// run runs a call, which must succeed, and returns its output.
func (b *toolbox) run(t *testing.T, args ...string) string {
	t.Helper()
	defer time.AfterFunc(patience, b.kill).Stop()
	call := strings.Join(args, " ")
	if _, err := fmt.Fprintln(b.in, call); err != nil {
		t.Fatalf("%s: %s: %v\n%s", b.name, call, err, tail(b.errs.String()))
	}
	var out strings.Builder
	for {
		line, err := b.lines.ReadString('\n')
		status := 0
		if n, _ := fmt.Sscanf(line, "exit %d\n", &status); n == 1 && status == 0 {
			return out.String()
		} else if n == 1 || err != nil {
			t.Fatalf("%s: %s: status %d, %v\n%s%s", b.name, call, status, err, tail(out.String()), tail(b.errs.String()))
		}
		out.WriteString(line)
	}
}

// run runs a command, which must exit with status 0, and returns its standard output.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(patience, func() { cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, tail(errs.String()))
	}
	return out.String()
}

func tail(s string) string {
	return s[max(0, len(s)-3000):]
}

// eventually waits until holds returns true.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	if !within(patience, holds) {
		t.Fatalf("waited %v: %s", patience, what)
	}
}

// within waits until holds returns true, but at most for most. It reports whether holds did.
func within(most time.Duration, holds func() bool) bool {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(most); time.Now().Before(deadline); <-ticker.C {
		if holds() {
			return true
		}
	}
	return false
}
