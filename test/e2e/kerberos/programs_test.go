//go:build kerberos && linux

package kerberos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/test/testenv"
)

// The programs, as install has put them.
var (
	ottla     string
	jars      string // of Apache Kafka
	debian    string // the root of Debian's packages
	libraries string // their shared libraries
)

func TestMain(m *testing.M) {
	scratch, err := os.MkdirTemp("", "ottla-kerberos-")
	if err == nil {
		err = install(context.Background(), scratch)
	}
	code := 1
	if err == nil {
		code = m.Run()
	}
	if err = errors.Join(err, os.RemoveAll(scratch)); err != nil {
		fmt.Fprintln(os.Stderr, "kerberos:", err)
	}
	os.Exit(code)
}

func install(ctx context.Context, scratch string) (err error) {
	ottla = filepath.Join(scratch, "ottla")
	if err := testenv.Run(exec.CommandContext(ctx, "go", "-C", "../../..", "build", "-o", ottla, "./cmd/ottla")); err != nil {
		return err
	}
	if jars, err = testenv.KafkaJars(ctx); err != nil {
		return err
	}
	// Installing these would write /etc/krb5.conf, and look for the machine's realm in the DNS.
	if debian, err = testenv.Unpacked(ctx, "krb5-kdc", "krb5-admin-server", "krb5-user", "libsasl2-modules-gssapi-mit", "kcat"); err != nil {
		return err
	}
	found, err := filepath.Glob(filepath.Join(debian, "usr/lib/*-linux-gnu*"))
	libraries = strings.Join(found, "")
	return err
}

// timeout limits each command and each wait, and is far more than a busy machine needs.
const timeout = 3 * time.Minute

// A process is a program that runs in the background, until the test ends.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	log    testenv.Log
	exited chan struct{}
}

func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, cmd: cmd, exited: make(chan struct{})}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &p.log, &p.log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	go func() {
		_ = cmd.Wait() // cmd.ProcessState has the result
		close(p.exited)
	}()
	t.Cleanup(func() {
		if p.stop(syscall.SIGKILL); t.Failed() {
			log := p.log.String()
			t.Logf("the log of %s ends:\n%s", filepath.Base(cmd.Path), log[max(0, len(log)-3000):])
		}
	})
	return p
}

// stop sends a signal, and waits for the end of the process.
func (p *process) stop(signal syscall.Signal) {
	_ = p.cmd.Process.Signal(signal) // it may have exited
	defer time.AfterFunc(timeout, func() { _ = p.cmd.Process.Kill() }).Stop()
	<-p.exited
}

// awaitLog waits until the process has printed a text.
func (p *process) awaitLog(text string) {
	p.t.Helper()
	testenv.Eventually(p.t, timeout, func() error {
		select {
		case <-p.exited:
			p.t.Fatalf("%s has ended: %v", p.cmd.Path, p.cmd.ProcessState)
		default:
		}
		return contains(p.log.String(), text)
	})
}

// run returns both outputs of a command. Its error has them too.
func run(cmd *exec.Cmd) (string, error) {
	var out testenv.Log
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return "", err
	}
	defer time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		return out.String(), fmt.Errorf("%s: %w\n%s", cmd, err, out.String())
	}
	return out.String(), nil
}

func succeed(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := run(cmd)
	must(t, err)
	return out
}

// fail runs a command that has to fail, and to print a text.
func fail(t *testing.T, cmd *exec.Cmd, text string) {
	t.Helper()
	out, err := run(cmd)
	if err == nil {
		t.Fatalf("%s has succeeded:\n%s", cmd, out)
	}
	must(t, contains(out, text))
}

// with adds variables to a command's environment.
func with(cmd *exec.Cmd, env ...string) *exec.Cmd {
	cmd.Env = append(cmd.Environ(), env...)
	return cmd
}

func reading(input string, cmd *exec.Cmd) *exec.Cmd {
	cmd.Stdin = strings.NewReader(input)
	return cmd
}

func contains(out, text string) error {
	if !strings.Contains(out, text) {
		return fmt.Errorf("%q is missing in:\n%s", text, out[max(0, len(out)-3000):])
	}
	return nil
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
