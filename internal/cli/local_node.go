package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/magiconair/properties"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/errno"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
)

// A cluster on this machine is a directory with a folder node-1, node-2, … for each node. In it are
//
//	server.properties  written once, so the ports stay the same; the user may change it
//	data               log.dirs
//	log                what the node logs
//	pid                the id of its process, which holds a lock on the file as long as it lives
//
// The file of node 1 is written last. Without it the others are leftovers of a start that was
// interrupted.

// A localCluster is such a directory. Only one command at a time can have it open.
type localCluster struct {
	dir   string
	nodes []*localNode // by id; none if there is no cluster yet
	lock  io.Closer    // nil if there is nothing to lock
}

// A localNode is a node in it.
type localNode struct {
	id               int32
	dir              string
	address, console string // host:port
	pid              int    // 0 if it does not run
	started          bool   // by this command
	ready            bool   // it served clients
	logFrom          int64  // where its log of this start begins
}

func (n *localNode) path(name string) string { return filepath.Join(n.dir, name) }
func (n *localNode) logPath() string         { return n.path("log") }

// openLocal reads the cluster in a directory. If there is none, it has no nodes; with create, there
// is a directory for it then.
func openLocal(dir string, create bool) (*localCluster, error) {
	c := &localCluster{dir: filepath.Clean(dir)}
	if create {
		if err := os.MkdirAll(c.dir, 0o755); err != nil {
			return nil, err
		}
	} else if _, err := c.read(1); errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err := c.takeLock(); err != nil {
		return nil, err
	}
	for id := int32(1); ; id++ {
		n, err := c.read(id)
		if errors.Is(err, fs.ErrNotExist) {
			return c, nil
		}
		if err != nil {
			c.unlock()
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
}

func (c *localCluster) takeLock() (err error) {
	if c.lock, err = vfs.OS.Lock(filepath.Join(c.dir, "lock")); errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another ottla cluster start or stop is at work in %s; end it, or wait for it", c.dir)
	}
	return err
}

func (c *localCluster) unlock() {
	if c.lock != nil {
		_ = c.lock.Close() // nothing was written to it
	}
}

// read reads a node's server.properties.
func (c *localCluster) read(id int32) (*localNode, error) {
	n := &localNode{id: id, dir: filepath.Join(c.dir, "node-"+number(id))}
	settings, err := config.Parse(config.Sources{File: n.path("server.properties")})
	if err != nil {
		return nil, err
	}
	for _, l := range settings.AdvertisedListeners() {
		n.address = cmp.Or(n.address, l.HostPort())
	}
	n.console = settings.String("ottla.console.listener")
	return n, nil
}

// prepare makes a new cluster of so many nodes, 0 for the default, unless there is one.
func (c *localCluster) prepare(count int) error {
	switch {
	case count < 0:
		return usagef("--nodes %d: a cluster has one node at least", count)
	case len(c.nodes) > 0 && count != 0 && count != len(c.nodes):
		return usagef("the cluster in %s has %s; leave --nodes out, or begin another one with --dir", c.dir, plenty(len(c.nodes), "node"))
	case len(c.nodes) > 0:
		return nil
	case count == 0:
		count = 3
	}
	clients, err := freePorts(9092, 2*count)
	if err != nil {
		return err
	}
	consoles, err := freePorts(9644, count)
	if err != nil {
		return err
	}
	for i := count - 1; i >= 0; i-- {
		if err := c.write(i, clients, consoles); err != nil {
			return err
		}
	}
	for id := int32(1); id <= int32(count); id++ {
		n, err := c.read(id)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	return nil
}

// write writes the server.properties of node i+1. The first half of ports is for clients, the other
// for controllers.
func (c *localCluster) write(i int, ports, consoles []int) error {
	count := len(consoles)
	local := func(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
	controllers := 3 // more only make it slower, and with two none may fail
	if count < 3 {
		controllers = 1
	}
	var voters []string
	for v := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", v+1, local(ports[count+v])))
	}
	dir, err := filepath.Abs(filepath.Join(c.dir, "node-"+strconv.Itoa(i+1)))
	if err != nil {
		return err
	}
	if strings.Contains(dir, ",") {
		return usagef("--dir %s: log.dirs cannot have a comma in a path", c.dir)
	}
	roles, listeners := "broker", "PLAINTEXT://"+local(ports[i])
	if i < controllers {
		roles, listeners = "broker,controller", listeners+",CONTROLLER://"+local(ports[count+i])
	}
	p := properties.NewProperties()
	p.DisableExpansion = true
	for _, kv := range append([][2]string{
		{"node.id", strconv.Itoa(i + 1)}, {"process.roles", roles}, {"listeners", listeners}, {"controller.listener.names", "CONTROLLER"},
		{"controller.quorum.voters", strings.Join(voters, ",")}, {"log.dirs", filepath.Join(dir, "data")}, {"ottla.console.listener", local(consoles[i])},
	}, clusterSettings(count)...) {
		if _, _, err := p.Set(kv[0], kv[1]); err != nil {
			return err
		}
	}
	text := new(bytes.Buffer)
	if _, err := p.Write(text, properties.ISO_8859_1); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, "server.properties"), text.Bytes())
}

// freePorts returns ports of the loopback address at which nobody listens, from the given one on.
func freePorts(from, count int) (ports []int, err error) {
	var taken []net.Listener // until all are found
	defer func() {
		for _, l := range taken {
			_ = l.Close() // nobody has connected
		}
	}()
	for port := from; len(ports) < count; port++ {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if errno.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return nil, err
		}
		taken, ports = append(taken, l), append(ports, port)
	}
	return ports, nil
}

// running returns the nodes that run, and notes their processes.
func (c *localCluster) running() (nodes []*localNode, err error) {
	for _, n := range c.nodes {
		if n.pid, err = holder(n.path("pid")); err != nil {
			return nil, fmt.Errorf("node %d: %w", n.id, err)
		}
		if n.pid != 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// start starts the node's process. It goes on when this one ends.
func (n *localNode) start(env []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(n.logPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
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
	if n.pid, err = startHolding(cmd, n.path("pid")); err != nil {
		return fmt.Errorf("start node %d: %w", n.id, err)
	}
	n.started = true
	return nil
}

// pollPause is how long a command waits before it looks again at a process.
const pollPause = 20 * time.Millisecond

// await waits until the node serves clients. It is an error if its process ends before that. If
// another broker has taken the node's port, that one answers; so a node that was just started must
// also have greeted.
func (n *localNode) await(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.address))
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
	for client.Ping(alive) != nil || n.started && !n.greeted() {
		if sleep.For(alive, pollPause) != nil {
			return context.Cause(alive)
		}
	}
	return nil
}

// awaitEnd waits until the node's process has ended.
func (n *localNode) awaitEnd(ctx context.Context) error {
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
	node *localNode
	why  string
}

func (e *endedError) Error() string {
	return fmt.Sprintf("node %d has ended: %s (log: %s)", e.node.id, e.why, e.node.logPath())
}

// failure returns why the node's process has ended, as it said itself.
func (n *localNode) failure() error {
	why := "see its log"
	for line := range strings.Lines(n.logged()) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(line), "ottla: "); ok {
			why = text
		}
	}
	return &endedError{n, why}
}

// greeted reports whether the node has printed its Greeting since this command started it.
func (n *localNode) greeted() bool {
	for line := range strings.Lines(n.logged()) {
		if g := new(Greeting); json.Unmarshal([]byte(line), g) == nil && g.NodeID == n.id {
			return true
		}
	}
	return false
}

// logged returns what the node has logged since this command started it.
func (n *localNode) logged() string {
	b, err := os.ReadFile(n.logPath())
	if err != nil || int64(len(b)) < n.logFrom {
		return ""
	}
	return string(b[n.logFrom:])
}
