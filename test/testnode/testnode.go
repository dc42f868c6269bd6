// Package testnode starts single nodes for the tests of the packages that make up a node, and
// speaks Kafka's protocol to them, one request at a time.
package testnode

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/auth"
	"ottla/internal/auth/oidc"
	"ottla/internal/auth/oidc/token"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/internal/transport/memnet"
	_ "ottla/test/assertions" // every node of a test checks its invariants
)

func init() { oidc.Register(token.Library{}) }

// Timeout is the longest wait for an answer, and for a node to start.
const Timeout = 10 * time.Second

// Config returns the configuration of a lone node on free loopback ports, with additional settings.
func Config(t testing.TB, settings map[string]string) *config.Config {
	t.Helper()
	properties := map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": "/data", "ottla.console.listener": "",
		"offsets.topic.num.partitions": "1", "ottla.memory.limit": "1073741824",
	}
	for k, v := range settings {
		properties[k] = v
	}
	c, err := config.Parse(config.Sources{Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// NewDisk returns an empty disk in memory with a data directory.
func NewDisk(t testing.TB) *vfs.Mem {
	t.Helper()
	disk := vfs.NewMem()
	if err := disk.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	return disk
}

// BreakDisk has each operation fail whose path begins with prefix.
func BreakDisk(disk *vfs.Mem, prefix string) {
	disk.Inject(func(op vfs.Op) error {
		if strings.HasPrefix(op.Path, prefix) {
			return syscall.EIO
		}
		return nil
	})
}

// Options returns those of a lone node on a disk, with additional settings.
func Options(t testing.TB, disk vfs.FS, settings map[string]string) node.Options {
	return node.Options{Config: Config(t, settings), FS: disk, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()}
}

// Start starts a broker and controller, and closes it when the test ends.
func Start(t testing.TB, disk vfs.FS, settings map[string]string) *node.Node {
	t.Helper()
	return StartWith(t, Options(t, disk, settings))
}

// StartWith does what Start does, with other options.
func StartWith(t testing.TB, o node.Options) *node.Node {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	b, err := node.Start(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

// StartInBubble does what Start does in a synctest bubble, on a network in memory. The
// function that it returns opens connections to the node.
func StartInBubble(t *testing.T, disk vfs.FS, settings map[string]string) (*node.Node, func() *Client) {
	t.Helper()
	all := map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}
	maps.Copy(all, settings)
	b, connect, err := StartIn(t, memnet.New(), Options(t, disk, all))
	if err != nil {
		t.Fatal(err)
	}
	return b, connect
}

// StartIn starts a node at the address "node" of a network in memory. The function that it returns
// opens connections to the node.
func StartIn(t *testing.T, network *memnet.Network, o node.Options) (*node.Node, func() *Client, error) {
	o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return network.Listen(address) }
	o.Dial = network.Dialer("node")
	b, err := node.Start(t.Context(), o)
	return b, func() *Client {
		t.Helper()
		conn, err := network.Dialer("client")(t.Context(), "tcp", "node:9092")
		if err != nil {
			t.Fatal(err)
		}
		return &Client{T: t, Conn: conn}
	}, err
}

// Dial connects to the first listener of a node, until the test ends.
func Dial(t testing.TB, b *node.Node) *Client {
	t.Helper()
	conn, err := net.Dial("tcp", b.Addr(""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
	return &Client{T: t, Conn: conn}
}

// Await polls until is returns true.
func Await(t testing.TB, what string, is func() bool) {
	t.Helper()
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for deadline := time.Now().Add(Timeout); !is(); <-ticker.C {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

// As returns a context for the requests of a user.
func As(t *testing.T, user string) context.Context {
	return auth.With(t.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}, Host: "10.0.0.1"})
}

// StartOnTwoDirs starts a lone node in a bubble on the directories /a and /b, with the metadata in
// /a.
func StartOnTwoDirs(t *testing.T, disk *vfs.Mem, settings map[string]string, formatNew ...string) (*node.Node, func() *Client, error) {
	t.Helper()
	all := map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "log.dirs": "/a,/b"}
	maps.Copy(all, settings)
	o := Options(t, disk, all)
	o.FormatNew = formatNew
	return StartIn(t, memnet.New(), o)
}

// MustClose closes a node, and fails the test if that fails.
func MustClose(t *testing.T, b *node.Node) {
	t.Helper()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// WithLogin returns settings with a second listener LOGIN, whose file has users for PLAIN.
// WithLogin returns settings that add the SASL listener LOGIN. By PLAIN, eve has the password
// "secret" there.
func WithLogin(mechanisms string) map[string]string {
	return map[string]string{
		"listeners":                      "PLAINTEXT://127.0.0.1:0,LOGIN://localhost:0,CONTROLLER://127.0.0.1:0",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms":        mechanisms, "connection.failed.authentication.delay.ms": "0",
		"listener.name.login.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_eve="secret" user_locked="";`,
	}
}
