package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// A broker is one of the two programs, with what was measured of it.
type broker struct {
	binary string
	// configure returns a node's configuration, and the argument that precedes the file's name.
	configure func(node int, dir string, w workload) (text, arg string)
	// connect returns a client of a log that has a replica on each node.
	connect func(ctx context.Context, nodes int) (client, error)

	rows   []row // in the order of the table
	values map[row][]float64
}

type row struct{ work, figure string }

// A client writes to one log: a partition, or a stream.
type client interface {
	// write sends n records at once, and waits until all are acknowledged.
	write(ctx context.Context, n int) error
	// leader returns the node that leads the log. Nodes count from 1.
	leader(ctx context.Context) (int, error)
	Close()
}

// A cluster is a broker's running nodes, which have stored one record.
type cluster struct {
	client
	nodes   []*exec.Cmd
	startup time.Duration
	note    func(figure string, value float64)
}

const logName = "bench"

var payload = make([]byte, 1000)

func clientAddr(node int) string { return fmt.Sprint("127.0.0.1:", 22000+node) }
func peerAddr(node int) string   { return fmt.Sprint("127.0.0.1:", 22010+node) }

// eachNode returns what f says of the nodes from 1 to n.
func eachNode(n int, f func(node int) string) (all []string) {
	for i := range n {
		all = append(all, f(i+1))
	}
	return all
}

// run starts nodes on fresh directories, measures a workload, and removes them.
func (b *broker) run(ctx context.Context, w workload) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	root, err := os.MkdirTemp("", "bench-nats-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	c := &cluster{note: func(figure string, v float64) { b.note(row{w.name, figure}, v) }}
	began := time.Now()
	for node := 1; node <= w.nodes; node++ {
		dir := filepath.Join(root, strconv.Itoa(node))
		text, arg := b.configure(node, dir, w)
		if err := os.WriteFile(dir+".conf", []byte(text), 0o600); err != nil {
			return err
		}
		cmd := exec.Command(b.binary, arg, dir+".conf")
		if err := cmd.Start(); err != nil {
			return err
		}
		defer cmd.Wait()
		defer cmd.Process.Kill()
		c.nodes = append(c.nodes, cmd)
	}
	err = retry(ctx, func(ctx context.Context) error {
		conn, err := net.Dial("tcp", clientAddr(1)) // a client would back off from a closed port
		if err != nil {
			return err
		}
		conn.Close()
		c.client, err = b.connect(ctx, w.nodes)
		return err
	})
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer c.Close()
	if err := c.store(ctx); err != nil {
		return fmt.Errorf("first record: %w", err)
	}
	c.startup = time.Since(began)
	return w.measure(ctx, c)
}

func (b *broker) note(r row, value float64) {
	if b.values == nil {
		b.values = map[row][]float64{}
	}
	if b.values[r] == nil {
		b.rows = append(b.rows, r)
	}
	b.values[r] = append(b.values[r], value)
}

// store writes a record until it is acknowledged.
func (c *cluster) store(ctx context.Context) error {
	return retry(ctx, func(ctx context.Context) error { return c.write(ctx, 1) })
}

// retry calls try until it succeeds or ctx ends. Each call has a quarter of a second.
func retry(ctx context.Context, try func(context.Context) error) error {
	for {
		once, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
		err := try(once)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}
