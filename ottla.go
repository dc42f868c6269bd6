// Package ottla is an event-streaming broker that speaks Apache Kafka's protocol and keeps
// Kafka's files. [Start] starts a node, for `ottla serve` and for Go programs that embed one.
// Package ottlatest starts a cluster for a test.
//
// ARCHITECTURE.md shows what runs inside, and in which order to read it.
package ottla

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/tempdir"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/console"
	"ottla/internal/console/sso"
	"ottla/internal/host/security"
	"ottla/internal/node"
)

// Version is ottla's semantic version, also of its image, chart and changelog. After a change,
// go test . -run Version -update writes it wherever it stands.
const Version = "0.13.0"

// A Config says how to start a node. The zero value is a lone broker and controller on free
// loopback ports, whose consumer groups begin without delay. Its data is in a temporary directory
// that Close removes, so that no producer waits for the disk: ottla.acks.durable is false there.
type Config struct {
	// Dir is the data directory, log.dirs. The data goes to a temporary directory if Dir is empty
	// and neither Properties nor Sources set log.dirs.
	Dir string
	// Properties are settings under Kafka's names, as in server.properties.
	Properties map[string]string
	// FormatNew are directories of log.dirs whose disks were replaced by new ones. A node formats
	// its directories by itself when it starts for the first time. Later, an empty one is an error
	// unless it is named here, because its disk may not be mounted. This node loses what the old
	// disk held.
	FormatNew []string
	// Sources, if set, are the whole configuration. Dir and Properties must then be empty, and the
	// defaults of a node started by `ottla serve` apply: fixed ports, and data that stays.
	Sources *Sources
	// Logger receives the log. Nil discards it, but for warnings about Properties: those go to
	// slog.Default, since a mistyped key has no other effect.
	Logger *slog.Logger
}

// Sources are the places from which `ottla serve` takes its configuration. Later ones
// override earlier ones.
type Sources struct {
	File string   // path of a server.properties, or empty
	Env  []string // as os.Environ returns it: OTTLA_… and the Apache image's KAFKA_…
	Set  []string // key=value, from the command line
}

// A Broker is a running node.
type Broker struct {
	node    *node.Node
	console *console.Server // nil if it is off
	config  *config.Config
	// removeTemporary removes the data if it is temporary. The node keeps the Broker, and so this
	// function, through its OnOpened: the directory stays locked even if the caller drops it.
	removeTemporary func() error
}

// Start starts a node and returns when it serves clients. The node is then registered and unfenced,
// and has caught up with the metadata. Empty data directories are formatted. If ctx ends before
// that, Start undoes everything and returns ctx's error. Later ctx has no effect on the node.
//
// Errors name the key, directory or address at fault. The caller ends the node with [Broker.Close].
func Start(ctx context.Context, c Config) (*Broker, error) {
	b := &Broker{removeTemporary: func() error { return nil }}
	if err := b.configure(c); err != nil {
		return nil, err
	}
	if err := b.start(ctx, c); err != nil {
		return nil, errors.Join(err, b.removeTemporary())
	}
	return b, nil
}

// configure parses the configuration and chooses the data directory.
func (b *Broker) configure(c Config) (err error) {
	if c.Sources != nil {
		if c.Dir != "" || len(c.Properties) > 0 {
			return errors.New("ottla.Config: Sources stands alone, without Dir and Properties")
		}
		b.config, err = config.Parse(config.Sources{File: c.Sources.File, Env: c.Sources.Env, Set: c.Sources.Set})
		return err
	}
	properties := map[string]string{
		"listeners":              "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
		"ottla.console.listener": "",
		// Tests rarely need more partitions of the offsets topic.
		"offsets.topic.num.partitions": "5",
		// A test has few consumers, and would wait for others for 3 seconds.
		"group.initial.rebalance.delay.ms": "0",
	}
	maps.Copy(properties, c.Properties)
	if c.Dir != "" {
		properties["log.dirs"] = c.Dir
	}
	if properties["log.dirs"] == "" && properties["log.dir"] == "" {
		var temporary string
		if temporary, b.removeTemporary, err = tempdir.Make(); err != nil {
			return err
		}
		properties["log.dirs"] = filepath.Join(temporary, "data")
		if _, set := properties["ottla.acks.durable"]; !set {
			properties["ottla.acks.durable"] = "false"
		}
	}
	if b.config, err = config.Parse(config.Sources{Properties: properties}); err != nil {
		return errors.Join(err, b.removeTemporary())
	}
	return nil
}

func (b *Broker) start(ctx context.Context, c Config) (err error) {
	logger := c.Logger
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	warnings := cmp.Or(c.Logger, slog.Default())
	for _, w := range b.config.Warnings() {
		warnings.Warn("configuration", "key", w.Key, "warning", w.Message, "origin", w.Origin.From)
	}
	if err := b.startConsole(logger); err != nil {
		return err
	}
	if b.console != nil {
		logger = b.console.Remember(logger)
	}
	registry, partitions := prometheus.NewRegistry(), prometheus.NewRegistry()
	b.node, err = node.Start(ctx, node.Options{
		Config: b.config, FS: vfs.OS, Logger: logger, Registerer: registry, PartitionRegisterer: partitions, FormatNew: c.FormatNew,
		Release:  Version,
		OnOpened: func(n *node.Node) error { return b.openConsole(n, registry, partitions) },
	})
	if err != nil && b.console != nil {
		err = errors.Join(err, b.console.Close())
	}
	return err
}

// openConsole has the console answer for the node. The node may still take long to start, while it
// recovers logs or waits for a controller. The console shows that it does not hang.
func (b *Broker) openConsole(n *node.Node, registry, partitions *prometheus.Registry) error {
	if b.console == nil {
		return nil
	}
	info := n.Info()
	host, _, _ := net.SplitHostPort(b.config.String("ottla.console.listener")) // that was checked
	hosts := []string{host}
	for _, e := range info.Endpoints {
		hosts = append(hosts, e.Host)
	}
	login, err := n.Peers().LogIn()
	if err != nil {
		return err
	}
	provider, err := sso.New(b.config, n.SignOuts())
	if err != nil {
		return err
	}
	return b.console.Open(console.Options{
		Closed: n.ConsoleUsers().Required, Users: consoleUsers{n.ConsoleUsers(), n.Certificates()}, SSO: provider, Login: login, Certificates: n.Certificates().All,
		Proxy: console.Proxy{Hosts: b.config.List("ottla.console.hosts"), Trusted: b.config.ConsoleProxies()}, ClusterName: b.config.String("ottla.console.cluster.name"),
		Node: n, Registry: registry, Partitions: partitions, Logger: n.Logger("console"), Cluster: n.ClusterAddress, Dial: n.Peers().Dial, Hosts: hosts,
		ReadOnly: b.config.Bool("ottla.console.readonly"), SchemaRegistry: b.config.String("ottla.console.schema.registry.url"), Info: console.Info{
			Version: Version, Revision: BuiltFrom().Revision, NodeID: info.NodeID,
			Rack: b.config.String("broker.rack"), Roles: b.config.List("process.roles"),
		},
		Audit: n.Audit(), SchemaBudget: n.SchemaBudget(), TableCatalog: n.ServeTableCatalog,
	})
}

// consoleUsers implements [console.Users] with the users and ACLs of a node.
type consoleUsers struct {
	*security.ConsoleUsers
	*security.Certificates
}

func (u consoleUsers) Visitor(user string, member func(group string) bool, host string) console.Visitor {
	return u.Named(user, member, host)
}

// startConsole binds the console's addresses, unless it is off. This comes first, because a port in
// use is the most likely reason for a failed start.
func (b *Broker) startConsole(logger *slog.Logger) error {
	address, secure := b.config.String("ottla.console.listener"), b.config.String("ottla.console.tls.listener")
	if address == "" {
		return nil
	}
	listener, err := console.Listen(address, !b.config.IsSet("ottla.console.listener"), logger)
	if listener == nil {
		return err
	}
	b.console = console.Start(listener, security.ConsoleMayBeSecured(b.config), logger)
	if secure == "" {
		return nil
	}
	if _, err := b.console.ServeTLS(secure); err != nil {
		return errors.Join(err, b.console.Close())
	}
	return nil
}

// A Source is the source from which a binary was built, as far as Go recorded that.
type Source struct {
	Revision string    // the commit; empty if not known
	Date     time.Time // of the commit
	Modified bool      // the source was not exactly that of the commit
}

// BuiltFrom returns the source of this binary. It is not known in tests, and in programs that embed
// ottla.
func BuiltFrom() (s Source) {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path != "ottla" {
		return s
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			s.Revision = setting.Value
		case "vcs.time":
			s.Date, _ = time.Parse(time.RFC3339, setting.Value) // Go writes it so
		case "vcs.modified":
			s.Modified = setting.Value == "true"
		}
	}
	return s
}

// Addr returns the advertised host:port of the first client listener, which clients use as
// bootstrap server. If the configured port was 0 it has the actual one.
func (b *Broker) Addr() string { return b.node.Addr("") }

// ListenerAddr returns the advertised host:port of a listener by name, such as PLAINTEXT;
// empty if there is none.
func (b *Broker) ListenerAddr(name string) string { return b.node.Addr(name) }

// ConsoleURL returns the address of metrics, health and console; empty if the console is off.
func (b *Broker) ConsoleURL() string {
	if b.console == nil {
		return ""
	}
	return b.console.URL()
}

// SchemaRegistryURL returns the URL of the schema registry, such as http://127.0.0.1:8081; empty if
// it is off. The property ottla.schema.registry.listener switches it on, and "127.0.0.1:0" picks a
// free port.
func (b *Broker) SchemaRegistryURL() string { return b.node.SchemaRegistryURL() }

// HTTPProduceURL returns the URL below which POST /topics/NAME writes records; empty if that is
// off. The property ottla.http.produce.listener switches it on, and "127.0.0.1:0" picks a free
// port.
func (b *Broker) HTTPProduceURL() string { return b.node.HTTPProduceURL() }

// Info describes the node, for a greeting.
func (b *Broker) Info() node.Info { return b.node.Info() }

// Done is closed when the node ends by itself, because all its log directories failed or its
// metadata is lost. [Broker.Err] then returns the reason.
func (b *Broker) Done() <-chan struct{} { return b.node.Done() }

// Err returns the reason why the node ended by itself, or nil.
func (b *Broker) Err() error { return b.node.Err() }

// Close stops the node. It hands over leaderships, answers requests where that is possible, makes
// all data durable, marks the directories as cleanly shut down, and ends every goroutine. The data
// stays, except in a temporary directory.
func (b *Broker) Close() error {
	var err error
	if b.console != nil {
		err = b.console.Close()
	}
	return errors.Join(err, b.node.Close(), b.removeTemporary())
}
