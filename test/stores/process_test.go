//go:build stores && linux

package stores

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla/test/testenv"
)

// timeout limits each command and each wait.
const timeout = 90 * time.Second

// daemon runs a program in a directory of its own until the test or its process ends.
func daemon(t *testing.T, program string, args ...string) {
	var log testenv.Log
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		if text := log.String(); t.Failed() {
			t.Logf("the log of %s ends:\n%s", program, text[max(0, len(text)-3000):])
		}
	})
}

// run runs a program to its end. The error includes stderr.
func run(t *testing.T, stdin, program string, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errs
	if err = cmd.Run(); err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, &errs)
	}
	return out.String(), errs.String(), err
}

func freePorts(t *testing.T, n int) (ports []string) {
	numbers, err := testenv.FreePorts(n)
	must(t, err)
	for _, number := range numbers {
		ports = append(ports, fmt.Sprint(number))
	}
	return ports
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
