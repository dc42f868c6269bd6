//go:build browser

package browser

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ottla"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// nodeVariable has the test's program run a node instead of tests. It is an ottla.Config as JSON.
const nodeVariable = "BROWSER_TEST_NODE"

// runNode runs a node until standard input ends, and so no longer than the test.
func runNode(config string) {
	var c ottla.Config
	if err := json.Unmarshal([]byte(config), &c); err != nil {
		log.Fatal(err)
	}
	b, err := ottla.Start(context.Background(), c)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(addresses{b.Addr(), b.ConsoleURL(), b.SchemaRegistryURL()})
	}
	if err != nil {
		log.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // an error is an end too
}

type addresses struct{ Broker, Console, Registry string }

// A process is a node that a test can freeze and kill.
type process struct {
	addresses
	*os.Process
}

// startProcess starts a node in a process that ends with the test.
func startProcess(t *testing.T, properties map[string]string) process {
	t.Helper()
	config, err := json.Marshal(ottla.Config{Dir: t.TempDir(), Properties: properties})
	check(t, err)
	self, err := os.Executable()
	check(t, err)
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env, cmd.Stderr = append(os.Environ(), nodeVariable+"="+string(config)), t.Output()
	_, err = cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it reports the signal
	p := process{Process: cmd.Process}
	check(t, json.NewDecoder(out).Decode(&p.addresses))
	return p
}

func (p process) freeze(t *testing.T) { check(t, p.Signal(syscall.SIGSTOP)) }
func (p process) thaw(t *testing.T)   { check(t, p.Signal(syscall.SIGCONT)) }

// freeAddress returns an address on loopback at which nothing listens.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	check(t, l.Close())
	return l.Addr().String()
}

// startNginx runs nginx in front of a console until the test ends, and returns its URL.
func startNginx(t *testing.T, console string) string {
	t.Helper()
	check(t, testenv.Debian(t.Context(), "nginx"))
	dir, address := t.TempDir(), freeAddress(t)
	conf := strings.NewReplacer("ADDRESS", address, "CONSOLE", console).Replace(`daemon off; master_process off; pid pid; error_log stderr emerg; events {}
		http {
			access_log off; client_body_temp_path a; proxy_temp_path b; fastcgi_temp_path c; uwsgi_temp_path d; scgi_temp_path e;
			server { listen ADDRESS; location / { proxy_pass CONSOLE; proxy_http_version 1.1; proxy_set_header Host $http_host; } }
		}`)
	check(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600))
	cmd := exec.CommandContext(t.Context(), "/usr/sbin/nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it reports the signal
	testnode.Await(t, "nginx", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "http://" + address
}
