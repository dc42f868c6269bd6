//go:build slow

package system

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
)

// Each fault lasts for its argument "for", and concerns the machines that "node" names.

func drawNodeFault(d *draw) string { return fmt.Sprintf("node=%s for=%v", d.node(), d.absence()) }

func drawOutage(d *draw) string {
	node := d.nodeOrGroup()
	several := node == "all" || node == "brokers"
	return fmt.Sprintf("node=%s for=%v", node, d.absence()) + when(several && d.chance(50), fmt.Sprint(" stagger=", d.between(0, 2*time.Second)))
}

func drawCrash(d *draw) string {
	return drawOutage(d) + when(d.chance(40), fmt.Sprint(" ops=", 1+d.IntN(pick(d, 10, 100))))
}

// stop shuts nodes down cleanly.
func stop(r *run, s step) {
	outage(r, s, func(m *machine) func() {
		m.stop()
		return func() {}
	})
}

// kill ends nodes as SIGKILL does.
func kill(r *run, s step) {
	outage(r, s, func(m *machine) func() {
		m.kill()
		return func() {}
	})
}

// cutPower ends nodes without resetting their connections. Their disks lose unsynced writes.
func cutPower(r *run, s step) {
	outage(r, s, func(m *machine) func() {
		reconnect, rng := r.isolate(m), s.rand()
		r.notePowerLoss()
		m.update(func() { m.killLocked(pick(rng, 0, rng.Float64()), rng) })
		return reconnect
	})
}

// powerCycle has a machine lose the writes that are not synced, also if its process has ended
// before. The caller holds the node down.
func (r *run) powerCycle(m *machine, s step) {
	rng := s.rand()
	r.notePowerLoss()
	m.update(func() {
		m.killLocked(1, nil)
		m.disk = m.disk.Crash(pick(rng, 0, rng.Float64()), rng)
	})
}

// outage ends nodes at the same moment, and holds them down. They return in random order, "stagger"
// apart. With "ops", the moment is the first node's ops-th change to its disk from now on.
func outage(r *run, s step, end func(*machine) (beforeRestart func())) {
	machines := slices.Clone(r.targets(s, "node"))
	s.rand().Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	if ops := s.int("ops"); ops > 0 {
		r.haltAt(machines[0], ops)
	}
	var all sync.WaitGroup
	for i, m := range machines {
		all.Go(func() {
			start := m.count(&m.faults.down)
			beforeRestart := end(m)
			settle := r.releaseAddress(m, s)
			m.update(func() { m.faults.tripwire = nil })
			r.logf("node %d is down", m.id)
			r.sleep(s.duration("for") + time.Duration(i)*s.duration("stagger"))
			beforeRestart()
			start()
			settle()
		})
	}
	all.Wait()
}

// haltAt waits until a node is about to make its n-th change to the disk, or for three seconds.
func (r *run) haltAt(m *machine, n int) {
	m.setTripwire(n, func(vfs.Op) bool { return true }).await(3 * time.Second)
}

// isolate cuts all links of a machine, those to the clients included.
func (r *run) isolate(m *machine) (heal func()) {
	links := []link{{m.host, clientHost}, {clientHost, m.host}}
	for _, other := range r.allMachines() {
		links = append(links, link{m.host, other.host}, link{other.host, m.host})
	}
	return r.net.cut(links)
}

// pause stands for SIGSTOP or a stalled virtual machine. The node's disk, store and network stand
// still. It acts on its old view before news can reach it.
//
// Its timers go on, since a bubble has one clock and cannot stop a goroutine. So the node decides
// during the pause what a stopped process decides when its timers fire together, and carries that
// out afterwards. One order never occurs: a request that is served after the pause and before a
// timer that was due, as by a controller that has yet to notice the loss of its majority. Package
// chaos sends real signals for that.
func pause(r *run, s step) {
	m := r.target(s)
	defer r.isolate(m)()
	resume := m.count(&m.faults.paused)
	r.logf("node %d is paused", m.id)
	r.sleep(s.duration("for"))
	resume()
	r.sleep(time.Duration(s.rand().IntN(50)) * time.Millisecond)
}

func drawCut(d *draw) string {
	if d.chance(45) { // a leader that is replaced, and does not know
		node := cmp.Or(when(d.registry && d.chance(50), "registry"), "leader:"+d.topicName())
		if slices.ContainsFunc(d.steps, func(s step) bool { return s.verb == "stand-by" }) && d.chance(50) {
			node = "internal:" + records.GroupTopic
		}
		return fmt.Sprintf("node=%s for=%v from=all", node, d.between(4*time.Second, 14*time.Second))
	}
	return drawNodeFault(d) + " from=" + pick(d, "all", "controllers", "brokers", d.node()) + pick(d, "", " way=in", " way=out")
}

// cut stops the traffic between a node and the nodes "from", in both directions or only the "way"
// in or out. Clients still reach the node.
func cut(r *run, s step) {
	m := r.target(s)
	var links []link
	for _, other := range r.targets(s, "from") {
		if other != m && s.text("way") != "in" {
			links = append(links, link{m.host, other.host})
		}
		if other != m && s.text("way") != "out" {
			links = append(links, link{other.host, m.host})
		}
	}
	defer r.net.cut(links)()
	r.logf("cut %v", links)
	r.sleep(s.duration("for"))
}

func drawCutLink(d *draw) string {
	if !d.follows {
		return ""
	}
	return drawMirrorSpan(d) + pick(d, "", "", " way=in", " way=out") + when(d.chance(30), " node="+d.node())
}

// cutLink stops the traffic between a cluster, or only its "node", and all other clusters, in both
// directions or only the "way" in or out.
func cutLink(r *run, s step) {
	own := r.machines
	if s.text("node") != "" {
		own = r.targets(s, "node")
	}
	var links []link
	for _, m := range own {
		for _, other := range r.allMachines() {
			if other.cluster != r.cluster && s.text("way") != "in" {
				links = append(links, link{m.host, other.host})
			}
			if other.cluster != r.cluster && s.text("way") != "out" {
				links = append(links, link{other.host, m.host})
			}
		}
	}
	defer r.net.cut(links)()
	r.sleep(s.duration("for"))
}

func drawLatency(d *draw) string {
	return fmt.Sprintf("%s rtt=%v", drawNodeFault(d), d.between(20*time.Millisecond, 300*time.Millisecond))
}

// addLatency adds "rtt" to the round trip between a node and all others.
func addLatency(r *run, s step) {
	m, delay := r.target(s), s.duration("rtt")/2
	for _, other := range r.machines {
		if other != m {
			r.net.addDelay(m.host, other.host, delay)
			defer r.net.addDelay(m.host, other.host, -delay)
		}
	}
	r.sleep(s.duration("for"))
}

func drawSlowDisk(d *draw) string {
	return drawNodeFault(d) + " delay=" + pick(d, "5ms", "50ms", "500ms")
}

// slowDisk adds "delay" to each operation that changes a node's disk.
func slowDisk(r *run, s step) {
	m := r.target(s)
	m.update(func() { m.faults.diskDelay += s.duration("delay") })
	r.sleep(s.duration("for"))
	m.update(func() { m.faults.diskDelay -= s.duration("delay") })
}

func drawFullDisk(d *draw) string {
	return fmt.Sprint(drawNodeFault(d), " free=", pick(d, 0, 3000, reservedBytes/2, reservedBytes+3000))
}

// fillDisk leaves "free" bytes on a node's disk.
func fillDisk(r *run, s step) {
	m := r.target(s)
	m.update(func() { m.faults.capacity = uint64(bytesOn(m.disk) + int64(s.int("free")) + 1) })
	r.sleep(s.duration("for"))
	m.update(func() { m.faults.capacity, m.faults.lastFull = 0, time.Now() })
}

// failDisk has a node's last log directory return EIO. A failed directory stays offline, so the
// node is restarted afterwards.
func failDisk(r *run, s step) {
	m := r.target(s)
	repair := m.count(&m.faults.failedDisk)
	r.logf("a disk of node %d fails", m.id)
	r.sleep(s.duration("for"))
	repair()
	m.kill()
}

func drawStoreFault(d *draw) string {
	return when(d.tiered, fmt.Sprintf("node=%s is=%s for=%v", d.nodeOrGroup(), pick(d, "unmounted", pick(d, storeFaultNames...)), d.span()))
}

// breakStore makes the object store what "is" says for some nodes: one of storeFaultNames.
func breakStore(r *run, s step) {
	fault := slices.Index(storeFaultNames, s.text("is"))
	for _, m := range r.targets(s, "node") {
		defer m.count(&m.faults.store[fault])()
	}
	r.sleep(s.duration("for"))
}

func drawSkew(d *draw) string {
	return fmt.Sprintf("by=%s for=%v", pick(d, "-24h", "-10s", "10s", "20m"), d.span())
}

// skewProducers sets the producers' clock off "by" some time, and then back. Segment rolls go by
// the timestamps of records, and so does retention if they are later than the arrival.
func skewProducers(r *run, s step) {
	add := func(d time.Duration) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.skew += d
	}
	add(s.duration("by"))
	r.sleep(s.duration("for"))
	add(-s.duration("by"))
}

func drawJump(d *draw) string { return "by=" + pick(d, "1m", "10m", "20m") }

// jumpClock restarts all nodes with their clocks advanced "by" some time. A bubble has one clock,
// which cannot be set, so the time passes while the nodes are down.
func jumpClock(r *run, s step) {
	for _, m := range r.allMachines() {
		defer m.count(&m.faults.down)()
		m.kill()
	}
	r.mu.Lock()
	r.jumpEnd = time.Now().Add(s.duration("by"))
	r.mu.Unlock()
	r.sleep(s.duration("by"))
}
