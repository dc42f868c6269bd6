//go:build slow

package acceptance

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/authority"
	"ottla/test/testenv"
)

// A secureCluster is three nodes that talk TLS to one another and to clients. Everybody has to show
// a certificate.
type secureCluster struct {
	t         *testing.T
	authority *authority.Authority
	nodes     [3]*ottla.Broker
	client    string // a file with a client's properties
}

func startSecureCluster(t *testing.T) *secureCluster {
	t.Helper()
	c := &secureCluster{t: t, authority: authority.New(t), client: filepath.Join(t.TempDir(), "client.properties")}
	ports := freePorts(t, len(c.nodes))
	var starting sync.WaitGroup
	for i := range c.nodes {
		properties := c.authority.Settings(authority.Subject{Name: fmt.Sprint("node-", i+1)})
		member := testenv.Member{Ports: ports, Index: i, Data: t.TempDir()}
		for _, setting := range member.Settings() {
			key, value, _ := strings.Cut(setting, "=")
			properties[key] = strings.ReplaceAll(value, "PLAINTEXT:", "SSL:")
		}
		maps.Copy(properties, map[string]string{
			"listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL", "inter.broker.listener.name": "SSL", "ssl.client.auth": "required",
			"ottla.console.listener": "127.0.0.1:0", "ottla.acks.durable": "false",
		})
		starting.Go(func() {
			b, err := ottla.Start(t.Context(), ottla.Config{Properties: properties})
			if err != nil {
				t.Error(err)
				return
			}
			c.nodes[i] = b
		})
	}
	starting.Wait()
	t.Cleanup(func() {
		var stopping sync.WaitGroup
		for _, b := range c.nodes {
			if b != nil {
				stopping.Go(func() {
					if err := b.Close(); err != nil {
						t.Error(err)
					}
				})
			}
		}
		stopping.Wait()
	})
	if t.Failed() {
		t.FailNow()
	}
	text := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SSL\n", c.nodes[0].Addr())
	for key, value := range c.authority.Settings(authority.Subject{Name: "duke"}) {
		text += key + "=" + value + "\n"
	}
	if err := os.WriteFile(c.client, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// command runs a command of ottla with the properties of the client.
func (c *secureCluster) command(args ...string) (code int, out string) {
	c.t.Helper()
	var text bytes.Buffer
	code = cli.Run(c.t.Context(), cli.IO{Args: append(args, "--command-config", c.client), In: strings.NewReader("hello\n"), Out: &text, Err: &text})
	return code, text.String()
}

// serial returns that of the certificate which a node shows to clients.
func (c *secureCluster) serial(node int) string {
	conn, err := tls.Dial("tcp", c.nodes[node].Addr(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// TestMutualTLS: a cluster whose nodes and clients all show certificates works like any other, with
// ottla's own commands and console, too. A node takes a new certificate while it runs, and no
// broken one.
func TestMutualTLS(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t)
	for _, command := range []string{
		"topic create t --partitions 3 --replication-factor 3", "produce t --acks all", "consume t -n 1", "cluster status", "cluster health", "quorum status",
	} {
		if code, out := c.command(strings.Fields(command)...); code != 0 {
			t.Errorf("%s: code %d, %s", command, code, out)
		}
	}

	if code, out := c.command("user", "create", "alice", "--password-stdin"); code != 0 { // to open the console
		t.Fatal(out)
	}
	await(t, "200 true", func() string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.nodes[1].ConsoleURL()+"/api/v1/brokers", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("alice", "hello")
		page, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer page.Body.Close()
		text, err := io.ReadAll(page.Body)
		if err != nil {
			t.Fatal(err)
		}
		return words(page.StatusCode, strings.Contains(string(text), `"id":3`))
	})

	stranger, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].Addr()), kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}))
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if stranger.Ping(ctx) == nil {
		t.Error("a client without a certificate is served")
	}

	const key = "listener.name.ssl.ssl.keystore.location="
	before := c.serial(0)
	bad := filepath.Join(t.TempDir(), "bad.pem")
	if err := os.WriteFile(bad, []byte(c.authority.PEM), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out := c.command("config", "set", "broker", "1", key+bad); code == 0 || !strings.Contains(out, "it has no private key") || c.serial(0) != before {
		t.Errorf("a broken certificate: code %d, %s", code, out)
	}
	good := c.authority.Settings(authority.Subject{Name: "node-1"})["ssl.keystore.location"]
	if code, out := c.command("config", "set", "broker", "1", key+good); code != 0 {
		t.Errorf("a new certificate: code %d, %s", code, out)
	}
	await(t, "replaced", func() string {
		if c.serial(0) == before {
			return "as before"
		}
		return "replaced"
	})
	if code, out := c.command("topic", "describe", "t"); code != 0 {
		t.Errorf("with the new certificate: code %d, %s", code, out)
	}
}
