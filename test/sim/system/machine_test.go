//go:build slow

package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	ottlanode "ottla/internal/node"
	"ottla/internal/observe/health"
)

// errKilled is what the remains of a killed process get from their disk, network and store.
var errKilled = errors.New("the process was killed")

// A machine runs one node, and restarts it like a service manager unless a step holds it down. Any
// number of steps may act on a machine at once.
type machine struct {
	cluster *cluster
	id      int32
	host    string
	// unquarantined has the paths of truncated segments that are about to be deleted instead.
	unquarantined sync.Map
	reads         atomic.Int32 // of files, that have begun and not ended

	mu       sync.Mutex
	changed  *sync.Cond
	disk     *vfs.Mem
	process  *process // nil while the node is down
	faults   machineFaults
	failing  []*failingOps
	probes   []*diskProbe
	preempts []*preemption
	unsynced []failedSync
	newDisks []string // log directories for --format-new, until a start succeeds
	failures int      // processes that ended by themselves
	lastErr  error    // why the last of them did
	off      bool     // the run is over
	// stoppedCleanly is set if the last process has shut down without an error.
	stoppedCleanly bool
	// segmentDamage is all that steps have done so far, repaired or not.
	segmentDamage []segmentDamage
	// reversedDirs has log.dirs list the directory of the metadata log last.
	reversedDirs bool
}

// machineFaults are what steps currently do to a machine. The counts are of steps.
type machineFaults struct {
	down, paused int
	staleName    int           // its name leads to an address that it had before
	failedDisk   int           // the last log directory returns EIO
	stalledDisk  int           // changes to the last log directory wait, and so do uncached reads
	stalledReads int           // a stalled disk blocks all reads, as if none were cached
	cachedWrites int           // the page cache takes the writes to a stalled disk
	readDelay    time.Duration // of each read
	diskDelay    time.Duration // of each write and sync
	capacity     uint64        // of the disk in bytes; 0 is unbounded
	lastFull     time.Time     // when the capacity was last lifted
	store        [storeFaults]int
	catalog      [catalogFaults]int
	tripwire     *tripwire
}

// A tripwire halts a process at one of its next changes to the disk, so that a step can kill it in
// the middle of a sequence of file operations.
type tripwire struct {
	left    int // changes that still pass
	counts  func(vfs.Op) bool
	tripped chan struct{}
}

// setTripwire halts the process at the n-th of its next changes for which counts is true.
func (m *machine) setTripwire(n int, counts func(vfs.Op) bool) *tripwire {
	wire := &tripwire{left: n, counts: counts, tripped: make(chan struct{})}
	m.update(func() { m.faults.tripwire = wire })
	return wire
}

// await waits until the process has halted, or for at most limit.
func (w *tripwire) await(limit time.Duration) {
	select {
	case <-w.tripped:
	case <-time.After(limit):
	}
}

// A process is one life of a node. A goroutine cannot be killed, so a killed process loses its
// disk, network and store instead, and shuts down unobserved.
type process struct {
	ctx  context.Context // ends when the process is to stop
	stop context.CancelFunc
	// metrics has those of the node, if the cluster asks for them.
	metrics *prometheus.Registry
	// Guarded by machine.mu.
	node   *ottlanode.Node // nil until the start has succeeded
	killed bool
	// stalled is set once it has warned of a stalled disk. Then it may disconnect clients.
	stalled atomic.Bool
}

func newMachine(c *cluster, id int32) *machine {
	m := &machine{cluster: c, id: id, host: fmt.Sprint(c.hostPrefix(), id)}
	m.changed = sync.NewCond(&m.mu)
	m.disk = m.blankDisk()
	return m
}

func (m *machine) isBroker() bool { return int(m.id) <= m.cluster.brokers }
func (m *machine) isVoter() bool  { return slices.Contains(m.cluster.voters(), m) }

// logDirs returns the node's log directories. The first also holds the metadata log.
func (m *machine) logDirs() []string {
	if m.isBroker() && m.cluster.disks > 1 {
		return []string{"/a", "/b"}
	}
	return []string{"/a"}
}

func (m *machine) blankDisk() *vfs.Mem {
	disk := vfs.NewMem()
	for _, dir := range m.logDirs() {
		must(disk.MkdirAll(dir, 0o755))
	}
	must(disk.SyncDir("/"))
	return disk
}

// update changes the machine's state under its lock.
func (m *machine) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	m.disk.SetCapacity(m.faults.capacity)
	if f := m.faults; f.failedDisk > 0 || f.capacity > 0 || f.store != [storeFaults]int{} {
		m.cluster.storageFailed.Store(true)
	}
	m.changed.Broadcast()
}

// count raises one of the counts in m.faults until undo is called.
func (m *machine) count(fault *int) (undo func()) {
	m.update(func() { *fault++ })
	return func() { m.update(func() { *fault-- }) }
}

// supervise starts a process whenever the node should be up and is not.
func (m *machine) supervise() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for !m.off {
		if m.process != nil || m.faults.down > 0 {
			m.changed.Wait()
			continue
		}
		p := &process{metrics: prometheus.NewRegistry()}
		p.ctx, p.stop = context.WithCancel(context.Background())
		m.process = p
		options, disk := m.optionsLocked(p), m.disk
		m.cluster.running.Go(func() { m.live(p, options, disk) })
	}
}

func (m *machine) optionsLocked(p *process) ottlanode.Options {
	settings, err := config.Parse(config.Sources{Properties: m.cluster.properties(m)})
	must(err)
	disk := m.disk
	disk.Inject(func(op vfs.Op) error { return m.beforeDiskOp(p, disk, op) })
	dial := m.cluster.net.dialer(m.host)
	var registerer prometheus.Registerer
	if m.cluster.metrics {
		registerer = p.metrics
	}
	return ottlanode.Options{
		Registerer: registerer, Preempt: m.preempt, Tables: m.tableEngine(p),
		Config: settings, FS: watchedDisk{disk, m}, FormatNew: m.newDisks, Store: newMountedStore(m, p), Logger: m.logger(p),
		Listen: func(_ context.Context, _, address string) (net.Listener, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if p.killed {
				return nil, errKilled
			}
			return m.cluster.net.Listen(address)
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if m.isKilled(p) {
				return nil, errKilled
			}
			dial, target := dial, address
			if wrong, ok := m.cluster.net.misrouted.Load(address); ok && address != m.host+":9092" {
				dial, target = m.cluster.net.tappedDialer(m.host, wrong.(misrouting).tap), wrong.(misrouting).to
			}
			conn, err := dial(ctx, network, target)
			if err == nil && m.isKilled(p) {
				return nil, errors.Join(errKilled, conn.Close())
			}
			if err == nil && !strings.HasPrefix(address, m.cluster.hostPrefix()) {
				conn = &tappedConn{m.cluster.disguiseSource(conn), m.checkSourceRequest}
			}
			return conn, err
		},
	}
}

// live runs a process until it is stopped, is killed or fails.
func (m *machine) live(p *process, options ottlanode.Options, disk *vfs.Mem) {
	defer p.stop()
	node, err := ottlanode.Start(p.ctx, options)
	if err == nil {
		m.update(func() {
			if p.node = node; !p.killed {
				m.newDisks = nil
			}
		})
		select {
		case <-p.ctx.Done():
		case <-node.Done():
		}
		err = errors.Join(node.Err(), node.Close())
	}
	m.checkReleased(p, disk, err)
	if p.ctx.Err() == nil {
		m.cluster.logf("node %d ended by itself: %v", m.id, err)
		m.update(func() { m.failures, m.lastErr = m.failures+1, err })
		_ = sleep.For(p.ctx, time.Second) // the service manager's pause, which a step may cut short
	}
	m.update(func() {
		if m.process == p {
			m.killLocked(1, nil) // whatever the process has left open
			m.stoppedCleanly = err == nil
		}
	})
}

// stop has the process shut down cleanly, and waits until it has ended. The caller holds the node
// down.
func (m *machine) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.process != nil {
		m.process.stop()
		m.changed.Wait()
	}
}

// kill ends the process as SIGKILL does: connections are reset, and the disk keeps all writes.
func (m *machine) kill() { m.update(func() { m.killLocked(1, nil) }) }

// killLocked ends the process, if there is one. Each unsynced write survives with probability keep.
func (m *machine) killLocked(keep float64, rng *rand.Rand) {
	p := m.process
	if p == nil {
		return
	}
	p.killed, m.stoppedCleanly = true, false
	m.cluster.net.Crash(m.host)
	if m.process = nil; keep < 1 {
		m.disk = m.disk.Crash(keep, rng)
	} else {
		m.disk = m.disk.Kill() // a later power cut still loses what is not synced by then
	}
	p.stop()
}

func (m *machine) switchOff() {
	m.update(func() {
		m.off = true
		m.killLocked(1, nil)
	})
}

func (m *machine) isKilled(p *process) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return p.killed
}

// currentProcess returns the process of the node, or nil if it is down.
func (m *machine) currentProcess() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process
}

// isServing reports whether a process has started, and has neither failed nor been told to end.
func (m *machine) isServing(p *process) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return p != nil && p.ctx.Err() == nil && p.node != nil && p.node.Err() == nil
}

// node returns the running node, or nil if it is down or still starting.
func (m *machine) node() *ottlanode.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == nil {
		return nil
	}
	return m.process.node
}

// snapshot returns a copy of the disk, which no fault affects.
func (m *machine) snapshot() *vfs.Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.Kill()
}

// directoryID returns the id of the directory that holds the node's metadata log.
func (m *machine) directoryID() (uuid.UUID, error) {
	text, err := vfs.ReadFile(m.snapshot(), m.logDirs()[0]+"/meta.properties")
	if err != nil {
		return uuid.Zero, err
	}
	return uuid.Parse(args(strings.Fields(string(text))).text("directory.id"))
}

// problems returns what the node's health check reports.
func (m *machine) problems() []health.Problem {
	if node := m.node(); node != nil {
		return node.Problems()
	}
	return nil
}

// proceed blocks while the machine is paused, and returns its faults. It returns errKilled to a
// killed process.
func (m *machine) proceed(p *process) (machineFaults, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.faults.paused > 0 && !p.killed {
		m.changed.Wait()
	}
	if p.killed {
		return machineFaults{}, errKilled
	}
	return m.faults, nil
}

// beforeDiskOp applies the machine's faults to a file operation of a process.
func (m *machine) beforeDiskOp(p *process, disk *vfs.Mem, op vfs.Op) error {
	if op.Kind == vfs.OpRead || op.Kind == vfs.OpPrefetch {
		m.reads.Add(1)
		defer m.reads.Add(-1)
	}
	faults, err := m.proceed(p)
	if err != nil {
		return err
	}
	if dirs := m.logDirs(); faults.failedDisk > 0 && isIn(op.Path, dirs[len(dirs)-1]) {
		return syscall.EIO
	}
	m.checkNotRetried(disk, op)
	delay := faults.diskDelay
	switch op.Kind {
	case vfs.OpSync, vfs.OpSyncDir:
		if op.Bytes > 0 { // commits of the journal overlap, and end in any order
			delay -= delay * time.Duration(op.Count%4) / 4
		}
		delay += m.cluster.fsync
	case vfs.OpWrite, vfs.OpWriteback, vfs.OpRename, vfs.OpRemove, vfs.OpTruncate:
	case vfs.OpRead, vfs.OpPrefetch:
		if (op.Kind == vfs.OpPrefetch || faults.stalledReads > 0) && faults.stalledDisk > 0 {
			m.awaitDisk(p, op.Path)
		}
		if faults.readDelay > 0 {
			_ = sleep.For(context.Background(), faults.readDelay) // this context does not end
		}
		return nil
	default:
		return m.injectedError(disk, op.Kind, op.Path)
	}
	if faults.stalledDisk > 0 && (op.Kind != vfs.OpWrite || faults.cachedWrites == 0) {
		m.awaitDisk(p, op.Path)
	}
	if delay > 0 {
		_ = sleep.For(context.Background(), delay) // this context does not end
	}
	if faults.tripwire != nil {
		m.trip(p, faults.tripwire, op)
	}
	// The disk may have been full when the copy was tried, some operations and fsyncs before the
	// truncation.
	if faults, err = m.proceed(p); err == nil {
		m.runProbes()
		err = m.injectedError(disk, op.Kind, op.Path)
	}
	if err == nil && op.Kind == vfs.OpTruncate && strings.HasSuffix(op.Path, ".log") && faults.capacity == 0 && !m.refusesSpace() &&
		time.Since(faults.lastFull) > 10*(delay+m.cluster.fsync) {
		m.checkQuarantined(disk.Kill(), op.Path, op.Off)
	}
	return err
}

// awaitDisk blocks while a file is in a log directory that stalls.
func (m *machine) awaitDisk(p *process, name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dirs := m.logDirs(); m.faults.stalledDisk > 0 && isIn(name, dirs[len(dirs)-1]) && !p.killed; {
		m.changed.Wait()
	}
}

// trip counts a change to the disk. From the last one on, it blocks until the wire is removed.
func (m *machine) trip(p *process, wire *tripwire, op vfs.Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if wire.counts(op) {
		if wire.left--; wire.left == 0 {
			close(wire.tripped)
		}
	}
	for wire.left <= 0 && m.faults.tripwire == wire && !p.killed {
		m.changed.Wait()
	}
}

var unloaded = regexp.MustCompile(`log directory is offline.*load log directory.*out of disk space or file descriptors`)

// logger returns a logger that writes the warnings of a living process to the trace.
func (m *machine) logger(p *process) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}
	if *logFlag {
		options.Level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
		if !m.isKilled(p) {
			m.cluster.logf("node %d %s", m.id, line)
		}
		if bytes.Contains(line, []byte("logger=events")) { // they repeat other lines, and name many topics
			return
		}
		if bytes.Contains(line, []byte("a disk is stalled")) {
			p.stalled.Store(true)
		}
		if unloaded.Match(line) { // the administrator restarts it, as docs/howto/disks.md says
			time.AfterFunc(time.Second, p.stop)
		}
		if bytes.HasPrefix(line, []byte("level=WARN")) || bytes.HasPrefix(line, []byte("level=ERROR")) {
			m.cluster.warned(string(line))
		}
	}), options))
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

// must panics on an error that only a mistake in this test can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
