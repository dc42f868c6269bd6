package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla"
	"ottla/internal/base/humanize"
	"ottla/internal/base/sysinfo"
	"ottla/internal/cli/initial"
)

// A Greeting is what `serve` says when it is ready.
type Greeting struct {
	Version        string   `json:"version"`
	Kafka          string   `json:"kafka" doc:"Apache Kafka release it is compatible with"`
	Metadata       string   `json:"metadata_version"`
	ClusterID      string   `json:"cluster_id"`
	NewCluster     bool     `json:"new_cluster" doc:"this start created the cluster"`
	NodeID         int32    `json:"node_id"`
	Roles          []string `json:"roles"`
	Listeners      []string `json:"listeners" doc:"of clients, as advertised: NAME://host:port"`
	Console        string   `json:"console" doc:"address of the console, metrics and health; empty if off"`
	SchemaRegistry string   `json:"schema_registry,omitempty" doc:"address of the schema registry; missing if off"`
	HTTPProduce    string   `json:"http_produce,omitempty" doc:"address that takes records by HTTP; missing if off"`
	LogDirs        []string `json:"log_dirs"`
	Partitions     int      `json:"partitions" doc:"replicas that this node keeps"`
	Bytes          int64    `json:"bytes" doc:"that they hold"`
	Millis         int64    `json:"ready_ms"`
}

// apacheReady is logged by a broker that has the environment of Apache's image, once it serves
// clients. Testcontainers' Kafka module waits for these words of Apache's log.
const apacheReady = "the broker is ready: Transitioning from RECOVERY to RUNNING"

// apacheStarted is logged with it. The module for Python waits for the first part with KRaft, and
// otherwise for the second, with any id.
const apacheStarted = "Kafka Server started: [KafkaServer id=%d] started"

func (a *app) serve() *cobra.Command {
	var set, formatNew []string
	var temp bool
	var nodes int
	return a.leaf(leaf{
		use: "serve [server.properties]", short: "Start a broker. Its data is in ./ottla-data by default.",
		example: "ottla serve\nottla serve server.properties --set log.dirs=/data\nottla serve --set listeners=PLAINTEXT://0.0.0.0:9092 --set advertised.listeners=PLAINTEXT://host:9092\nottla serve --temp --nodes 3",
		args:    cobra.MaximumNArgs(1), result: Greeting{},
		flags: func(f *pflag.FlagSet) {
			f.StringArrayVar(&set, "set", nil, "setting `key=value` that overrides the file and the environment; may be repeated")
			f.StringArrayVar(&formatNew, "format-new", nil, "a log `directory` whose disk was replaced by an empty one; may be repeated")
			f.StringArrayVar(&set, "override", nil, "alias of --set, as in kafka-server-start.sh")
			f.BoolVar(&temp, "temp", false, "a cluster for a test: on free ports, gone with its parent process; prints its addresses as one line of JSON")
			f.IntVar(&nodes, "nodes", 1, "`number` of nodes, with --temp")
		},
		run: func(ctx context.Context, args []string) error {
			ctx = initial.Context(ctx, a.Env, ottla.Version)
			switch {
			case temp && len(args)+len(formatNew) > 0:
				return usagef("--temp has its own directories and listeners, and reads no file: give settings with --set")
			case temp:
				return a.serveTemp(ctx, nodes, set)
			case nodes != 1:
				return usagef("--nodes needs --temp; for a cluster that keeps its data: ottla cluster start")
			}
			sources := ottla.Sources{Env: a.Env, Set: set}
			if len(args) > 0 {
				sources.File = args[0]
			}
			defer tuneRuntime()()
			_, available := sysinfo.Memory()
			defer limitRuntime(available)() // for the start, which loads the stored state
			log := a.logger(a.Terminal)
			b, err := ottla.Start(ctx, ottla.Config{Sources: &sources, FormatNew: formatNew, Logger: log})
			if err != nil && ctx.Err() != nil { // a requested stop is no failure, now as later
				a.announce(log, "stopped during the start", "cause", err)
				return nil
			}
			if err != nil {
				return err
			}
			if configured := b.Info().MemoryLimit; configured > 0 && (available == 0 || configured < available) {
				defer limitRuntime(configured)()
			}
			if a.env("KAFKA_PROCESS_ROLES") != "" && b.Info().Broker {
				log.Info(apacheReady, "status", fmt.Sprintf(apacheStarted, b.Info().NodeID))
			}
			err = errors.Join(a.greet(greeting(b)), a.out.Flush())
			if err == nil {
				err = a.awaitEnd(ctx, b, log)
			}
			if stopped := b.Close(); stopped != nil {
				return errors.Join(err, &stopError{stopped})
			}
			if err == nil {
				log.Info("stopped cleanly")
			}
			return err
		},
	})
}

// logger returns the log of the broker. It is text on a terminal, and JSON elsewhere. It begins
// at WARN if it is to be quiet, and otherwise at INFO.
func (a *app) logger(quiet bool) *slog.Logger {
	level := slog.LevelInfo
	if quiet {
		level = slog.LevelWarn
	}
	if a.verbose {
		level = slog.LevelDebug
	}
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: asText}
	if a.Terminal {
		return slog.New(slog.NewTextHandler(a.err, options))
	}
	return slog.New(slog.NewJSONHandler(a.err, options))
}

// asText makes strings of durations, errors and everything else with a String method, so that a
// field has the same type in every line. Otherwise the JSON handler writes a duration as a number,
// and an id as an array.
func asText(_ []string, a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case error:
		a.Value = slog.StringValue(v.Error())
	case slog.Level, time.Time: // of the line itself; the handler formats them
	case fmt.Stringer:
		a.Value = slog.StringValue(v.String())
	}
	return a
}

// awaitEnd waits until the operator stops the broker, or until it cannot go on.
func (a *app) awaitEnd(ctx context.Context, b *ottla.Broker, log *slog.Logger) error {
	select {
	case <-ctx.Done():
		a.announce(log, "stopping; press Ctrl-C again to stop immediately")
		return nil
	case <-b.Done():
		return b.Err()
	}
}

// announce logs a line at the level INFO. A terminal's log omits that level, so there it prints the
// message as a note.
func (a *app) announce(log *slog.Logger, message string, attributes ...any) {
	if a.Terminal {
		a.note("%s", message)
	} else {
		log.Info(message, attributes...)
	}
}

func greeting(b *ottla.Broker) Greeting {
	info := b.Info()
	g := Greeting{Version: ottla.Version, Kafka: kafkaVersion, Metadata: info.MetadataVersion.String(), ClusterID: info.ClusterID, NewCluster: info.Founded,
		NodeID: info.NodeID, Roles: []string{}, Listeners: []string{}, Console: b.ConsoleURL(), SchemaRegistry: b.SchemaRegistryURL(), LogDirs: info.LogDirs,
		HTTPProduce: b.HTTPProduceURL(), Partitions: info.Partitions, Bytes: info.Bytes, Millis: info.Took.Milliseconds()}
	if info.Broker {
		g.Roles = append(g.Roles, "broker")
	}
	if info.Controller {
		g.Roles = append(g.Roles, "controller")
	}
	for _, e := range info.Endpoints {
		g.Listeners = append(g.Listeners, e.String())
	}
	return g
}

func (a *app) greet(g Greeting) error {
	return a.showOne(g, number(g.NodeID), func(w io.Writer) {
		level := ""
		if g.Metadata != "" { // a controller may still wait for others
			level = ", metadata.version " + g.Metadata
		}
		fmt.Fprintf(w, "ottla %s · %s/%s · Kafka %s protocol%s\n", g.Version, runtime.GOOS, runtime.GOARCH, g.Kafka, level)
		writeTable(w, g.rows(), []bool{false, false, false, false})
		fmt.Fprintf(w, "ready in %s   next: %s · Ctrl-C stops, data stays\n", time.Duration(g.Millis)*time.Millisecond, a.nextCommand(g))
	})
}

// nextCommand returns a command to try, with the address of this broker if commands would look for
// it elsewhere.
func (a *app) nextCommand(g Greeting) string {
	command := "ottla topic create hello"
	if len(g.Listeners) == 0 {
		return "ottla serve, for a broker" // this is a controller
	}
	_, address, _ := strings.Cut(g.Listeners[0], "://")
	_, port, _ := net.SplitHostPort(address)
	_, defaultPort, _ := net.SplitHostPort(defaultBootstrap)
	if server := a.env("OTTLA_BOOTSTRAP_SERVER"); server == address || server == "" && port == defaultPort {
		return command
	}
	return command + " -b " + address
}

// rows returns the greeting's table: addresses, and where the data is.
func (g Greeting) rows() [][]string {
	var rows [][]string
	for i, l := range g.Listeners {
		protocol, address, _ := strings.Cut(l, "://")
		note := protocol
		if i == 0 && strings.HasPrefix(address, "127.") {
			note += ", this machine only (--set listeners=… to change)"
		}
		rows = append(rows, []string{"", map[bool]string{true: "clients"}[i == 0], address, note})
	}
	if g.Console != "" {
		rows = append(rows, []string{"", "console", g.Console, "metrics at /metrics, health at /readyz"})
	}
	if g.SchemaRegistry != "" {
		rows = append(rows, []string{"", "schemas", g.SchemaRegistry, "schema.registry.url for serializers"})
	}
	if g.HTTPProduce != "" {
		rows = append(rows, []string{"", "records", g.HTTPProduce, "POST /topics/NAME"})
	}
	state := "cluster " + g.ClusterID
	if g.NewCluster {
		state = "new cluster " + g.ClusterID
	} else if g.Partitions > 0 {
		state = fmt.Sprintf("%s, %s, of cluster %s", humanize.Plural(g.Partitions, "partition"), humanize.Bytes(g.Bytes), g.ClusterID)
	}
	return append(rows, []string{"", "data", strings.Join(g.LogDirs, ", "), fmt.Sprintf("%s, node %d = %s", state, g.NodeID, strings.Join(g.Roles, " + "))})
}
