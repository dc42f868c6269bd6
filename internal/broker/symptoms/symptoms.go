// Package symptoms finds the signs of a sick broker that the controller cannot see: a disk of this
// one is stalled or full, a leader is silent, a follower is slow. The heartbeats carry them, and
// the controller decides whom to demote. If that is this broker, the [Monitor] disconnects the
// clients that would otherwise wait for it.
package symptoms

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/peak"
	"ottla/internal/base/sleep"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

const (
	// interval is the time between two checks, and between heartbeats that have urgent symptoms.
	interval = 200 * time.Millisecond
	// loneInterval replaces it while there is no other broker. No demotion waits for a check then.
	loneInterval = time.Second
	// releaseFor is how long after a demotion blocked clients are disconnected. By then the
	// metadata has arrived. A client that blocks later has no other leader to go to.
	releaseFor = time.Second
)

// Options say which broker to monitor.
type Options struct {
	View   *view.View
	Dirs   *logdirs.Set
	Server *transport.Server
	// MetadataIsFull reports whether a write to the metadata log waits for free space.
	MetadataIsFull func() bool
	// Heartbeat has one sent soon. It must not block.
	Heartbeat func()
	// StallsChanged is called when a disk stalls or recovers. It must not block.
	StallsChanged func()
	Logger        *slog.Logger
}

// A Monitor knows the symptoms of a broker, and the controller's verdict. Many goroutines use it.
type Monitor struct {
	o        Options
	symptoms atomic.Pointer[protocol.Symptoms]
	verdict  atomic.Pointer[verdict]
	isolated atomic.Bool
	stalled  atomic.Pointer[[]string] // see StalledDirs

	shortenedFetch atomic.Bool // since the last check
}

// A verdict is the cluster's demotion, and when this broker learned of it.
type verdict struct {
	protocol.Demotion
	since time.Time
}

// NewMonitor returns a monitor that has no symptoms before Run.
func NewMonitor(o Options) *Monitor {
	m := &Monitor{o: o}
	m.symptoms.Store(new(protocol.Symptoms))
	m.verdict.Store(new(verdict))
	m.stalled.Store(new([]string))
	return m
}

// Symptoms returns those of the last check. The caller must not change their slices.
func (m *Monitor) Symptoms() protocol.Symptoms {
	s := *m.symptoms.Load()
	s.IntervalMs = m.o.View.Static.Duration("broker.heartbeat.interval.ms").Milliseconds()
	s.KeepsSession = m.o.View.Static.IsSet("broker.session.timeout.ms")
	return s
}

// StalledDirs returns the paths of the log directories whose disk was stalled at the last check.
// Unlike the symptoms, they are also known on a lone broker. The caller must not change them.
func (m *Monitor) StalledDirs() []string { return *m.stalled.Load() }

// NoteShortenedFetch says that a consumer gets fewer partitions than it could, because responses
// keep too many segments open. The next check disconnects the slow readers.
func (m *Monitor) NoteShortenedFetch() { m.shortenedFetch.Store(true) }

// Demotion returns the cluster's demotion as of the last heartbeat.
func (m *Monitor) Demotion() protocol.Demotion { return m.verdict.Load().Demotion }

// IsIsolated reports whether the broker is demoted and cannot follow the metadata. It would name
// itself as a leader, so it must serve no client.
func (m *Monitor) IsIsolated() bool { return m.isolated.Load() }

// Decided takes in the controller's response to a heartbeat. Only one goroutine may call it.
func (m *Monitor) Decided(d protocol.Demotion, fenced bool) {
	if d != m.Demotion() {
		m.verdict.Store(&verdict{d, time.Now()})
	}
	isolated := (fenced || d.Cause != "" && d.BrokerID == m.o.View.NodeID) && m.symptoms.Load().BlocksMetadata()
	if was := m.isolated.Swap(isolated); isolated && !was {
		m.o.Logger.Warn("this broker is demoted and cannot write its metadata log: disconnecting clients until it can", "dir", m.o.Dirs.Metadata().Path())
		m.o.Server.Disconnect(protocol.OnBroker, "the broker's metadata is stale")
	}
	m.releaseClients()
}

// releaseClients disconnects the clients whose request waits for a stalled disk, once others lead
// its partitions. A write cannot be interrupted, so they would wait for their own timeout.
func (m *Monitor) releaseClients() {
	v := m.verdict.Load()
	if v.Cause == protocol.CauseDiskStalled && v.BrokerID == m.o.View.NodeID && time.Since(v.since) < releaseFor {
		m.o.Server.DisconnectBlocked(interval, "a disk is stalled, and other brokers lead its partitions now")
	}
}

// Run checks for symptoms until ctx ends. Until there is another broker it only checks the disks,
// and tells the controller nothing.
func (m *Monitor) Run(ctx context.Context, replicas *replica.Set) error {
	var probes sync.WaitGroup
	defer probes.Wait()
	var disks []*disk
	for _, d := range m.o.Dirs.All() {
		disks = append(disks, newDisk(d, m.o.Dirs.Files(d.Path()), &probes, m.o.Logger))
	}
	for !m.awaitPeer(ctx) && ctx.Err() == nil {
		m.checkDisks(disks, replicas)
	}
	var diskWait peak.Duration
	for sleep.For(ctx, interval) == nil {
		m.checkDisks(disks, replicas)
		s, now := &protocol.Symptoms{Silent: replicas.SilentLeaders()}, time.Now()
		urgent := len(s.Silent) > 0
		for _, d := range disks {
			diskWait.Observe(time.Duration(d.stuck())*interval, now)
			s.Dirs = m.appendIfSick(s.Dirs, d)
			urgent = urgent || d.stuck() > 0 // the controller compares the brokers' disks
		}
		if e := replicas.Eviction(); e != nil && e.IsSlow {
			s.Slow = []int32{e.Broker}
		}
		s.DiskWaitMs = diskWait.At(now).Milliseconds()
		if was := m.symptoms.Swap(s); urgent || s.BlocksMetadata() || differ(was, s) {
			m.o.Heartbeat()
		}
		if !s.BlocksMetadata() { // also if no controller responds
			m.isolated.Store(false)
		}
	}
	return ctx.Err()
}

func (m *Monitor) checkDisks(disks []*disk, replicas *replica.Set) {
	var stalled []string
	for _, d := range disks {
		d.check()
		replicas.SetStalled(d.dir.Path(), d.isStalled())
		if d.isStalled() {
			stalled = append(stalled, d.dir.Path())
		}
		if d.dir.Full() {
			m.o.Server.DisconnectSlowReaders("a log directory is full")
		}
	}
	if was := m.stalled.Swap(&stalled); !slices.Equal(*was, stalled) {
		m.o.StallsChanged()
	}
	if m.shortenedFetch.Swap(false) || m.o.Dirs.Segments.HasWaitingWriters() {
		m.o.Server.DisconnectSlowReaders("too many segments are open (ulimit -n)")
	}
}

// awaitPeer waits up to loneInterval for another broker, and reports whether there is one.
func (m *Monitor) awaitPeer(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, loneInterval)
	defer cancel()
	return m.o.View.Await(ctx, m.hasPeer) == nil
}

func (m *Monitor) hasPeer(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if b.ID != m.o.View.NodeID {
			return true
		}
	}
	return false
}

// appendIfSick adds a directory that takes no writes. One that blocks the metadata comes first,
// since the controller goes by the first.
func (m *Monitor) appendIfSick(dirs []protocol.SickDir, d *disk) []protocol.SickDir {
	sick, hasMetadata := protocol.SickDir{ID: d.dir.ID(), Path: d.dir.Path()}, d.dir == m.o.Dirs.Metadata()
	if d.isStalled() {
		sick.StalledMs = int64(d.stuck()) * interval.Milliseconds()
	}
	sick.BlocksMetadata = hasMetadata && (d.writes.isStalled() || m.o.MetadataIsFull())
	switch {
	case sick.BlocksMetadata:
		return slices.Insert(dirs, 0, sick)
	case d.dir.Err() == nil && (d.isStalled() || d.dir.Full()):
		return append(dirs, sick)
	}
	return dirs
}

func differ(a, b *protocol.Symptoms) bool {
	return !slices.Equal(a.Dirs, b.Dirs) || !slices.Equal(a.Silent, b.Silent) || !slices.Equal(a.Slow, b.Slow)
}
