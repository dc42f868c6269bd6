//go:build linux

// Command load puts a load on a broker that speaks Kafka's protocol, ottla or Apache Kafka, and
// measures what its clients see and what it costs the broker. `make bench` runs it. The client does
// so little for each byte that the broker is the bottleneck: batches are encoded beforehand, and
// nobody looks into records. produce, fetch and ready find the leaders of a cluster's partitions
// when they start; for the others one broker must lead all partitions and coordinate all groups.
//
//	load produce    produce requests: as many as go, or at a fixed rate
//	load keyed      producers of a client library whose records go to all partitions
//	load fetch      consumers that catch up or follow
//	load e2e        how soon a consumer has what is produced
//	load create     many partitions: how soon they can be used, and what they cost
//	load conns      many connections that do next to nothing
//	load ready      how soon after its start a broker serves
//	load transactions  producers that commit each batch
//	load queue      a share group on one partition
//	load settle     how long a broker compacts a partition
//	load registry   the requests of serializers to a schema registry
//	load commit     many groups whose members commit
//	load rebalance  one large group that starts at once, and is then restarted member by member
//
//	load null       a broker that stores nothing: what this program can do; or with -dir, a probe
//	load floor      a node of a cluster that does only the unavoidable work of three replicas
//	load limits     what the machine can do
//	load sendfile   what a fetch can come to
//
// load COMMAND -h lists the flags. Each result is one JSON object a line on standard output. Exit
// status 1 says that there is no result, or that a client was told or found what it must not: an
// error, a record or an offset that was acknowledged and is not there, a partition with two owners.
//
// Read produce.go for how as much as possible is sent, schedule.go for how requests are sent when
// they are due, and conn.go for how little is done with the answers. Of groups, [classicMember] and
// [consumerMember] say how a member behaves, and [board] says when a group is stable.
//
// The figures that several results have:
//
//   - mb_s: bytes of record batches on the wire, in 10⁶ a second; in e2e it is bytes of values;
//   - p50_ms to max_ms: latencies, to three digits;
//   - broker_cpu_s: the user and system time of the processes -pid; broker_cores is that time by
//     the wall's;
//   - client_cores: the same of this program;
//   - other_cores: the same of everybody else on the machine, kernel threads included. Where it is
//     not small, times tell about the machine;
//   - machine_busy: the share of all processors' time that anybody used, from 0 to 1;
//   - machine_stolen: the part of that share which a virtual machine's host withheld;
//   - rss_mb, rss_anon_mb, rss_peak_mb: the memory of -pid at the end, in 10⁶ bytes. The peak is
//     since their start.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

var commands = map[string]func(ctx context.Context, args []string, out io.Writer) error{
	"produce": produces, "fetch": fetches, "e2e": endToEnd, "create": createsTopics, "conns": opens, "ready": readies, "transactions": transacts, "commit": commits, "rebalance": rebalances,
	"keyed": keyed, "registry": registries, "queue": queues, "settle": settles, "null": nulls, "floor": floors, "limits": limits, "sendfile": sendfiles, "send": sends,
}

func main() {
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		fmt.Fprintf(os.Stderr, "usage: load %s [flags]\n", strings.Join(slices.Sorted(maps.Keys(commands)), "|"))
		os.Exit(2)
	}
	if err := commands[os.Args[1]](context.Background(), os.Args[2:], os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "load %s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// flags are those of all commands.
type flags struct {
	*flag.FlagSet
	addr, topic, labels  string
	brokers              []string // the cluster's; addr is the first of them
	partitions, replicas int
	pids                 []int
	timeout              time.Duration
	tls                  *tls.Config // nil: the brokers do not talk TLS
}

func newFlags(name string, partitions int) *flags {
	f := &flags{FlagSet: flag.NewFlagSet("load "+name, flag.ContinueOnError)}
	f.StringVar(&f.addr, "addr", "127.0.0.1:9092", "brokers `host:port,…`; one alone leads all partitions and coordinates all groups")
	f.StringVar(&f.topic, "topic", "bench", "topic")
	f.StringVar(&f.labels, "labels", "", "space-separated key=value pairs copied to each result, such as broker, workload and round")
	f.IntVar(&f.partitions, "partitions", partitions, "partitions of the topic")
	f.IntVar(&f.replicas, "replicas", 1, "replicas of each partition, if the topic is made")
	f.Func("pid", "the brokers' processes, whose CPU and memory are reported: `id,…`", func(list string) error {
		for id := range strings.SplitSeq(list, ",") {
			pid, err := strconv.Atoi(id)
			if err != nil {
				return err
			}
			f.pids = append(f.pids, pid)
		}
		return nil
	})
	f.DurationVar(&f.timeout, "timeout", 15*time.Minute, "give up after this")
	f.Func("tls", "talk TLS, and trust the authority in this PEM `file`", func(path string) error {
		// Apache's JVM has no post-quantum key exchange, which would be Go's first choice.
		f.tls = &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}}
		text, err := os.ReadFile(path)
		if err == nil && !f.tls.RootCAs.AppendCertsFromPEM(text) {
			return errors.New("it has no certificate")
		}
		return err
	})
	return f
}

// context returns the context of a command: it ends after -timeout, and tells connect about -tls.
func (f *flags) context(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithValue(ctx, tlsKey{}, f.tls), f.timeout)
}

type tlsKey struct{}

func (f *flags) parse(args []string) error {
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.partitions < 1 || f.replicas < 1 {
		return errors.New("-partitions and -replicas must be above 0")
	}
	f.brokers = strings.Split(f.addr, ",")
	f.addr = f.brokers[0]
	return nil
}

// groupFlags are those of the commands that have groups.
type groupFlags struct {
	*flags
	protocol  string
	members   int
	heartbeat time.Duration
}

func newGroupFlags(name string, members, partitions int) *groupFlags {
	f := &groupFlags{flags: newFlags(name, partitions)}
	f.StringVar(&f.protocol, "protocol", "classic", "classic or consumer (KIP-848)")
	f.IntVar(&f.members, "members", members, "members of a group")
	f.DurationVar(&f.heartbeat, "heartbeat", 3*time.Second, "heartbeat.interval.ms of classic members; the coordinator sets that of consumer members")
	return f
}

func (f *groupFlags) parse(args []string) error {
	if err := f.flags.parse(args); err != nil {
		return err
	}
	if f.protocol != "classic" && f.protocol != "consumer" {
		return fmt.Errorf("-protocol %s: write classic or consumer", f.protocol)
	}
	if f.members < 1 || f.heartbeat <= 0 {
		return errors.New("-members and -heartbeat must be above 0")
	}
	return nil
}

// A result is one measurement.
type result map[string]any

// print writes the result as a line, numbers with five digits. suffix goes behind the label
// workload.
func (r result) print(out io.Writer, labels, suffix string) error {
	for _, kv := range strings.Fields(labels) {
		k, v, _ := strings.Cut(kv, "=")
		if k == "workload" {
			v += suffix
		}
		r[k] = v
	}
	for k, v := range r {
		if x, ok := v.(float64); ok {
			r[k], _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 5, 64), 64)
		}
	}
	return json.NewEncoder(out).Encode(r)
}
