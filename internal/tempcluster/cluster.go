// Package tempcluster runs a cluster of real nodes in one process, for the tests of applications.
// Package ottlatest offers it to Go, and `ottla serve --temp` to other languages.
//
// Each node has a listener for clients, at which faults apply, and one for the cluster itself. The
// methods of [Cluster] use the latter, so no fault and no password is in their way.
//
// Read [Start], then member.go.
package tempcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ottla/internal/base/sleep"
	"ottla/internal/base/tempdir"
	"ottla/internal/node"
	"ottla/internal/tempcluster/faults"
)

// MaxNodes bounds a cluster, since each node takes ports and memory.
const MaxNodes = 32

// Options describe a cluster.
type Options struct {
	Nodes    int               // 0 means 1
	Users    map[string]string // passwords by name; if there are any, clients must authenticate
	Settings map[string]string // of every node
	Env      []string          // see [config.Sources]
	Logger   *slog.Logger
	Release  string // see [node.Options]
}

// A Cluster is safe for concurrent use. Its nodes have the ids 1, 2, and so on. The first three are
// also controllers, or the first if there are fewer.
type Cluster struct {
	Faults *faults.Injector

	dir       string
	removeDir func() error
	members   []*member
	client    *kgo.Client
	admin     *kadm.Client
	turn      sync.Mutex // held while nodes are killed or started
}

// Start returns a cluster whose nodes all serve. The caller must close it.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	if o.Nodes = cmp.Or(o.Nodes, 1); o.Nodes < 0 || o.Nodes > MaxNodes {
		return nil, fmt.Errorf("a cluster has 1 to %d nodes, not %d", MaxNodes, o.Nodes)
	}
	dir, removeDir, err := tempdir.Make()
	if err != nil {
		return nil, err
	}
	c := &Cluster{Faults: new(faults.Injector), dir: dir, removeDir: removeDir}
	if err := c.start(ctx, o); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, o Options) (err error) {
	var seeds []string
	for id := range int32(o.Nodes) {
		m := &member{id: id + 1, isController: id == 0 || id < 3 && o.Nodes >= 3, options: o, faults: c.Faults}
		c.members = append(c.members, m)
		if err := m.reservePorts(); err != nil {
			return fmt.Errorf("reserve a port: %w", err)
		}
		seeds = append(seeds, m.internal.address)
	}
	for _, m := range c.members {
		if m.config, err = c.configure(m, o); err != nil {
			return err
		}
	}
	if err := startAll(ctx, c.members); err != nil {
		return err
	}
	c.client, err = kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DisableClientMetrics(), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }))
	if err != nil {
		return err
	}
	c.admin = kadm.NewClient(c.client)
	return c.createOffsetsTopic(ctx)
}

// startAll starts nodes concurrently, since none serves before a majority of the controllers runs.
// The first failure ends the wait of the others.
func startAll(ctx context.Context, members []*member) error {
	starts, ctx := errgroup.WithContext(ctx)
	for _, m := range members {
		starts.Go(func() error { return m.start(ctx) })
	}
	return starts.Wait()
}

// Close ends all nodes, and removes their data.
func (c *Cluster) Close() error {
	c.turn.Lock()
	defer c.turn.Unlock()
	if c.client != nil {
		c.client.Close()
	}
	killAll(c.members)
	for _, m := range c.members {
		m.releasePorts()
	}
	return c.removeDir()
}

func killAll(members []*member) {
	var kills sync.WaitGroup
	for _, m := range members {
		kills.Go(m.kill)
	}
	kills.Wait()
}

// Kill ends nodes as a crash of their processes would. It does not wait for others to notice.
func (c *Cluster) Kill(ids ...int32) error {
	c.turn.Lock()
	defer c.turn.Unlock()
	members, err := c.pick(ids, true)
	killAll(members)
	return err
}

// Restart starts killed nodes again, with their data and addresses, and waits until they serve.
func (c *Cluster) Restart(ctx context.Context, ids ...int32) error {
	c.turn.Lock()
	defer c.turn.Unlock()
	members, err := c.pick(ids, false)
	if err != nil {
		return err
	}
	margin := 0 // of the controllers that will run, over the others
	for _, m := range c.members {
		switch {
		case !m.isController:
		case m.node.Load() != nil || slices.Contains(members, m):
			margin++
		default:
			margin--
		}
	}
	if margin <= 0 {
		return errors.New("no node can serve while most controllers are down: restart them together; they are nodes 1 to 3, or node 1 in a smaller cluster")
	}
	return startAll(ctx, members)
}

// pick returns the members with the ids, if all of them are running or none is, as wanted.
func (c *Cluster) pick(ids []int32, running bool) (members []*member, _ error) {
	if len(ids) == 0 {
		return nil, errors.New("name at least one node")
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if id < 1 || int(id) > len(c.members) {
			return nil, fmt.Errorf("there is no node %d: the ids are 1 to %d", id, len(c.members))
		}
		m := c.members[id-1]
		switch runs := m.node.Load() != nil; {
		case runs && !running:
			return nil, fmt.Errorf("node %d is running: kill it first", id)
		case !runs && running:
			return nil, fmt.Errorf("node %d was killed: restart it first", id)
		}
		members = append(members, m)
	}
	return members, nil
}

// Addrs returns the host:port at which clients reach each node, in the order of the ids.
func (c *Cluster) Addrs() (addrs []string) {
	for _, m := range c.members {
		addrs = append(addrs, m.client.address)
	}
	return addrs
}

// RegistryURLs returns the URL of each node's schema registry, in the order of the ids.
func (c *Cluster) RegistryURLs() (urls []string) {
	for _, m := range c.members {
		urls = append(urls, *m.registryURL.Load())
	}
	return urls
}

// Dir returns the directory with the data of all nodes.
func (c *Cluster) Dir() string { return c.dir }

// Running returns the nodes that have not been killed.
func (c *Cluster) Running() (nodes []*node.Node) {
	for _, m := range c.members {
		if n := m.node.Load(); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// retryPause is short, since a test waits for it and all nodes are in this process.
const retryPause = 2 * time.Millisecond

// A finalError ends a [retry] at once.
type finalError struct{ error }

// retry calls try until it succeeds or returns a finalError. If ctx ends first, the result has the
// last error from before that.
func retry(ctx context.Context, try func() error) error {
	pause := sleep.Backoff{Min: retryPause, Max: 10 * retryPause}
	var last error
	for {
		err := try()
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if pause.Wait(ctx) != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), last)
		}
	}
}
