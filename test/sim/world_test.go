//go:build slow

// Package sim runs whole clusters in one process, each in a testing/synctest bubble. Brokers and
// controllers run as in production, but on a network and on disks in memory that a test can break.
// It is made of tests only. Each test here is a script for one behaviour. The random workload is
// package system, below this one.
//
// A seed varies a script's delays and victims, but not which goroutine runs first. So a seed that
// failed may pass the next time: run it some hundred times (-seed N -seeds 1 -count 100) and report
// how often it fails. A failing test prints its seed.
package sim

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
	ottlanode "ottla/internal/node"
	"ottla/internal/objstore"
	"ottla/internal/record"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
	_ "ottla/test/assertions"
	"ottla/test/testenv"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "the first seed; 0: the found ones, and from 1 on")
	seedsFlag = flag.Uint64("seeds", 1, "how many seeds, from the first on")
	logFlag   = flag.Bool("log", false, "write the nodes' log to stderr")
	crashFlag = flag.Int("crashes", 40, "at how many of the file operations of a controller its power is cut, in a run of its own each; 0: at all")
)

// found are seeds of `make hunt` that have shown a fault.
var found = []uint64{4080}

// seeds calls run with each seed, in a subtest and a bubble of its own. `make simulation` asks for
// more of them than go test does. With -short the found ones are left out.
func seeds(t *testing.T, run func(t *testing.T, seed uint64)) {
	var all []uint64
	if *seedFlag == 0 && !testing.Short() {
		all = slices.Clone(found)
	}
	for i := range *seedsFlag {
		all = append(all, max(*seedFlag, 1)+i)
	}
	for _, seed := range all {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { run(t, seed) })
		})
	}
}

// errPower is the error of every disk operation while the power is off.
var errPower = errors.New("the power was cut")

// A world is a cluster of controllers and brokers, with the means to break it.
type world struct {
	t      *testing.T
	seed   uint64
	rng    *rand.Rand
	net    *memnet.Network
	dialer func(host string) transport.DialFunc // net.Dialer, unless a test wraps it
	nodes  []*node                              // controllers first

	store       objstore.Store // for remote storage; nil: there is none
	clusterID   string         // ottla.cluster.id; empty: the controllers agree on one
	factorUnset bool           // nodes do not set default.replication.factor=1
	made        []string       // topics whose creation was acknowledged
	log         testenv.Log    // warnings of all nodes
	remains     sync.WaitGroup // of processes that were killed
}

// A node is a machine. It has a disk, an address in the network, and a process while it is up.
type node struct {
	w          *world
	id         int
	controller bool
	combined   bool              // it is controller and broker
	settings   map[string]string // beside those that every node has
	formatNew  []string          // see Options in package node
	fs         *vfs.Mem
	process    *ottlanode.Node // nil while it is down
	killed     *atomic.Bool    // the process cannot reach anybody any more
	refused    atomic.Bool     // a firewall refuses its connections to brokers
	ops        atomic.Int64    // file operations since the node was made
	dark       atomic.Bool     // the power is off: the disk fails
	lost       chan struct{}   // closed when cutPowerAt cuts the power
	cut        chan struct{}   // closed once the network is cut as well

	adjust func(*ottlanode.Options) // changes the options of each start; may be nil
}

const clusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

func newWorld(t *testing.T, seed uint64, controllers, brokers int) *world {
	w := &world{clusterID: clusterID, t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, seed)), net: memnet.New()}
	w.dialer = func(host string) transport.DialFunc { return w.net.Dialer(host) }
	for id := 1; id <= controllers+brokers; id++ {
		n := &node{w: w, id: id, controller: id <= controllers, fs: emptyDisk(t)}
		n.countOperations()
		w.nodes = append(w.nodes, n)
	}
	for _, a := range w.nodes {
		for _, b := range w.nodes {
			if a.id < b.id {
				w.net.Delay(a.host(), b.host(), time.Duration(100+w.rng.IntN(900))*time.Microsecond)
			}
		}
	}
	return w
}

func (n *node) host() string { return fmt.Sprintf("node%d", n.id) }

func (n *node) address() string {
	if n.controller && !n.combined {
		return n.host() + ":9093"
	}
	return n.host() + ":9092"
}

func (w *world) controllers() []*node {
	var list []*node
	for _, n := range w.nodes {
		if n.controller {
			list = append(list, n)
		}
	}
	return list
}

func (w *world) brokers() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.controller && !n.combined })
}

// properties returns the node's server.properties.
func (n *node) properties() map[string]string {
	var voters []string
	for _, c := range n.w.controllers() {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", c.id, c.host()))
	}
	p := map[string]string{
		"node.id": fmt.Sprint(n.id), "process.roles": "broker", "ottla.cluster.id": n.w.clusterID,
		"controller.quorum.voters": strings.Join(voters, ","), "controller.listener.names": "CONTROLLER",
		"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
		"listeners":                      "PLAINTEXT://" + n.address(), "log.dirs": "/data", "ottla.console.listener": "",
		"offsets.topic.num.partitions": "1", "default.replication.factor": "1",
		"ottla.memory.limit":       "1073741824", // not the machine's
		"ottla.disk.reserve.bytes": "100000",     // each start of a new node writes half of it
	}
	switch {
	case n.combined:
		p["process.roles"], p["listeners"] = "broker,controller", "PLAINTEXT://"+n.address()+",CONTROLLER://"+n.host()+":9093"
	case n.controller:
		p["process.roles"], p["listeners"] = "controller", "CONTROLLER://"+n.address()
	}
	if n.w.factorUnset {
		delete(p, "default.replication.factor")
	}
	maps.Copy(p, n.settings)
	return p
}

// start starts the node's process with the data on its disk.
func (n *node) start(ctx context.Context) error {
	c, err := config.Parse(config.Sources{Properties: n.properties()})
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(&n.w.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if *logFlag {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", n.id)
	}
	killed, store := new(atomic.Bool), n.w.store
	if store != nil {
		store = reachable{store, func() bool { return !killed.Load() && !n.dark.Load() }}
	}
	options := ottlanode.Options{
		Config: c, FS: n.fs, Store: store, FormatNew: n.formatNew, Logger: logger, Registerer: prometheus.NewRegistry(),
		Listen: func(_ context.Context, _, address string) (net.Listener, error) { return n.w.net.Listen(address) },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if killed.Load() {
				return nil, syscall.ENETDOWN
			}
			if n.refused.Load() && strings.HasSuffix(address, ":9092") {
				return nil, syscall.ECONNREFUSED
			}
			return n.dial(ctx, network, address)
		},
	}
	if n.adjust != nil {
		n.adjust(&options)
	}
	process, err := ottlanode.Start(ctx, options)
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.id, err)
	}
	n.process, n.killed = process, killed
	return nil
}

// startWorld makes a world and starts it. It stops when the test ends.
func startWorld(t *testing.T, seed uint64, controllers, brokers int) *world {
	t.Helper()
	w := newWorld(t, seed, controllers, brokers)
	w.startAll()
	t.Cleanup(w.stopAll)
	return w
}

// startAll starts all nodes that are down, at the same time.
func (w *world) startAll() {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var wait sync.WaitGroup
	errs := make([]error, len(w.nodes))
	for i, n := range w.nodes {
		if n.process == nil {
			wait.Go(func() { errs[i] = n.start(ctx) })
		}
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		w.stopAll()
		w.t.Fatalf("seed %d: %v", w.seed, err)
	}
}

func (w *world) stopAll() {
	for i := len(w.nodes) - 1; i >= 0; i-- { // brokers first: they need a controller
		w.nodes[i].stop()
	}
	w.remains.Wait()
}

func (n *node) stop() {
	if n.process == nil {
		return
	}
	if err := n.process.Close(); err != nil && n.process.Err() == nil {
		n.w.t.Errorf("seed %d: stop node %d: %v", n.w.seed, n.id, err)
	}
	n.process = nil
}

// crash ends the node as a power cut does: its connections go dead, and its disk may lose
// what was not synced.
func (n *node) crash() {
	if n.lost != nil && n.dark.Load() {
		<-n.cut
	}
	n.dark.Store(true)
	disk := n.fs.Crash(n.w.rng.Float64(), n.w.rng)
	n.vanish()
	if n.process != nil {
		_ = n.process.Close() // its disk fails
	}
	n.isolate(false)
	n.process, n.fs, n.lost = nil, disk, nil
	n.dark.Store(false)
	n.countOperations()
}

// kill ends the node's process as SIGKILL does: its connections are reset, its ports refuse, and
// the machine keeps what the process has written.
func (n *node) kill() {
	disk := n.fs.Crash(1, nil)
	n.fs.Inject(func(vfs.Op) error { return errPower })
	n.killed.Store(true)
	n.w.net.Crash(n.host())
	process := n.process
	n.w.remains.Go(func() { _ = process.Close() }) // its disk fails
	n.process, n.fs = nil, disk
	n.countOperations()
}

// vanish drops all packets from and to the node. No connection is reset.
func (n *node) vanish() { n.isolate(true) }

// connectTimeout is Kafka's socket.connection.setup.timeout.ms. Outside of the simulation
// the dialer applies it.
const connectTimeout = 10 * time.Second

func (n *node) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return n.w.dialer(n.host())(ctx, network, address)
}

// isolate cuts or heals all links of a node.
func (n *node) isolate(cut bool) {
	for _, other := range n.w.nodes {
		if other != n && cut {
			n.w.net.Cut(n.host(), other.host())
		}
		if other != n && !cut {
			n.w.net.Heal(n.host(), other.host())
		}
	}
}

// countOperations counts the disk's operations, and makes them fail while the power is off.
func (n *node) countOperations() {
	n.fs.Inject(func(vfs.Op) error {
		n.ops.Add(1)
		if n.dark.Load() {
			return errPower
		}
		return nil
	})
}

// cutPowerAt cuts the power at the node's file operation with number at. callOff cancels that.
func (n *node) cutPowerAt(at int64) (callOff func()) {
	lost, cut, off := make(chan struct{}), make(chan struct{}), make(chan struct{})
	n.lost, n.cut = lost, cut
	n.fs.Inject(func(vfs.Op) error {
		if n.ops.Add(1) == at {
			n.dark.Store(true)
			close(lost)
		}
		if n.dark.Load() {
			return errPower
		}
		return nil
	})
	go func() {
		defer close(cut)
		select {
		case <-lost:
			n.vanish()
		case <-off:
		}
	}()
	return func() {
		close(off)
		<-cut
	}
}

// createTopic asks a broker to create a topic until that is acknowledged.
func (w *world) createTopic(through *node, name string) {
	w.t.Helper()
	req := createTopicOf(name, 2, 1)
	deadline := time.Now().Add(2 * time.Minute)
	var last error
	for time.Now().Before(deadline) {
		resp, err := w.askFor(15*time.Second, through, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		}
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) { // by an earlier try
			w.made = append(w.made, name)
			return
		}
		last = err
		time.Sleep(100 * time.Millisecond)
	}
	if *logFlag {
		stacks := make([]byte, 16<<20)
		os.Stderr.Write(stacks[:runtime.Stack(stacks, true)])
	}
	w.t.Fatalf("seed %d: topic %s was not created through node %d within two minutes: %v", w.seed, name, through.id, last)
}

// topicsOf returns the topics that a broker knows.
func (w *world) topicsOf(n *node) map[string]bool {
	w.t.Helper()
	resp, err := w.askFor(10*time.Second, n, metadataOf())
	if err != nil {
		w.t.Fatalf("seed %d: metadata of node %d: %v", w.seed, n.id, err)
	}
	names := make(map[string]bool)
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		names[*t.Topic] = t.ErrorCode == 0
	}
	return names
}

// heal repairs all links, starts the nodes that are down, and waits until every broker knows all
// acknowledged topics.
func (w *world) heal() {
	w.t.Helper()
	for _, n := range w.nodes {
		n.isolate(false)
	}
	w.startAll()
	deadline := time.Now().Add(time.Minute)
	for _, n := range w.brokers() {
		for {
			missing := w.missing(n)
			if missing == "" {
				break
			}
			if time.Now().After(deadline) {
				w.t.Fatalf("seed %d: node %d does not know topic %s, whose creation was confirmed", w.seed, n.id, missing)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	time.Sleep(5 * time.Second)
}

func (w *world) missing(n *node) string {
	known := w.topicsOf(n)
	for _, name := range w.made {
		if !known[name] {
			return name
		}
	}
	return ""
}

// compareLogs stops all nodes and checks that each one's metadata log is a prefix of the longest.
func (w *world) compareLogs() {
	w.t.Helper()
	w.stopAll()
	longest, whose := []byte(nil), 0
	logs := make(map[int][]byte)
	for _, n := range w.nodes {
		n.fs.Inject(nil)
		logs[n.id] = w.metadataLog(n)
		if len(logs[n.id]) > len(longest) {
			longest, whose = logs[n.id], n.id
		}
	}
	for id, log := range logs {
		if !bytes.HasPrefix(longest, log) {
			w.t.Errorf("seed %d: the metadata logs of nodes %d and %d differ at byte %d", w.seed, id, whose, firstDifference(longest, log))
		}
	}
	if len(longest) == 0 {
		w.t.Errorf("seed %d: no node has a metadata log", w.seed)
	}
}

func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

// metadataLog returns the contents of a node's metadata log, after it has checked every batch.
func (w *world) metadataLog(n *node) []byte {
	w.t.Helper()
	const dir = "/data/__cluster_metadata-0"
	entries, err := n.fs.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.t.Fatal(err)
	}
	var log []byte
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".log") {
			continue
		}
		b, err := vfs.ReadFile(n.fs, filepath.Join(dir, e.Name()))
		if err != nil {
			w.t.Fatal(err)
		}
		log = append(log, b...)
	}
	for at := 0; at < len(log); {
		h, err := record.ParseHeader(log[at:])
		if err != nil {
			w.t.Fatalf("seed %d: metadata log of node %d at byte %d: %v", w.seed, n.id, at, err)
		}
		if err := record.CheckCRC(log[at:]); err != nil {
			w.t.Fatalf("seed %d: metadata log of node %d at byte %d: %v", w.seed, n.id, at, err)
		}
		at += h.Size()
	}
	return log
}

// startAllBut starts all nodes. If the victim loses its power before the others are up, it is
// started again, because the first start of a quorum needs all voters.
func (w *world) startAllBut(victim *node) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var others, all sync.WaitGroup
	errs := make([]error, len(w.nodes))
	for i, n := range w.nodes {
		if n != victim {
			others.Go(func() { errs[i] = n.start(ctx) })
		}
	}
	up := make(chan struct{})
	all.Go(func() {
		others.Wait()
		close(up)
	})
	all.Go(func() {
		lost := victim.lost
		err := victim.start(ctx)
		select {
		case <-lost:
			victim.crash()
			err = victim.start(ctx)
		case <-up:
		}
		errs[victim.id-1] = err
	})
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		w.stopAll()
		w.t.Fatalf("seed %d: %v", w.seed, err)
	}
}
