// Package localcluster runs a cluster on this machine for `ottla cluster start`, `stop` and
// `restart`. Each node is an `ottla serve` process that outlives the command. Read [Open], then
// [Cluster.Start].
//
// A cluster is a directory with a folder node-1, node-2, … for each node. A folder contains:
//
//	server.properties  written once, so the ports stay the same; the user may change it
//	data               log.dirs
//	log                the output of the node
//	pid                the id of its process, which holds a lock on the file as long as it lives
//
// The server.properties of node 1 is written last. Without it, the other folders are leftovers of
// an interrupted start.
package localcluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
)

// A Cluster is an open cluster directory. It is for one goroutine.
type Cluster struct {
	Dir   string
	Nodes []*Node // by id; none if there is no cluster yet

	lock io.Closer // nil if there is nothing to lock
}

// Open locks and reads the cluster in a directory. It fails if another command has it open. If
// there is no cluster, the result has no nodes; create then makes the directory. The caller must
// call [Cluster.Close].
func Open(dir string, create bool) (*Cluster, error) {
	c := &Cluster{Dir: filepath.Clean(dir)}
	if create {
		if err := os.MkdirAll(c.Dir, 0o755); err != nil {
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
			c.Close()
			return nil, err
		}
		c.Nodes = append(c.Nodes, n)
	}
}

func (c *Cluster) takeLock() (err error) {
	if c.lock, err = vfs.OS.Lock(filepath.Join(c.Dir, "lock")); errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another ottla cluster start or stop is running in %s; stop it, or wait for it", c.Dir)
	}
	return err
}

// Close releases the lock. The nodes continue to run.
func (c *Cluster) Close() {
	if c.lock != nil {
		_ = c.lock.Close() // nothing was written to it
	}
}

// read reads a node's server.properties.
func (c *Cluster) read(id int32) (*Node, error) {
	n := &Node{ID: id, Dir: filepath.Join(c.Dir, fmt.Sprint("node-", id))}
	settings, err := config.Parse(config.Sources{File: n.path("server.properties")})
	if err != nil {
		return nil, err
	}
	for _, l := range settings.AdvertisedListeners() {
		n.Address = cmp.Or(n.Address, l.HostPort())
	}
	n.Console, n.Registry = settings.String("ottla.console.listener"), settings.String(registryKey)
	n.ports = map[Service]int{Clients: portOf(n.Address), Console: portOf(n.Console), Registry: portOf(n.Registry)}
	for _, l := range settings.Listeners() {
		if l.Name == settings.ControllerListener() {
			n.ports[Controllers] = portOf(l.HostPort())
		}
	}
	return n, nil
}

// Running returns the nodes that run, and updates the PID of all nodes.
func (c *Cluster) Running() (nodes []*Node, err error) {
	for _, n := range c.Nodes {
		if n.PID, err = holder(n.path("pid")); err != nil {
			return nil, fmt.Errorf("node %d: %w", n.ID, err)
		}
		if n.PID != 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// Bootstrap returns the client addresses of all nodes, as host:port,….
func (c *Cluster) Bootstrap() string {
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, n.Address)
	}
	return strings.Join(addresses, ",")
}
