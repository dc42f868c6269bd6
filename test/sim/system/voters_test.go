//go:build slow

package system

import (
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/quorum"
	"ottla/internal/record"
)

// Raft's driver can go wrong between two of its file operations, while a certain link is cut.
// Random faults hardly ever meet such a moment, so these operations arrange it, at rest.

// learnerDropped is more than the silence after which the leader drops a controller without a vote.
const learnerDropped = 6 * time.Minute

// voterFaults are the values of the argument "how" of breakVoter.
var voterFaults = map[string]func(*voterTrio){
	"unsynced": (*voterTrio).killBeforeSync,
	"removed":  (*voterTrio).killAfterRemovals,
	"dropped":  (*voterTrio).dropLearners,
	"corrupt":  (*voterTrio).corruptLeader,
}

func drawBreakVoter(d *draw) string {
	return when(d.controllers == 3 && !d.combined && !d.hasAny("break-voter"), "how="+pick(d, "unsynced", "removed", "dropped", "corrupt"))
}

// breakVoter runs one of voterFaults on three controllers that are no brokers. Then all three must
// vote again, and its acknowledged changes of the metadata must be there.
func breakVoter(r *run, s step) {
	r.leaveForRest(func() {
		if r.history.isBeyondBudget() || !r.budget.hasIntactVoters() {
			return
		}
		c := r.newClient()
		defer c.close()
		c.awaitSettled()
		leader, earlier := r.activeController(), len(r.history.registers)
		followers := slices.DeleteFunc(slices.Clone(r.voters()), func(m *machine) bool { return m == leader })
		voterFaults[s.text("how")](&voterTrio{c, s, leader, followers[0], followers[1]})
		c.awaitSettled()
		c.auditRegisters(r.history.registers[earlier:])
	})
}

// A voterTrio has the controllers by their roles when a step began.
type voterTrio struct {
	*client
	step                  step
	leader, victim, other *machine
}

// killBeforeSync kills a follower that has written an entry and not synced it. Its next process
// makes the majority for that entry. Then the power fails, and the leader stays away.
func (v *voterTrio) killBeforeSync() {
	heal := v.sever(v.leader, v.other)
	var change sync.WaitGroup
	v.killBefore(v.victim, vfs.OpSync, ".log", func() { change.Go(v.changeMetadata) })()
	change.Wait()
	defer v.leader.count(&v.leader.faults.down)()
	v.notePowerLoss()
	for _, m := range v.voters() {
		m.update(func() { m.killLocked(0, nil) })
	}
	heal()
	v.changeMetadata()
}

// killAfterRemovals kills a follower that has stored the removal of both followers, before it saves
// that these are committed. The two then reach only each other, and must elect nobody.
func (v *voterTrio) killAfterRemovals() {
	heal := v.sever(v.victim, v.leader, v.other)
	v.removeFollowers()
	restart := v.killBefore(v.victim, vfs.OpWrite, "state.tmp", heal)
	defer v.sever(v.leader, v.victim, v.other)()
	restart()
	v.changeMetadata()
	v.sleep(longAbsence)
}

// dropLearners has the leader drop both other controllers, and cuts its power. One of them is
// killed while it catches up, whenever it has saved its state.
func (v *voterTrio) dropLearners() {
	v.removeFollowers()
	defer v.other.count(&v.other.faults.down)()
	restart := v.victim.count(&v.victim.faults.down)
	v.other.stop()
	v.victim.stop()
	v.sleep(learnerDropped)
	v.notePowerLoss()
	v.leader.update(func() { v.leader.killLocked(0, nil) })
	v.changeMetadata()
	for range 4 { // for the new term, and for each change of the members
		restart = v.killBefore(v.victim, vfs.OpWrite, "ottla-voter.tmp", restart)
	}
	restart()
}

// corruptLeader flips a bit under the active controller, in a batch that a broker has yet to fetch.
func (v *voterTrio) corruptLeader() {
	broker := v.machine(1)
	restart := broker.count(&broker.faults.down)
	broker.stop()
	var end int64
	for _, b := range storedBatches(broker.snapshot(), path.Join(broker.logDirs()[0], quorum.Topic+"-0")) {
		end = max(end, b.NextOffset())
	}
	v.changeMetadata()
	stop(v.run, step{args: args{"node=controllers"}}) // so that no batch is served from memory
	v.changeMetadata()
	leader := v.activeController()
	v.history.noteDamage(false, true)
	v.flipBatch(leader, quorum.Topic, v.step.rand(), func(h record.Header) bool { return h.BaseOffset == end })
	restart()
	v.awaitSettled()
	leader.kill() // only a start repairs the log
}

// changeMetadata makes a change that the audit reads back. No fault counts meanwhile, so the run
// fails unless it succeeds.
func (v *voterTrio) changeMetadata() { setQuota(v.run, step{args: args{"rate=1000"}}) }

func (v *voterTrio) removeFollowers() {
	for _, m := range []*machine{v.victim, v.other} {
		directory, err := m.directoryID()
		must(err)
		v.removeVoter(m, directory)
	}
}

// sever cuts the links between a machine and some others, in both directions.
func (r *run) sever(m *machine, others ...*machine) (heal func()) {
	var links []link
	for _, other := range others {
		links = append(links, link{m.host, other.host}, link{other.host, m.host})
	}
	return r.net.cut(links)
}

// killBefore calls provoke, and kills a node before its next change of a kind to a path with that
// suffix, or after longAbsence. It holds the node down until restart is called.
func (r *run) killBefore(m *machine, kind vfs.OpKind, suffix string, provoke func()) (restart func()) {
	wire := m.setTripwire(1, func(op vfs.Op) bool { return op.Kind == kind && strings.HasSuffix(op.Path, suffix) })
	provoke()
	wire.await(longAbsence)
	restart = m.count(&m.faults.down)
	m.kill()
	m.update(func() { m.faults.tripwire = nil })
	r.logf("node %d is down", m.id)
	return restart
}
