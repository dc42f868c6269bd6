//go:build slow

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A draw makes the plan of one seed.
//
// Uniformly random steps rarely meet. So a seed switches on only a part of the menu (swarm testing,
// Groce et al., ISSTA 2012), and draws its steps in bursts: those of one burst concern the same
// topic, and start while the burst's first fault lasts.
type draw struct {
	*rand.Rand
	plan
	layout
	minISR   int
	tiered   bool // the cluster has an object store
	registry bool // it has a schema registry
	beyond   bool // damage may exceed the budget
	usual    bool // see usualChance
	long     bool // some faults outlast ottla.leader.recovery.timeout.ms
	length   time.Duration
	// stress is the chance, in percent, of each condition that lasts for the whole run. It differs
	// between seeds: with one chance for all, many conditions would hardly ever hold together.
	stress int
	brisk  bool // tombstones and markers go within about a second, and not after a good part of the run
	topic  args // of the current burst

	follows bool     // the cluster is a mirror's destination
	verbs   []string // that a swarm may have; nil for all
}

// usualChance is the share of the plans with the usual layout, in percent of those with a swarm.
// That makes half of all. The usual layout is three combined nodes, three replicas,
// min.insync.replicas=2, and failure detection with the default settings.
const usualChance = 60

func drawPlan(seed uint64) plan {
	d := &draw{Rand: rand.New(rand.NewPCG(seed, 0))}
	isFree := !*mirrorFlag && !*registryFlag && !*tablesFlag && !*coldFlag && !*disksFlag && !*stallsFlag
	switch kind := d.IntN(100); {
	case *disksFlag || isFree && kind < disksChance:
		d.drawDiskPlan()
	case *stallsFlag || isFree && kind < disksChance+stallsChance:
		d.drawStallPlan()
	default:
		d.drawSwarmPlan(seed)
	}
	d.drawIdle()
	d.drawDNS()
	d.drawMembers()
	d.drawUnset()
	d.sort()
	return d.plan
}

func (d *draw) drawSwarmPlan(seed uint64) {
	d.length = d.between(15*time.Second, 40*time.Second)
	d.stress = pick(d, 10, 10, 40, 90)
	d.drawCluster()
	for i := range pick(d, 1, 2, 2, 3) {
		d.topics = append(d.topics, d.drawTopic(string(rune('a'+i))))
	}
	d.drawClients()
	d.drawSchemaClients()
	operations := d.drawSwarm()
	for at := d.between(0, pick(d, time.Second, 5*time.Second)); at < d.length; {
		at += d.drawBurst(at, operations)
	}
	if d.chance(25) {
		d.drawPowerFailure()
	}
	if d.chance(mirrorChance) && !*tablesFlag || *mirrorFlag {
		d.drawMirror()
	}
	d.drawPadding()
	d.drawRunaway()
	if !d.hasAny("mirror") && (seed >= firstTablesSeed && d.chance(tablesChance) || *tablesFlag) {
		d.drawTables()
	}
	d.drawLittleMemory()
}

func (d *draw) drawCluster() {
	d.layout = layout{brokers: pick(d, 3, 3, 3, 4), controllers: pick(d, 1, 1, 3), disks: pick(d, 1, 1, 2)}
	d.combined = d.controllers == 3 && d.chance(60)
	d.minISR, d.usual, d.long = pick(d, 1, 2, 2), d.chance(usualChance), d.chance(15)
	switch {
	case d.usual:
		d.layout, d.minISR = layout{brokers: 3, controllers: 3, disks: d.disks, combined: true}, 2
	case d.chance(10):
		d.layout, d.minISR = layout{brokers: 1, controllers: 1, disks: d.disks, combined: true}, 1
	}
	d.tiered, d.beyond, d.brisk = d.chance(50) || *tieredFlag, d.chance(5), d.chance(d.stress)
	d.registry = d.chance(25) || *registryFlag
	d.cluster = strings.Fields(fmt.Sprintf("brokers=%d controllers=%d min.insync.replicas=%d", d.brokers, d.controllers, d.minISR) +
		when(d.combined, " combined=true") + when(d.disks > 1, " disks=2") +
		when(d.chance(12), " rtt="+pick(d, "20ms", "80ms", "300ms")) +
		when(d.chance(30), " fsync="+pick(d, "1ms", "10ms")) +
		when(d.chance(15), " "+authorizer+" allow.everyone.if.no.acl.found=true") +
		when(d.chance(15), " stray=true") +
		when(d.registry, " registry=true") +
		when(d.controllers > 1 && d.chance(50), " "+autoJoinKey+"=true") +
		when(d.tiered, " remote.log.storage.system.enable=true") +
		when(d.tiered && d.chance(30), " follower.fetch.last.tiered.offset.enable=true") +
		when(d.tiered && d.chance(40), " "+graceKey+"="+pick(d, "0", "3600000")) +
		when(d.usual || d.chance(20), " defaults=true") +
		when(d.brisk, " log.cleaner.backoff.ms=250 remote.log.manager.task.interval.ms=250") +
		when(d.chance(60), " ottla.log.journal.max.bytes="+pick(d, "65536", "524288")) +
		when(d.chance(20), " metadata.log.max.record.bytes.between.snapshots=4000 internal.metadata.log.segment.bytes=2000 metadata.max.retention.ms=1000"))
}

func (d *draw) drawTopic(name string) args {
	replicas := d.replicas()
	if d.usual {
		replicas = d.assignment(3)
	}
	text := fmt.Sprintf("name=%s replicas=%s", name, replicas) + when(d.chance(20), " partitions=2") + when(d.chance(15), " padded=true") +
		when(d.chance(8), " segment="+pick(d, "300000", "1000000"))
	policy := pick(d, "delete", "delete", "delete", "compact", "compact", "compact", "compact,delete")
	if policy != "delete" {
		text += " cleanup.policy=" + policy + when(d.brisk, " delete.retention.ms=200")
	}
	if policy != "compact" && d.chance(55) {
		text += pick(d, " retention.ms=3000", " retention.ms=6000", " retention.ms=12000", " retention.bytes=12000")
	}
	if d.tiered && d.chance(75) {
		longer := when(!strings.Contains(text, " retention.ms"), pick(d, " local.retention.ms=3000", " local.retention.ms=6000")) // or as long as retention.ms
		text += " remote.storage.enable=true" + pick(d, " local.retention.ms=1000", longer, longer, pick(d, " local.retention.bytes=4000", " local.retention.bytes=8000"))
	}
	return strings.Fields(text)
}

// drawClients gives each topic a writer for the whole run, and other clients at random.
func (d *draw) drawClients() {
	for _, d.topic = range d.topics {
		d.addStep(0, "write", fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.length, pick(d, "100ms", "200ms", "400ms", "700ms inflight=5")))
		if d.topic.int("segment") > 0 { // some of these batches bypass the journal
			d.addStep(0, "write", fmt.Sprintf("topic=%s for=%v every=1s bytes=30000", d.topicName(), d.length))
		}
		if d.chance(35) { // so that a leader that is cut off diverges far
			d.addStep(0, "write", fmt.Sprintf("topic=%s for=%v every=150ms acks=1", d.topicName(), d.length))
		}
		if d.chance(d.stress) { // so that most offsets lie within a transaction
			d.addStep(0, "transact", fmt.Sprintf("topic=%s for=%v every=%s", d.topicName(), d.length, pick(d, "50ms open=500ms", "200ms open=1s")))
		}
		if d.chance(d.stress) {
			d.drawRebalancing()
		}
		if d.tiered && d.minISR == 1 && len(d.topic.ids("replicas")) == 2 && d.chance(70) {
			d.drawLostLeader()
		}
		for _, op := range menu {
			if op.class == clientOp && op.draw != nil && d.chance(18*op.weight) {
				d.addStep(d.between(0, d.length/4), op.verb, op.draw(d))
			}
		}
	}
}

// drawRebalancing moves the topic again and again, as a restless balancer does. New replicas then
// start from many states of its log.
func (d *draw) drawRebalancing() {
	for at := d.between(0, d.length/2); at < d.length; at += d.between(0, 2*time.Second) {
		d.addStep(at, "reassign", drawReassign(d))
	}
}

// drawPowerFailure cuts the power of all nodes while clients read, and perhaps trim, the newest
// records of a topic.
func (d *draw) drawPowerFailure() {
	d.topic = pick(d, d.topics...)
	from, lead := d.between(0, d.length/2), d.between(time.Second, 3*time.Second)
	d.addStep(from, "write", fmt.Sprintf("topic=%s for=%v every=50ms", d.topicName(), lead)+pick(d, " acks=1", " acks=1", ""))
	d.addStep(0, "process", fmt.Sprintf("topic=%s for=%v", d.topicName(), from+lead))
	d.addStep(from+lead-50*time.Millisecond, "delete-records", when(d.chance(30), drawDeleteRecords(d)))
	d.addStep(from+lead, "power", fmt.Sprintf("node=all for=%v stagger=%v", d.between(0, 2*time.Second), pick(d, 0, d.absence())))
}

// A swarm is the part of the menu that a seed has switched on.
type swarm struct {
	faults []operation // and damage
	others []operation // of clients and administrators
}

func (d *draw) drawSwarm() swarm {
	size := pick(d, 1, 2, 2, 3, 3, 6)
	s := swarm{d.drawOperations(size, faultOp, clockOp), d.drawOperations(size, adminOp, clientOp)}
	if d.beyond || d.minISR > 1 && d.chance(50) {
		s.faults = append(s.faults, d.drawOperations((size+1)/2, damageOp)...)
	}
	return s
}

// drawOperations returns n operations of some classes that fit the cluster, by their weights.
func (d *draw) drawOperations(n int, classes ...class) (drawn []operation) {
	var urn []operation
	for _, op := range menu {
		if slices.Contains(classes, op.class) && (d.verbs == nil || slices.Contains(d.verbs, op.verb)) && op.draw != nil && op.draw(d) != "" {
			urn = append(urn, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	for range n {
		drawn = append(drawn, pick(d, urn...))
	}
	return drawn
}

// drawBurst adds a fault and some steps that overlap it, and returns the time until the next burst.
func (d *draw) drawBurst(at time.Duration, s swarm) time.Duration {
	d.topic = pick(d, d.topics...)
	window := time.Second
	if op := pick(d, s.faults...); d.chance(85) {
		window = max(window, d.addStep(at, op.verb, op.draw(d)).duration("for"))
	}
	for range pick(d, 0, 1, 2, 2, 3) {
		op := pick(d, pick(d, s.faults, s.others, s.others)...)
		d.addStep(at+d.between(0, pick(d, window/10, window, window)), op.verb, op.draw(d))
	}
	return d.between(window/4, window+2*time.Second)
}

func (d *draw) addStep(at time.Duration, verb, arguments string) step {
	s := step{at, verb, strings.Fields(arguments)}
	if arguments != "" {
		d.steps = append(d.steps, s)
	}
	return s
}

func (d *draw) topicName() string { return d.topic.text("name") }

// replicas returns an assignment with at least min.insync.replicas brokers.
func (d *draw) replicas() string { return d.assignment(d.minISR) }

// assignment returns the ids of at least some brokers, as far as there are that many.
func (d *draw) assignment(least int) string {
	var ids []string
	for _, i := range d.Perm(d.brokers)[:min(max(pick(d, 1, 2, 2, 3, 3, 3, 3), least), d.brokers)] {
		ids = append(ids, fmt.Sprint(i+1))
	}
	return strings.Join(ids, ",")
}

// node returns one node, mostly by its role in the burst's topic. See run.targets.
func (d *draw) node() string {
	if d.registry && d.chance(40) {
		return "registry"
	}
	leader, follower := "leader:"+d.topicName(), "follower:"+d.topicName()
	return pick(d, leader, leader, leader, follower, follower, "controller", fmt.Sprint(1+d.IntN(d.nodes())))
}

// nodeOrGroup returns what node does, or several nodes.
func (d *draw) nodeOrGroup() string {
	return pick(d, d.node(), d.node(), d.node(), d.node(), "all", "brokers")
}

// span returns how long a fault lasts: less than a failover takes, a little more, or longer than
// the topics retain records and tombstones.
func (d *draw) span() time.Duration {
	return pick(d, d.between(0, time.Second), d.between(time.Second, 6*time.Second), d.between(6*time.Second, 16*time.Second))
}

// absence is span for a fault of a node. In some plans that outlasts a leader recovery.
func (d *draw) absence() time.Duration {
	if d.long && d.chance(40) {
		return d.between(25*time.Second, longAbsence+20*time.Second)
	}
	return d.span()
}

func (d *draw) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(d.Int64N(int64(most-least)+1))).Round(10 * time.Millisecond)
}

func (d *draw) chance(percent int) bool { return d.IntN(100) < percent }

func pick[T any](rng interface{ IntN(int) int }, choices ...T) T {
	return choices[rng.IntN(len(choices))]
}

// when returns text if the condition holds, and "" otherwise.
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
