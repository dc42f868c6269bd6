//go:build slow

package system

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// disksChance is the share of the seeds whose plans are about failing file operations, in percent.
const disksChance = 15

// drawDiskPlan draws a short plan in which file operations fail again and again, each time with
// something on the same node that depends on them. In a swarm these seldom meet. All brokers are
// needed for min.insync.replicas, or all but one, so that few faults are hidden by other replicas.
func (d *draw) drawDiskPlan() {
	d.length, d.layout = 12*time.Second, layout{brokers: pick(d, 1, 2, 2, 3), controllers: 1, disks: pick(d, 1, 2)}
	d.minISR, d.tiered = min(d.brokers, 2), d.chance(35) || *tieredFlag
	d.cluster = strings.Fields(fmt.Sprintf("brokers=%d controllers=1 min.insync.replicas=%d disks=%d", d.brokers, d.minISR, d.disks) +
		" ottla.log.journal.max.bytes=65536 log.cleaner.backoff.ms=250" + when(d.chance(40), " fsync=5ms") +
		when(d.tiered, " remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=250"))
	d.topic = strings.Fields("name=a replicas=" + "1,2,3"[:2*d.brokers-1] +
		pick(d, "", " cleanup.policy=compact keys=4", " cleanup.policy=compact", " retention.ms=3000") +
		when(d.tiered, " remote.storage.enable=true local.retention.ms=1000"))
	d.topics = []args{d.topic}
	for at := time.Duration(0); at < d.length; at += 4 * time.Second { // the earlier producers fall silent
		d.addStep(at, "write", fmt.Sprintf("topic=a for=%v every=%s", d.between(500*time.Millisecond, 4*time.Second), pick(d, "60ms", "200ms")))
	}
	d.addStep(0, "write", when(d.chance(50), "topic=a for=10s every=200ms acks=1"))
	d.addStep(0, "transact", when(d.chance(40), "topic=a for=10s every=100ms open=400ms"+when(d.chance(50), " old=true")))
	d.addStep(0, "commit", when(d.chance(30), "topic=a for=10s"))
	if d.chance(50) {
		d.drawRestartAfterFailedSync()
	}
	for range 2 + d.IntN(4) {
		at, node := d.between(0, 10*time.Second), "node="+cmp.Or(when(d.chance(10), "controller"), fmt.Sprint(1+d.IntN(d.brokers)))
		span, ops := d.between(500*time.Millisecond, 4*time.Second), d.failingOps()
		d.addStep(at, "fail-ops", fmt.Sprintf("%s for=%v %s", node, span, ops)+when(d.chance(40) && !strings.Contains(ops, "EIO"), fmt.Sprint(" then=", 1+d.IntN(8))))
		for range pick(d, 0, 1, 1, 2) {
			verb, arguments, _ := strings.Cut(pick(d,
				"kill for=300ms "+node, fmt.Sprintf("kill for=200ms ops=%d %s", 1+d.IntN(40), node), "stop for=300ms "+node, "power for=300ms node=all",
				"log-repair for=200ms "+node, "move-dir topic=a dir="+pick(d, "/a ", "/b ")+node, "cut from=all for=4s "+node,
				"delete-records topic=a keep=3", "raise-epoch topic=a by=2", "reassign topic=a replicas="+d.replicas(), "recreate topic=a",
				"corrupt topic=a for=300ms file="+pick(d, corruptible...)+" "+node, pick(d, "shorten", "lose-segments", "lose-partition")+" topic=a for=300ms "+node,
			), " ")
			d.addStep(at+d.between(0, 2*time.Second), verb, arguments)
		}
	}
	if d.chance(25) {
		d.drawUnsavedEpoch()
	}
	if d.tiered && d.brokers > 1 && d.chance(50) {
		d.drawLossesBesideRetention()
	}
}

// drawUnsavedEpoch leaves a node no space for a new leader epoch, while segments roll. Neither a
// flush nor local retention may then pass that epoch.
func (d *draw) drawUnsavedEpoch() {
	at := d.between(0, 6*time.Second)
	d.addStep(at, "fail-ops", fmt.Sprintf("node=%d for=5s error=ENOSPC skip=0 times=0 file=leader-epoch", 1+d.IntN(d.brokers)))
	d.addStep(at, "write", "topic=a for=5s every=200ms bytes=1200")
	d.addStep(at+d.between(0, time.Second), "raise-epoch", "topic=a by=2")
}

// drawLossesBesideRetention has a replica of a tiered topic lose segments again and again, within
// transactions. Its few local segments are about to expire, so retention races with each repair.
func (d *draw) drawLossesBesideRetention() {
	d.addStep(0, "transact", "topic=a for=12s every=100ms open=400ms")
	d.addStep(0, "write", "topic=a for=12s every=200ms bytes=1200")
	node := 1 + d.IntN(d.brokers)
	for at := d.between(2*time.Second, 3*time.Second); at < d.length; at += d.between(1500*time.Millisecond, 2500*time.Millisecond) {
		d.addStep(at, "lose-segments", fmt.Sprint("topic=a for=300ms node=", node))
	}
}

// drawRestartAfterFailedSync has an fsync fail under a producer whose segments roll and are synced.
// The node restarts without a reboot, acknowledges more, and then loses its power.
func (d *draw) drawRestartAfterFailedSync() {
	at, node := d.between(0, 4*time.Second), 1+d.IntN(d.brokers)
	file := pick(d, "/a-0/*.log", "/a-0/*.log", "/a-0/0", "ottla-journal")
	if d.chance(25) { // the controller, which writes when a broker registers
		d.addStep(at+time.Second, "kill", fmt.Sprint("for=100ms node=", node))
		node, file = d.brokers+1, pick(d, "ottla-raft/*.log", "__cluster_metadata")
	}
	d.addStep(at, "write", "topic=a for=5s every=200ms bytes=1200")
	d.addStep(at+d.between(0, time.Second), "fail-ops", fmt.Sprintf("node=%d for=2s error=EIO op=sync file=%s skip=%d times=%d cache=%s",
		node, file, d.IntN(pick(d, 1, 5)), pick(d, 1, 1, 3), pick(d, "kept", "kept", "evicted")))
	d.addStep(at+d.between(4*time.Second, 7*time.Second), "power", "for=300ms node="+pick(d, fmt.Sprint(node), "all"))
}
