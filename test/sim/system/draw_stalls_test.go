//go:build slow

package system

import (
	"fmt"
	"strings"
	"time"
)

const (
	// stallsChance is the share of the seeds whose plans are about work that stands still, and
	// idleChance that of the other plans which end with a long rest, in percent.
	stallsChance, idleChance = 8, 5
	// A fault of these lengths outlasts what health may take, and the looks of the oracle.
	clientStall     = clientLimit + 15*time.Second
	backgroundStall = backgroundLimit + 3*backlogInterval
)

// drawIdle has some plans end with a rest that is longer than background work may stand still.
func (d *draw) drawIdle() {
	d.addStep(0, "idle", when(d.chance(idleChance), fmt.Sprint("for=", backgroundStall)))
}

// A stallDraw draws one long fault of topic a, and the clients that wait for it.
type stallDraw struct {
	*draw
	at   time.Duration // when the fault begins
	node string        // the argument that names its node
}

// drawStallPlan draws a plan with one fault that lasts until health has to name it. Its clients are
// few and slow, so that the minutes cost little. Topic b has no part in the fault.
func (d *draw) drawStallPlan() {
	d.layout = pick(d, layout{brokers: 1, controllers: 1}, layout{brokers: 3, controllers: 3})
	d.combined, d.disks, d.minISR = true, pick(d, 1, 1, 2), min(d.brokers, 2)
	d.cluster = strings.Fields(fmt.Sprintf("brokers=%d controllers=%d min.insync.replicas=%d combined=true disks=%d defaults=true", d.brokers, d.controllers, d.minISR, d.disks) +
		" remote.log.storage.system.enable=true" + when(d.chance(30), " fsync=5ms"))
	d.topics = []args{{"name=a", "replicas=" + d.assignment(3)}, {"name=b", "replicas=" + d.assignment(3), "segment=1000000"}}
	d.topic = d.topics[0]
	s := stallDraw{d, d.between(8*time.Second, 12*time.Second), "node=" + pick(d, "leader:a", "leader:a", "leader:a", "follower:a")}
	d.addStep(0, "write", "topic=a for=6s every=100ms")
	draw := pick(d, s.hungRead, s.hungRead, s.hungDisk, s.hungSyncs, s.remoteReads, s.remoteReads, s.uploads, s.compaction, s.retention, s.saturation, s.quietTransactions)
	length, alone := draw()
	for range pick(d, 0, 0, 1, 2) {
		if verb := pick(d, "kill", "stop", "pause", "elect", "reassign"); !alone {
			op, _ := operationOf(verb)
			d.addStep(s.at+d.between(0, length), verb, op.draw(d))
		}
	}
}

// Each of these methods returns how long its fault lasts, and whether it has to be the only one.

func (s stallDraw) hungRead() (time.Duration, bool) {
	s.set("segment=1000000")
	s.addStep(0, "write", "topic=a for=6s every=200ms bytes=30000")
	s.fault(clientStall, "hang", s.node+" op=read file=/a-0/00000000000000000000.log")
	s.consumers(pick(s, 1, 1, 8))
	s.addStep(s.at, "expect-writes", fmt.Sprintf("topic=b for=%v within=5s bytes=%d", clientStall, pick(s, 100, 16_000, 50_000)))
	return clientStall, true
}

func (s stallDraw) hungDisk() (time.Duration, bool) {
	verb, arguments, _ := strings.Cut(pick(s, "hang op=read file=/", "stall-disk"), " ")
	s.fault(clientStall, verb, s.node+" "+arguments)
	s.consumers(pick(s, 0, 1, 1))
	s.writer(clientStall, time.Second)
	return clientStall, false
}

func (s stallDraw) hungSyncs() (time.Duration, bool) {
	length := pick(s, clientStall, backgroundStall)
	s.fault(length, "hang", s.node+" op=sync file="+pick(s, "ottla-journal", "/a-0/"))
	s.addStep(s.at, "write", fmt.Sprintf("topic=a for=%v every=%s", clientStall, pick(s, "300ms", "300ms acks=1")))
	return length, false
}

func (s stallDraw) remoteReads() (time.Duration, bool) {
	s.set("remote.storage.enable=true local.retention.ms=1000")
	s.fault(clientStall, "store", "node=brokers is="+pick(s, "unreadable", "hung-reads", "down"))
	s.consumers(pick(s, 1, 1, 3))
	s.writer(clientStall, time.Second)
	return clientStall, false
}

func (s stallDraw) uploads() (time.Duration, bool) {
	s.set("remote.storage.enable=true" + pick(s, "", " local.retention.ms=1000", " cleanup.policy=compact"))
	s.fault(backgroundStall, "store", pick(s, s.node, "node=brokers")+" is="+pick(s, "full", "full", "down", "unmounted"))
	s.lateWriter()
	return backgroundStall, false
}

func (s stallDraw) compaction() (time.Duration, bool) {
	s.set("cleanup.policy=compact keys=8")
	verb, arguments, _ := strings.Cut(pick(s, "hang op=write", "fail-ops error=EMFILE op=open", "fail-ops error=ENOSPC op=create"), " ")
	s.fault(backgroundStall, verb, s.node+" file=.cleaned "+arguments)
	s.lateWriter()
	return backgroundStall, false
}

func (s stallDraw) retention() (time.Duration, bool) {
	s.set(pick(s, "retention.ms=12000", "retention.bytes=6000", "remote.storage.enable=true local.retention.ms=12000"))
	s.fault(backgroundStall, "fail-ops", s.node+" error=EMFILE op=syncdir file=/a-0")
	s.lateWriter()
	return backgroundStall, false
}

// saturation has no fault: the disks are slow, and a throttle holds a replica back.
func (s stallDraw) saturation() (time.Duration, bool) {
	const length = 4 * time.Minute
	s.set(pick(s, "retention.ms=12000", "cleanup.policy=compact keys=8") + pick(s, "", " remote.storage.enable=true local.retention.ms=1000"))
	for id := 1; id <= s.brokers; id++ {
		s.fault(length, "slow-disk", fmt.Sprintf("node=%d delay=%s", id, pick(s, "20ms", "50ms")))
		s.fault(length, "cold-reads", fmt.Sprintf("node=%d delay=%s", id, pick(s, "5ms", "50ms")))
	}
	if s.brokers > 1 {
		s.addStep(6*time.Second, "reassign", "topic=a replicas=1,2")
		s.fault(length, "throttle", "topic=a replicas=1,2,3 rate="+pick(s, "100", "500"))
	}
	s.consumers(1)
	s.writer(length, 2*time.Second)
	return length, true
}

// set gives topic a more settings.
func (s stallDraw) set(settings string) {
	s.topics[0] = append(s.topics[0], strings.Fields(settings)...)
}

func (s stallDraw) fault(length time.Duration, verb, arguments string) {
	s.addStep(s.at, verb, fmt.Sprintf("%s for=%v", arguments, length))
}

// consumers adds some that begin at the oldest record once the fault has begun.
func (s stallDraw) consumers(n int) {
	for i := range n {
		s.addStep(s.at+time.Duration(1+i)*10*time.Millisecond, "consume", fmt.Sprint("topic=a for=", clientStall))
	}
}

func (s stallDraw) writer(length, every time.Duration) {
	s.addStep(s.at, "write", fmt.Sprintf("topic=a for=%v every=%v", length, every))
}

// lateWriter makes background work due during the fault, and may go on adding to it.
func (s stallDraw) lateWriter() {
	s.writer(3*time.Second, 100*time.Millisecond)
	if s.chance(50) {
		s.writer(backgroundStall, 10*time.Second)
	}
}
