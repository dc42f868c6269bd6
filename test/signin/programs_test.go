//go:build signin

package signin

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// serve runs a server until the test ends, and waits until it listens at address.
func serve(t *testing.T, cmd *exec.Cmd, address string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, 20*time.Second
	check(t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait(); close(ended) }()
	t.Cleanup(func() { // the test's context has ended, and with it the command
		<-ended
		check(t, log.Close())
		if text, err := os.ReadFile(log.Name()); t.Failed() && err == nil {
			t.Logf("%s:\n%s", cmd.Path, text[max(0, len(text)-3000):])
		}
	})
	for timeout := time.After(10 * time.Minute); ; {
		if conn, err := net.Dial("tcp", address); err == nil {
			check(t, conn.Close())
			return
		}
		select {
		case err := <-ended:
			t.Fatalf("%s has ended: %v", cmd.Path, err)
		case <-timeout:
			t.Fatalf("%s does not listen at %s", cmd.Path, address)
		case <-time.After(200 * time.Millisecond):
		}
	}
}
