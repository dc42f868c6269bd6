//go:build ecosystem && linux

package ecosystem

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"text/template"
	"time"

	"ottla/test/testenv"
)

// timeout limits each command and each wait. It is far more than a busy machine needs, because
// waits end early.
const timeout = 3 * time.Minute

// A process is a program that runs in the background.
type process struct {
	cmd    *exec.Cmd
	log    testenv.Log   // both outputs
	exited chan struct{} // closed when cmd has been waited for
}

// start runs a command until the test or the test's process ends.
func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	must(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // cmd.ProcessState has the result
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.signal(t, syscall.SIGKILL)
		if t.Failed() {
			t.Logf("the log of %s ends:\n%s", filepath.Base(cmd.Path), tail(p.log.String()))
		}
	})
	return p
}

// signal sends a signal, and waits until the process has exited.
func (p *process) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	_ = p.cmd.Process.Signal(signal) // it may have exited
	select {
	case <-p.exited:
	case <-time.After(timeout):
		t.Fatalf("%s has not exited %v after the signal %q", p.cmd.Path, timeout, signal)
	}
}

// await is [testenv.Eventually], but it fails at once if the process exits.
func (p *process) await(t *testing.T, try func() error) {
	t.Helper()
	testenv.Eventually(t, timeout, func() error {
		select {
		case <-p.exited:
			t.Fatalf("%s has ended: %v", p.cmd.Path, p.cmd.ProcessState)
		default:
		}
		return try()
	})
}

// run runs a command to its end, and returns its standard output. The error includes both outputs.
func run(cmd *exec.Cmd) (string, error) {
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		return "", err
	}
	defer time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("%s: %w\n%s%s", cmd, err, tail(out.String()), tail(errs.String()))
	}
	return out.String(), nil
}

// render fills in the template of that name in testdata, and returns the path of the result in dir.
func render(t *testing.T, dir, name string, data any) string {
	t.Helper()
	text, err := template.ParseFiles(filepath.Join("testdata", name))
	must(t, err)
	var out bytes.Buffer
	must(t, text.Execute(&out, data))
	path := filepath.Join(dir, filepath.Base(name))
	must(t, os.WriteFile(path, out.Bytes(), 0o600))
	return path
}

// post sends an HTTP request, and returns the response. A status other than 200 is an error.
func post(url, body string) (string, error) {
	client := http.Client{Timeout: timeout}
	resp, err := client.Post(url, "text/plain", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", body, resp.Status, text)
	}
	return string(text), err
}

func freePort(t *testing.T) string {
	t.Helper()
	ports, err := testenv.FreePorts(1)
	must(t, err)
	return fmt.Sprint(ports[0])
}

// equal returns an error that shows both values unless they are deeply equal.
func equal[T any](what string, got, want T) error {
	if reflect.DeepEqual(got, want) {
		return nil
	}
	return fmt.Errorf("%s: got %.2000s, want %.2000s", what, fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", want))
}

func tail(s string) string { return s[max(0, len(s)-4000):] }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
