package localcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
)

// A Node is a node of a [Cluster].
type Node struct {
	ID       int32
	Dir      string // its folder
	Address  string // host:port for clients
	Console  string // host:port; empty if the console is off
	Registry string // host:port of the schema registry; empty if it has none
	PID      int    // 0 if it does not run; known after [Cluster.Running] or [Cluster.Start]
	Started  bool   // by this process

	ports   map[Service]int // 0 for a service that it lacks
	ready   bool            // it has served clients
	logFrom int64           // position in its log, in bytes, at which the output of this start begins
}

func (n *Node) path(name string) string { return filepath.Join(n.Dir, name) }

// LogPath returns the file with the node's output.
func (n *Node) LogPath() string { return n.path("log") }

// start starts the node's process. It goes on when this one ends.
func (n *Node) start(env []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(n.LogPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the process has its own
	if n.logFrom, err = log.Seek(0, io.SeekEnd); err != nil {
		return err
	}
	cmd := exec.Command(self, "serve", n.path("server.properties"), "-o", "jsonl")
	cmd.Stdout, cmd.Stderr = log, log
	// Settings in the environment would be those of all nodes.
	cmd.Env = slices.DeleteFunc(slices.Clone(env), func(e string) bool {
		return strings.HasPrefix(e, "OTTLA_") || strings.HasPrefix(e, "KAFKA_") || strings.HasPrefix(e, "CLUSTER_ID=")
	})
	if n.PID, err = startHolding(cmd, n.path("pid")); err != nil {
		return fmt.Errorf("start node %d: %w", n.ID, err)
	}
	n.Started = true
	return nil
}

// Restart stops a running node, starts it again, and waits until it serves clients. env is as for
// [Cluster.Start].
func (n *Node) Restart(ctx context.Context, env []string) error {
	if err := Stop(ctx, []*Node{n}); err != nil {
		return err
	}
	if err := n.start(env); err != nil {
		return err
	}
	return n.await(ctx)
}

// pollPause is how long a command waits before it looks again at a process.
const pollPause = 20 * time.Millisecond

// await waits until the node serves clients. It is an error if its process ends before that. If
// another broker has taken the node's port, that one answers; so a node that was just started must
// also have greeted.
func (n *Node) await(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Address))
	if err != nil {
		return err
	}
	defer client.Close()
	alive, end := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		err := n.awaitEnd(alive)
		if err == nil {
			err = n.failure()
		}
		end(err)
	}()
	defer func() { end(nil); <-watched }()
	for client.Ping(alive) != nil || n.Started && !n.greeted() {
		if sleep.For(alive, pollPause) != nil {
			return context.Cause(alive)
		}
	}
	return nil
}

// awaitEnd waits until the node's process has ended.
func (n *Node) awaitEnd(ctx context.Context) error {
	for {
		pid, err := holder(n.path("pid"))
		if err != nil || pid == 0 {
			return err
		}
		if err := sleep.For(ctx, pollPause); err != nil {
			return err
		}
	}
}

// An endedError says that a node's process has ended, and why.
type endedError struct {
	node *Node
	why  string
}

func (e *endedError) Error() string {
	return fmt.Sprintf("node %d has exited: %s (log: %s)", e.node.ID, e.why, e.node.LogPath())
}

// failure returns why the node's process has ended, as it said itself.
func (n *Node) failure() error {
	why := "see its log"
	for line := range strings.Lines(n.logged()) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(line), "ottla: "); ok {
			why = text
		}
	}
	return &endedError{n, why}
}

// greeted reports whether the node has printed the JSON result of `ottla serve` since its start.
func (n *Node) greeted() bool {
	for line := range strings.Lines(n.logged()) {
		var greeting struct {
			NodeID int32 `json:"node_id"`
		}
		if json.Unmarshal([]byte(line), &greeting) == nil && greeting.NodeID == n.ID {
			return true
		}
	}
	return false
}

// logged returns what the node has logged since this command started it.
func (n *Node) logged() string {
	b, err := os.ReadFile(n.LogPath())
	if err != nil || int64(len(b)) < n.logFrom {
		return ""
	}
	return string(b[n.logFrom:])
}
