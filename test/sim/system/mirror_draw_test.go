//go:build slow

package system

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// mirrorChance is the share of the seeds whose plans have a mirror, in percent.
const mirrorChance = 12

// atDestination are the operations that a mirror's destination has besides faults and damage.
var atDestination = strings.Fields("mirror-pause mirror-skip mirror-trim consume reassign elect elect-unclean move-dir revote drain throttle balance delete-records")

// afterStop are those that it also has once its topics are writable.
var afterStop = strings.Fields("write transact commit trim configure add-partition")

// fitsMirrored reports whether an operation may concern a topic that is mirrored at some time. The
// others leave checks for the audit that need a topic with one history, which takes writes.
func fitsMirrored(op operation, verbs ...[]string) bool {
	return op.class == faultOp || op.class == damageOp || op.class == mirrorOp || slices.Contains(slices.Concat(verbs...), op.verb)
}

// drawMirror adds a cluster B that mirrors the first, and sometimes a cluster C that mirrors B.
// Most mirrors stop, and some of those are reversed.
func (d *draw) drawMirror() {
	if d.chance(60) { // or else a mirror that lags by seconds misses tombstones and markers
		for i, t := range d.topics {
			t = slices.DeleteFunc(t, func(word string) bool { return strings.HasPrefix(word, "delete.retention.ms=") })
			d.topics[i] = append(t, "delete.retention.ms=86400000")
		}
	}
	d.topic = d.topics[0]
	if d.usual && d.topic.text("cleanup.policy") == "compact" && d.chance(25) {
		d.drawLateLeader()
		return
	}
	if d.chance(20) {
		d.addStep(d.between(0, d.length/2), "raise-epoch", drawRaiseEpoch(d))
	}
	b := d.drawDestination("B", firstCluster)
	defer d.adopt(b)
	if d.chance(20) {
		c := d.drawDestination("C", "B")
		defer d.adopt(c)
	}
	if d.chance(20) {
		return
	}
	at := d.between(d.length/3, d.length)
	if d.chance(40) { // the disaster
		b.addStep(at-d.between(0, 3*time.Second), "cut-link", fmt.Sprint("for=", d.between(3*time.Second, 12*time.Second), pick(d, "", " node="+b.node())))
	}
	reversed := d.chance(40)
	verb := b.drawStop(at, "", !reversed)
	if !reversed {
		return
	}
	d.steps = slices.DeleteFunc(d.steps, func(s step) bool {
		op, _ := operationOf(s.verb)
		return !fitsMirrored(op, atDestination, afterStop, []string{"jump", "recreate", "abort", "reinit"})
	})
	a := &draw{Rand: d.Rand, plan: plan{cluster: d.cluster, topics: d.topics}, layout: d.layout, minISR: d.minISR, tiered: d.tiered, length: d.length, topic: d.topics[0]}
	defer d.adopt(a)
	at += d.between(time.Second, 6*time.Second)
	if d.chance(40) { // a replica that misses the truncation
		a.addStep(at-time.Second, pick(d, "stop", "kill", "pause"), fmt.Sprintf("node=follower:%s for=%v since=%s", a.topicName(), d.span(), verb))
	}
	a.addStep(at, "mirror-reverse", "from=B since="+verb+" "+drawCrashes(a))
	a.drawBursts(at, 8*time.Second, "mirror-reverse", atDestination)
	if d.chance(50) {
		a.drawStop(at+d.between(0, 8*time.Second), "mirror-reverse", true)
	}
}

// drawLateLeader draws a reversal that may empty the compacted logs of the first topic. It waits
// for a former leader with an uncommitted tail, which returns during a power failure and takes part
// in the leader recovery. Other faults would upset that order, so only the writers stay.
func (d *draw) drawLateLeader() {
	const outage = 20 * time.Second
	d.steps = slices.DeleteFunc(d.steps, func(s step) bool { return s.verb != "write" && s.verb != "transact" })
	d.others = append(d.others, strings.Fields("name=B brokers=2 controllers=1 combined=true min.insync.replicas=2"))
	cut, reversal := d.between(500*time.Millisecond, 2*time.Second), d.length+d.between(5*time.Second, 20*time.Second)
	d.addStep(0, "mirror", "at=B from="+firstCluster)
	d.addStep(0, "write", fmt.Sprintf("topic=%s for=%v every=50ms acks=1", d.topicName(), cut+500*time.Millisecond))
	d.addStep(cut, "cut", fmt.Sprintf("node=leader:%s for=1s from=brokers", d.topicName()))
	d.addStep(cut+400*time.Millisecond, "kill", fmt.Sprintf("node=leader:%s for=%v", d.topicName(), reversal+outage*3/4))
	d.addStep(d.between(d.length/3, d.length*2/3), "mirror-failover", "at=B")
	d.addStep(reversal, "mirror-reverse", "from=B")
	d.addStep(reversal+d.between(time.Second, 4*time.Second), "power", fmt.Sprintf("node=all for=%v", outage))
	// Each replica then decides by its own compaction marks.
	d.addStep(reversal-time.Second, "configure", when(d.chance(50), drawTopic(d)+" cleanup.policy=delete"))
}

// drawDestination draws a cluster with a mirror of another one, and what happens to it meanwhile.
func (d *draw) drawDestination(name, from string) *draw {
	b := &draw{Rand: d.Rand, plan: plan{topics: d.topics}, length: d.length, tiered: d.chance(35)}
	b.layout = layout{brokers: pick(d, 1, 2, 3, 3, 3), controllers: 1, combined: d.chance(50), disks: pick(d, 1, 1, 2)}
	if b.brokers == 3 && b.combined {
		b.controllers = 3
	}
	b.minISR = min(pick(d, 1, 2, 2), b.brokers)
	b.cluster = strings.Fields(fmt.Sprintf("name=%s brokers=%d controllers=%d min.insync.replicas=%d", name, b.brokers, b.controllers, b.minISR) +
		when(b.combined, " combined=true") + when(b.disks > 1, " disks=2") + when(d.chance(30), " link="+pick(d, "20ms", "100ms")) +
		when(d.chance(30), " fsync="+pick(d, "1ms", "10ms")) + when(b.tiered, " remote.log.storage.system.enable=true") +
		when(d.chance(60), " ottla.log.journal.max.bytes=65536") + when(d.chance(20), " metadata.log.max.record.bytes.between.snapshots=4000"))
	d.others = append(d.others, b.cluster)
	at := pick(d, 0, 0, d.between(0, d.length/3))
	b.addStep(at, "mirror", "from="+from+" "+drawCreateMirror(b))
	for _, b.topic = range b.topics {
		b.addStep(at, "consume", fmt.Sprintf("topic=%s for=%v", b.topicName(), d.length))
	}
	b.drawBursts(at, d.length+4*time.Second-at, "", atDestination)
	return b
}

// drawBursts adds bursts of faults and of some other operations, for a time. Their times count from
// the step "since", if that is not empty.
func (d *draw) drawBursts(from, length time.Duration, since string, verbs ...[]string) {
	d.follows, d.verbs = true, nil
	for _, op := range menu {
		if fitsMirrored(op, verbs...) {
			d.verbs = append(d.verbs, op.verb)
		}
	}
	first, operations := len(d.steps), d.drawSwarm()
	for at := from + d.between(0, 4*time.Second); at < from+length; {
		at += d.drawBurst(at, operations) + d.between(0, 3*time.Second)
	}
	for i := first; i < len(d.steps) && since != ""; i++ {
		d.steps[i].args = append(d.steps[i].args, "since="+since)
	}
}

// drawStop adds a promotion or a failover, and clients and faults after it. It returns its verb.
func (d *draw) drawStop(at time.Duration, since string, mayDelete bool) (verb string) {
	verb, d.topic = pick(d, "mirror-promote", "mirror-failover", "mirror-failover"), pick(d, d.topics...)
	d.addStep(at, verb, drawCrashes(d)+when(mayDelete && d.chance(30), " delete=true")+when(since != "", " since="+since))
	for _, d.topic = range d.topics {
		d.addStep(at, "write", fmt.Sprintf("topic=%s for=8s every=200ms since=%s", d.topicName(), verb))
		if d.chance(50) {
			d.addStep(at, "transact", fmt.Sprintf("topic=%s for=8s every=200ms open=500ms since=%s", d.topicName(), verb))
		}
	}
	d.drawBursts(at, 8*time.Second, verb, atDestination, afterStop)
	return verb
}

// adopt adds the steps that were drawn for a cluster to the plan.
func (d *draw) adopt(other *draw) {
	for _, s := range other.steps {
		if name := other.cluster.text("name"); name != "" {
			s.args = append(args{"at=" + name}, s.args...)
		}
		d.steps = append(d.steps, s)
	}
}

func drawCreateMirror(d *draw) string {
	return fmt.Sprint("replicas=", max(d.minISR, pick(d, 1, d.brokers, d.brokers, d.brokers))) +
		when(d.chance(10), " follow="+pick(d, "offsets", "settings")) + when(d.chance(30), " fetchers=1") + when(d.chance(10), " rate=30000") +
		when(d.chance(20), " retention.ms=-1 retention.bytes=-1") + when(d.tiered && d.chance(80), " remote.storage.enable=true local.retention.ms=1000")
}

func drawCrashes(d *draw) string {
	return fmt.Sprint("quit=", pick(d, 0, 1+d.IntN(30))) +
		when(d.chance(60), fmt.Sprintf(" crash=%s ops=%d", d.nodeOrGroup(), 1+d.IntN(pick(d, 5, 30)))+when(d.chance(30), " power=true"))
}

func drawRaiseEpoch(d *draw) string { return drawTopic(d) + " by=" + pick(d, "15", "50") }

func drawTrimToCopy(d *draw) string { return when(d.follows, drawTopic(d)) }

// drawMirrorSpan returns the argument "for" if the cluster is a mirror's destination.
func drawMirrorSpan(d *draw) string {
	if !d.follows {
		return ""
	}
	return fmt.Sprint("for=", d.span())
}
