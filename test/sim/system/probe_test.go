//go:build slow

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/base/vfs"
)

// A crash shows a fault of durability only if it comes at the right moment, and to all replicas
// that have the record. A probe needs neither. It cuts the power of copies of all disks, and counts
// what recovery finds there, while the cluster goes on.

// A diskProbe has the power cut checked before some changes to a machine's disk.
type diskProbe struct {
	run *run
	// isDue is called under the machine's lock, with the number of the change from 1 on.
	isDue   func(change int) bool
	changes int // guarded by machine.mu
}

func drawProbe(d *draw) string {
	return fmt.Sprintf("node=%s for=%v ops=%d", d.node(), d.span(), pick(d, 211, 499))
}

// probeDisks calls checkPowerCut before each "ops"-th change to the disk of a node, and at its end.
func probeDisks(r *run, s step) {
	every := s.int("ops")
	defer r.probe(r.target(s), func(change int) bool { return change%every == 0 })()
	r.sleep(s.duration("for"))
	r.checkPowerCut(0)
}

// probe gives a machine a diskProbe until remove is called.
func (r *run) probe(m *machine, isDue func(change int) bool) (remove func()) {
	probe := &diskProbe{run: r, isDue: isDue}
	m.update(func() { m.probes = append(m.probes, probe) })
	return func() {
		m.update(func() { m.probes = slices.DeleteFunc(m.probes, func(other *diskProbe) bool { return other == probe }) })
	}
}

// runProbes is called before each change to the disk.
func (m *machine) runProbes() {
	var due []diskProbe
	m.mu.Lock()
	for _, p := range m.probes {
		if p.changes++; p.isDue(p.changes) {
			due = append(due, *p)
		}
	}
	m.mu.Unlock()
	for _, p := range due {
		p.run.checkPowerCut(uint64(p.changes))
	}
}

// checkPowerCut fails the run unless min.insync.replicas disks would have each acknowledged record
// if all power failed now. seed decides which unsynced writes survive. No time passes meanwhile.
func (r *run) checkPowerCut(seed uint64) {
	if r.ctx.Err() != nil || r.history.isBeyondBudget() {
		return
	}
	rng, acknowledged := rand.New(rand.NewPCG(seed, 0)), r.history.acknowledged()
	keep, disks := pick(rng, 0, 0, 0.5, 1), make([]*vfs.Mem, r.brokers)
	for i, m := range r.machines[:r.brokers] {
		m.update(func() { disks[i] = m.disk.Crash(keep, rng) })
	}
	recovered := make([]recoveredDisk, r.brokers)
	for i, disk := range disks {
		recovered[i] = r.recoverDisk(r.machines[i], disk)
	}
	if v := get(r.history, func() *violation { return r.checkCopies(acknowledged, recovered) }); v != nil {
		r.fail(v.kind, "if the power failed now, and %v of the unsynced writes survived: %s", keep, v.detail)
	}
}

// acknowledged returns the records for which a producer has got a response to acks=all.
func (h *history) acknowledged() (all []*entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.partitions {
		for _, e := range p.entries {
			if e.offset >= 0 && e.idempotent && e.origin == nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// checkCopies finds a record that too few disks have, and corruption on a disk that nothing has
// damaged. The history is locked.
func (r *run) checkCopies(acknowledged []*entry, disks []recoveredDisk) *violation {
	h, now := r.history, time.Now()
	for i, disk := range disks {
		if disk.err != nil && !h.damaged {
			return violationf("stuck", "no disk was damaged, but node %d would not start: %v", i+1, disk.err)
		}
		if at := slices.IndexFunc(disk.warnings, h.isFalseAlarm); at >= 0 {
			return violationf("false-alarm", "no disk was damaged, but node %d would log: %s", i+1, disk.warnings[at])
		}
	}
	for _, e := range acknowledged {
		var nodes []int
		incomplete, tiered := 0, false // a follower that copies the log again says so
		for i, disk := range disks {
			switch logs := disk.logs[e.partition.partitionID]; {
			case disk.has(e):
				nodes = append(nodes, i+1)
			case slices.ContainsFunc(logs, func(l recoveredLog) bool { return e.offset < l.localStart }):
				tiered = tiered || e.partition.topic.settings["remote.storage.enable"].everHad("true")
			case slices.ContainsFunc(logs, func(l recoveredLog) bool { return l.incomplete }):
				incomplete++
			}
		}
		enough := len(nodes) > 0 && (h.damaged || len(nodes)+incomplete >= r.minISR)
		if p := e.partition; !enough && !tiered && !p.deleted && !p.unclean && !h.beyondBudget && !e.mayBeDeleted(now) && !e.mayBeCompacted(now) {
			return violationf("not-durable", "only the nodes %v would have %v", nodes, e)
		}
	}
	return nil
}
