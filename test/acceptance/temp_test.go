//go:build slow && unix

package acceptance

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A tempCluster is what `serve --temp` prints.
type tempCluster struct {
	Bootstrap    string `json:"bootstrap_servers"`
	Control, Dir string
}

// serveTemp runs a command that leads to `serve --temp`, with its own temporary directory.
func serveTemp(t *testing.T, cmd *exec.Cmd, temp string) (c tempCluster) {
	t.Helper()
	cmd.Env = append(cmd.Env, "TMPDIR="+temp, "KAFKA_LISTENERS=of another Kafka", "KAFKA_CREATE_TOPICS=orders:1:1")
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context kills it
	line, err := bufio.NewReader(out).ReadBytes('\n')
	must(t, err)
	must(t, json.Unmarshal(line, &c))
	return c
}

func (c tempCluster) want(t *testing.T, request, body, want string, header ...string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, c.Control+path, strings.NewReader(body))
	must(t, err)
	if len(header) > 0 {
		req.Header.Set(header[0], header[1])
	}
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	if got := fmt.Sprint(resp.StatusCode, " ", string(text)); !strings.HasPrefix(got, want) {
		t.Errorf("%s %s: got %s, want %s", request, body, got, want)
	}
}

func (c tempCluster) dirState() string {
	if _, err := os.Stat(c.Dir); errors.Is(err, fs.ErrNotExist) {
		return "removed"
	}
	return "there"
}

func TestTempFaultsByHTTP(t *testing.T) {
	t.Parallel()
	cmd := ottlaCommand(t.Context(), t, "serve", "--temp", "--nodes", "3")
	c := serveTemp(t, cmd, t.TempDir())
	client := clientOf(t, strings.Split(c.Bootstrap, ",")[0], kgo.DisableIdempotentWrite())
	produce := func() error { return client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() }

	c.want(t, "POST /leader", `{"topic":"orders","node":2}`, "200")
	c.want(t, "POST /leader", `{"topic":"orders"}`, `200 {"topic":"orders","partition":0,"node":2}`)
	c.want(t, "POST /coordinator", `{"group":"g","node":3}`, "200")
	c.want(t, "POST /coordinator", `{"group":"g"}`, `200 {"group":"g","node":3}`)
	c.want(t, "POST /kill", `{"nodes":[2,3]}`, "200")
	c.want(t, "POST /kill", `{"nodes":[1]}`, "200")
	c.want(t, "POST /restart", `{"nodes":[1]}`, `400 {"error":"no node can serve while most controllers are down`)
	c.want(t, "POST /restart", `{"nodes":[1,2,3]}`, "200")
	must(t, produce())

	c.want(t, "POST /faults", `{"api":"Produce","topic":"orders","times":3,"delay_ms":1,"error":"INVALID_RECORD"}`, "200")
	if err := produce(); !errors.Is(err, kerr.InvalidRecord) {
		t.Errorf("got %v, want the fault's error", err)
	}
	c.want(t, "DELETE /faults", "", `200 {"left":[{"api":"Produce","topic":"orders","times":2,"error":"INVALID_RECORD","delay_ms":1}]}`)
	c.want(t, "POST /faults", `{"api":"Produce","loseResponse":true}`, `400 {"error":"read the body of POST /faults`)
	c.want(t, "POST /kill", `{"nodes":[1]}`, "403", "User-Agent", "Mozilla/5.0")
	must(t, produce())

	must(t, cmd.Process.Signal(syscall.SIGTERM))
	if err := cmd.Wait(); err != nil || c.dirState() != "removed" {
		t.Errorf("after SIGTERM: %v, and the directory is %s", err, c.dirState())
	}
}

func TestTempEndsWithItsParent(t *testing.T) {
	t.Parallel()
	ottla := ottlaCommand(t.Context(), t)
	parent := exec.CommandContext(t.Context(), "sh", "-c", `"$0" serve --temp & wait`, ottla.Path)
	parent.Env = ottla.Env
	c := serveTemp(t, parent, t.TempDir())
	must(t, parent.Process.Kill())
	await(t, "removed", c.dirState)
}

func TestTempRemovesOnlyTheDirectoriesOfEndedProcesses(t *testing.T) {
	t.Parallel()
	temp := t.TempDir()
	start := func() (*exec.Cmd, tempCluster) {
		cmd := ottlaCommand(t.Context(), t, "serve", "--temp")
		return cmd, serveTemp(t, cmd, temp)
	}
	_, running := start()
	cmd, killed := start()
	must(t, cmd.Process.Kill())
	_ = cmd.Wait() // it was killed
	start()
	if running.dirState() != "there" || killed.dirState() != "removed" {
		t.Errorf("the directory of a running process is %s, and that of a killed one %s", running.dirState(), killed.dirState())
	}
}
