// Package demo is a cluster to play with: three nodes in this process, a pretended web shop that
// writes to them, and two consumer groups and a share group that read what it writes. `ottla demo`
// shows it to people who want to see a cluster at work before they set one up.
//
// Only the shop is pretended. The nodes are started by [ottla.Start] like any other, and the shop
// and the groups are ordinary clients. So every command and the console tell the truth about them.
//
// Read [Start], then [Demo.Run]. The data is in a temporary directory, which [Demo.Close] removes.
// If the process is killed before that, the next demo does it.
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ottla"
	"ottla/internal/admin/schemas"
	"ottla/internal/protocol/handshake"
)

// Nodes is how many nodes there are. Their ids are 1 to Nodes.
const Nodes = 3

// Ports are ports of the loopback address at which nobody listens. Node id has those at id-1.
type Ports struct {
	Clients, Controllers, Consoles, Registries [Nodes]int
}

// A Demo is a running cluster. One goroutine uses it.
type Demo struct {
	dir   folder
	ports Ports
	log   *slog.Logger
	nodes [Nodes]*ottla.Broker // nil while a node is stopped

	registries [Nodes]registryProxy
	users      *credentials
	apps       []string // the addresses of appsListener at the start; a restart changes one
	payments   *schemas.Encoder
}

// Start starts the nodes and makes the shop's topics. The nodes write to log. If Start fails, or
// ctx ends before it is done, nothing is left. Otherwise the caller closes the Demo.
func Start(ctx context.Context, ports Ports, log *slog.Logger) (*Demo, error) {
	removeDead(log)
	users, err := newCredentials()
	if err != nil {
		return nil, err
	}
	dir, err := newFolder()
	if err != nil {
		return nil, err
	}
	d := &Demo{dir: dir, ports: ports, log: log, users: users}
	starting, together := errgroup.WithContext(ctx) // each waits for a majority of them
	for i := range d.nodes {
		starting.Go(func() error { return d.start(together, i) })
	}
	if err = starting.Wait(); err == nil {
		for i, b := range d.nodes {
			d.apps = append(d.apps, b.ListenerAddr(appsListener))
			err = cmp.Or(err, d.registries[i].listen(ports.Registries[i], users, log))
		}
	}
	if err == nil {
		err = d.createTopics(ctx)
	}
	if err == nil {
		err = d.registerPayments(ctx)
	}
	if err == nil {
		err = d.createTable(ctx)
	}
	if err == nil {
		err = d.configure(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// start starts the node at index i, and returns when it serves clients.
func (d *Demo) start(ctx context.Context, i int) (err error) {
	var voters []string
	for v, port := range d.ports.Controllers {
		voters = append(voters, fmt.Sprintf("%d@%s", v+1, local(port)))
	}
	properties := map[string]string{
		"node.id":                                      strconv.Itoa(i + 1),
		"listeners":                                    fmt.Sprintf("PLAINTEXT://%s,%s://%s,CONTROLLER://%s", local(d.ports.Clients[i]), appsListener, local(0), local(d.ports.Controllers[i])),
		"listener.security.protocol.map":               "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT," + appsListener + ":SSL",
		"controller.quorum.voters":                     strings.Join(voters, ","),
		"ottla.console.cluster.name":                   "demo",
		"ottla.console.listener":                       local(d.ports.Consoles[i]),
		"ottla.schema.registry.listener":               local(0),
		"ottla.table.store.url":                        d.tableStore(),
		"share.coordinator.state.topic.num.partitions": "3",
		// A node that was stopped leads again while people still watch.
		"leader.imbalance.check.interval.seconds": "10",
	}
	maps.Copy(properties, d.users.settings)
	d.nodes[i], err = ottla.Start(ctx, ottla.Config{Dir: d.dataDir(i), Logger: d.log.With("node", i+1), Properties: properties})
	if err != nil {
		return fmt.Errorf("start node %d: %w", i+1, err)
	}
	d.registries[i].target.Store(new(d.nodes[i].SchemaRegistryURL()))
	return nil
}

// createTopics makes the shop's topics. They keep an hour, so that a demo may run for days.
func (d *Demo) createTopics(ctx context.Context) error {
	client, err := d.client(ctx, shopUser, "demo")
	if err != nil {
		return err
	}
	defer client.Close()
	adm, settings := kadm.NewClient(client), map[string]*string{"retention.ms": new("3600000"), "segment.ms": new("600000")}
	created, err := adm.CreateTopics(ctx, 3, -1, settings, LogTopic, OrdersTopic, PaymentsTopic, MailTopic)
	if err = cmp.Or(err, created.Error()); err == nil {
		settings["errors.deadletterqueue.group.enable"] = new("true")
		_, err = adm.CreateTopic(ctx, 1, -1, settings, deadMailTopic)
	}
	if err != nil {
		return fmt.Errorf("create the topics of the shop: %w", err)
	}
	return nil
}

// Addr returns host:port at which clients connect to node id.
func (d *Demo) Addr(id int) string { return local(d.ports.Clients[id-1]) }

// ConsoleURL returns the address of node id's console.
func (d *Demo) ConsoleURL(id int) string { return "http://" + local(d.ports.Consoles[id-1]) }

// RegistryURL returns the address of node id's schema registry.
func (d *Demo) RegistryURL(id int) string { return "http://" + local(d.ports.Registries[id-1]) }

// client returns a client of a user that gives up at once when ctx ends. The cluster ends then as
// well, and if most nodes are stopped nobody would answer. The caller closes it.
func (d *Demo) client(ctx context.Context, user, name string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(d.apps...), handshake.Dialer(d.users.dialer(user).DialContext), kgo.ClientID(name), kgo.WithContext(ctx))...)
}

// running returns how many nodes run.
func (d *Demo) running() (n int) {
	for _, b := range d.nodes {
		if b != nil {
			n++
		}
	}
	return n
}

// Close stops the nodes and removes their data.
func (d *Demo) Close() error {
	var stopping errgroup.Group
	for i, b := range d.nodes {
		stopping.Go(d.registries[i].close)
		if b != nil {
			// A busy disk takes long to delete a file, but not longer for several.
			stopping.Go(func() error { return errors.Join(b.Close(), os.RemoveAll(d.dataDir(i))) })
		}
	}
	return errors.Join(stopping.Wait(), d.dir.remove())
}

func (d *Demo) dataDir(i int) string { return filepath.Join(d.dir.path, strconv.Itoa(i+1)) }

func local(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
