package controller

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
)

const (
	modelBrokers = 3
	modelTopic   = "t" // of one partition
	// theController stands for the controller where broker ids stand.
	theController = 0
	// modelLagMax is replica.lag.time.max.ms. It is short, so that followers often fall behind.
	modelLagMax = 1000
	// maxTransit is how many messages may be on their way. The oldest get lost.
	maxTransit = 16
)

type modelOptions struct {
	minISR int            // min.insync.replicas
	disks  state.DiskWait // who waits until records are on the disks
	// logDirs is how many log directories a broker has. With two, the one that has the replica may
	// fail while the broker lives.
	logDirs int
	// recovery: the brokers are of a release that has leader recovery.
	recovery bool
}

// diskWaits are the names of state.DiskWait in scripts.
var diskWaits = []string{"nobody", "acks-all", "everyone"}

func (o modelOptions) String() string {
	text := fmt.Sprintf("cluster min-isr=%d waits-for-disks=%s", o.minISR, diskWaits[o.disks])
	if o.logDirs > 1 {
		text += fmt.Sprintf(" log-dirs=%d", o.logDirs)
	}
	if o.recovery {
		text += " recovery"
	}
	return text
}

// A model is a cluster; see the comment in model_test.go.
type model struct {
	*script // the controller, and the time
	modelOptions
	brokers  [modelBrokers + 1]*broker // by id
	log      []*metadata.Image         // the metadata after each entry of its log
	transit  []message                 // the oldest first
	cut      [modelBrokers + 1][modelBrokers + 1]bool
	held     bool // see step
	requests int  // so far
	started  int  // processes so far
	records  int  // sent by producers so far

	checks
	told  *strings.Builder // what happened in this step; nil until tell is called, for it takes time
	shown []string         // what tell last said of the controller and of each broker
}

// A message is on its way. from and to are broker ids, or theController.
type message struct {
	from, to int32
	about    purpose
	arrive   func()
}

// A purpose is what a request is about. A broker has one request under way for each.
type purpose int

const (
	forRecords purpose = iota
	forHeartbeats
	forPartitions
	forPlaces
	forRecovery
	purposes // their number
)

func (p purpose) String() string {
	return [...]string{"records", "the broker", "the in-sync set", "the log directory", "the log end"}[p]
}

// modelBase returns a controller of a new cluster. Models begin with copies of it.
func modelBase(t *testing.T) *script {
	s := newScript(t)
	s.do(func(turn *turn) {
		if err := turn.bootstrap(nil); err != nil {
			t.Fatal(err)
		}
	})
	return s
}

// newModel returns a model with brokers 1 to 3 in the in-sync set of an empty partition. Broker 1
// leads it.
func newModel(base *script, o modelOptions) *model {
	s := *base
	s.world.sessions, s.world.recoveries, s.world.newID = newSessions(base.world.sessions.timeout), recoveries{}, s.newID
	s.world.connected = func(int32) bool { return false } // only processes that have ended are said to have
	m := &model{script: &s, modelOptions: o, log: []*metadata.Image{s.img}, checks: newChecks()}
	for id := int32(1); id <= modelBrokers; id++ {
		m.brokers[id] = &broker{m: m, id: id, disk: emptyDisk(dir(id, 1)), spare: -1}
		m.brokers[id].start()
		m.brokers[id].heartbeat() // registers it
		m.brokers[id].follow(0)
		m.brokers[id].heartbeat() // unfences it
	}
	create, minISR := creationOf(modelTopic), fmt.Sprint(o.minISR)
	topic := &create.Topics[0]
	topic.NumPartitions, topic.ReplicationFactor = -1, -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: minISRKey, Value: &minISR}}
	if resp := m.ask(create).(*kmsg.CreateTopicsResponse); resp.Topics[0].ErrorCode != 0 {
		s.t.Fatalf("create the model's topic: %+v", resp.Topics[0])
	}
	for _, b := range m.brokers[1:] {
		b.follow(0)
	}
	return m
}

// ask has the controller evaluate a request and commits what it decides.
func (m *model) ask(req kmsg.Request) kmsg.Response {
	resp := m.script.ask(req)
	m.committed()
	return resp
}

// decide has the controller decide something by itself.
func (m *model) decide(what func(*turn)) {
	m.do(what)
	m.committed()
}

// committed takes in what the controller has committed, if anything.
func (m *model) committed() {
	if m.img != m.log[len(m.log)-1] {
		m.log = append(m.log, m.img)
		m.noteLeader(m.partition())
		if m.told != nil {
			m.shown[0] = m.String()
			m.say("%s", m.shown[0])
		}
	}
}

// partition returns the partition's state in the newest metadata.
func (m *model) partition() *metadata.Partition { return m.img.PartitionByName(modelTopic, 0) }

// wait lets time pass. The controller fences the brokers whose sessions end.
func (m *model) wait(ms int) {
	m.now = m.now.Add(time.Duration(ms) * time.Millisecond)
	for {
		id, ok := m.world.sessions.expired(m.img, m.now)
		if !ok {
			return
		}
		m.decide(func(t *turn) { t.fence(id) })
	}
}

// send has a message arrive at once if there is a way, or puts it on its way if the step holds its
// messages.
func (m *model) send(from, to int32, about purpose, arrive func()) {
	if m.held {
		if m.transit = append(m.transit, message{from, to, about, arrive}); len(m.transit) > maxTransit {
			m.transit = m.transit[1:]
		}
		return
	}
	if m.cut[from][to] {
		m.say("no way from %d to %d", from, to)
		return
	}
	arrive()
}

// deliver has a message arrive that was held. The number counts from 0, the oldest. If keep is set
// the message will arrive once more.
func (m *model) deliver(number int, arrives, keep bool) {
	if len(m.transit) == 0 {
		return
	}
	number %= len(m.transit)
	msg := m.transit[number]
	m.say("%d to %d, about %s", msg.from, msg.to, msg.about)
	if !keep {
		m.transit = append(m.transit[:number:number], m.transit[number+1:]...)
	}
	if arrives && !m.cut[msg.from][msg.to] {
		msg.arrive()
	}
}

// take takes a step and then checks the model.
func (m *model) take(s step) {
	m.held = s.held
	var b *broker
	if !s.verb.alone {
		b = m.brokers[s.broker]
	}
	s.verb.do(m, b, s.number)
	m.held = false
	if m.problem == "" {
		m.problem = m.check()
	}
}

// A verb is a kind of step.
type verb struct {
	name   string
	number string // what the step's number is called, which is left out if it is 0
	alone  bool   // the step concerns no single broker
	sends  bool   // what it sends can be held, see step
	weight int    // how often it is drawn
	draw   func(*rand.Rand) int
	do     func(m *model, b *broker, number int)
}

var verbs = []verb{
	// A producer sends a record, with acks=1 or all.
	{name: "produce", number: "acks", weight: 12, draw: upTo(1), do: func(_ *model, b *broker, acks int) { b.produce(acks == 0) }},
	{name: "fetch", sends: true, weight: 30, do: func(_ *model, b *broker, _ int) { b.fetch() }},
	// The broker applies the metadata up to its end, or so many entries of it.
	{name: "metadata", number: "entries", weight: 14, draw: upTo(2), do: func(_ *model, b *broker, entries int) { b.follow(entries) }},
	// The broker heartbeats, or registers.
	{name: "heartbeat", sends: true, weight: 12, do: func(_ *model, b *broker, _ int) { b.heartbeat() }},
	// The broker sends the in-sync set that it proposes to the controller.
	{name: "propose", sends: true, weight: 10, do: func(_ *model, b *broker, _ int) { b.sendProposal() }},
	// The leader looks for followers that fell behind.
	{name: "shrink", weight: 2, do: func(_ *model, b *broker, _ int) { b.shrink() }},
	{name: "flush", weight: 5, do: func(_ *model, b *broker, _ int) { b.flush() }},
	// The process is killed. If the power fails, the newest records that were not flushed are lost.
	{name: "crash", number: "lose", weight: 1, draw: func(r *rand.Rand) int { return r.IntN(2) * r.IntN(8) }, do: func(_ *model, b *broker, lose int) { b.crash(lose) }},
	{name: "start", weight: 6, do: func(_ *model, b *broker, _ int) { b.start() }},
	// The disk of the replica fails, and loses the newest records that were not flushed.
	{name: "fail-disk", number: "lose", weight: 2, draw: func(r *rand.Rand) int { return r.IntN(2) * r.IntN(8) }, do: func(_ *model, b *broker, lose int) { b.failDisk(lose) }},
	{name: "mend-disk", weight: 4, do: func(_ *model, b *broker, _ int) { b.mendDisk() }},
	// The broker asks for a controlled shutdown with its next heartbeats.
	{name: "stop", weight: 1, do: func(_ *model, b *broker, _ int) { b.stopping = b.up }},
	// The disk of a broker that is down is replaced by an empty one.
	{name: "replace-disk", weight: 1, do: func(_ *model, b *broker, _ int) { b.replaceDisk() }},
	// The disk of a broker that is down loses its last records: it is corrupt, which the broker
	// notices, or it is replaced by an old copy.
	{name: "corrupt", number: "lose", weight: 1, draw: upTo(8), do: func(_ *model, b *broker, lose int) { b.shorten(lose, true) }},
	{name: "roll-back", number: "lose", weight: 1, draw: upTo(8), do: func(_ *model, b *broker, lose int) { b.shorten(lose, false) }},
	// A copy is taken of the broker's disk. It later replaces the disk, while the broker is down.
	{name: "copy-disk", weight: 3, do: func(_ *model, b *broker, _ int) { b.copyDisk() }},
	{name: "restore-disk", weight: 3, do: func(_ *model, b *broker, _ int) { b.restoreDisk() }},
	// The broker reports the end of its log for a leader recovery, or its lineage.
	{name: "report", sends: true, weight: 8, do: func(_ *model, b *broker, _ int) { b.reportLogEnd() }},
	// The controller notices that the broker's process has ended.
	{name: "hang-up", weight: 1, do: func(m *model, b *broker, _ int) {
		if !b.up {
			m.decide(func(t *turn) { t.fenceEnded(incarnation{b.id, m.epochOf(b.id)}) })
		}
	}},
	// An administrator removes a broker that is down. The controller forgets what it has, as if it
	// had lost it.
	{name: "unregister", weight: 1, do: func(m *model, b *broker, _ int) {
		if !b.up && m.bears(b, true) {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.Version, req.BrokerID = req.MaxVersion(), b.id
			m.ask(req)
		}
	}},
	// An administrator moves the partition to the brokers whose ids are the digits. Without any,
	// the move under way is cancelled.
	{name: "move", number: "to", alone: true, weight: 3, draw: drawReplicas, do: func(m *model, _ *broker, to int) { m.move(to) }},
	// An administrator changes min.insync.replicas.
	{name: "require", number: "isr", alone: true, weight: 2, draw: func(r *rand.Rand) int { return 1 + r.IntN(modelBrokers) }, do: func(m *model, _ *broker, isr int) { m.require(isr) }},
	// An administrator switches the ELR off, or on.
	{name: "elr", number: "level", alone: true, weight: 1, draw: upTo(1), do: func(m *model, _ *broker, level int) { m.setELR(level) }},
	{name: "delete-records", weight: 1, do: func(_ *model, b *broker, _ int) { b.deleteRecords() }},
	// A consumer asks where the log ends.
	{name: "end", do: func(_ *model, b *broker, _ int) { b.tellEnd() }},
	// The broker and another one, or the controller, reach each other no more.
	{name: "cut", number: "from", weight: 1, draw: upTo(modelBrokers), do: func(m *model, b *broker, other int) { m.cut[b.id][other], m.cut[other][b.id] = true, true }},
	{name: "heal", alone: true, weight: 2, do: func(m *model, _ *broker, _ int) { clear(m.cut[:]) }},
	{name: "deliver", number: "message", alone: true, sends: true, weight: 20, draw: upTo(4), do: func(m *model, _ *broker, number int) { m.deliver(number, true, false) }},
	{name: "repeat", number: "message", alone: true, sends: true, weight: 3, draw: upTo(4), do: func(m *model, _ *broker, number int) { m.deliver(number, true, true) }},
	{name: "lose", number: "message", alone: true, weight: 3, draw: upTo(4), do: func(m *model, _ *broker, number int) { m.deliver(number, false, false) }},
	// Another controller becomes active. It knows no sessions.
	{name: "new-controller", alone: true, weight: 1, do: func(m *model, _ *broker, _ int) {
		m.world.sessions.reset(m.img, m.now)
		clear(m.world.recoveries)
	}},
	// Partitions return to their preferred leaders.
	{name: "balance", alone: true, weight: 1, do: func(m *model, _ *broker, _ int) { m.decide((*turn).balance) }},
	{name: "settle", alone: true, do: func(m *model, _ *broker, _ int) { m.settle() }},
	{name: "wait", number: "ms", alone: true, weight: 5, draw: func(r *rand.Rand) int { return 1 << r.IntN(16) }, do: func(m *model, _ *broker, ms int) { m.wait(ms) }},
}

func upTo(most int) func(*rand.Rand) int {
	return func(r *rand.Rand) int { return r.IntN(most + 1) }
}

// require sets min.insync.replicas. What was committed before survives no more failures than it
// did, and a cluster that has had as many as the new setting allows must not be asked for less.
func (m *model) require(isr int) {
	if bits.OnesCount(m.crashed) >= isr {
		m.say("too many have failed already")
		return
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource, config := kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Value = minISRKey, kmsg.StringPtr(fmt.Sprint(isr))
	resource.ResourceType, resource.ResourceName, resource.Configs = kmsg.ConfigResourceTypeTopic, modelTopic, append(resource.Configs, config)
	req.Resources = append(req.Resources, resource)
	if code := m.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
		m.say("%s", codeName(code))
	}
	m.minISR = min(m.minISR, isr)
}

// setELR switches the ELR on or off. Without it nobody keeps track of who has lost records.
func (m *model) setELR(level int) {
	if level == 0 && m.lossy != 0 {
		m.say("a broker has lost records")
		return
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.Version = req.MaxVersion()
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = protocol.FeatureELR, int16(level), upgradeOnly
	if level == 0 {
		u.UpgradeType = safeDowngrade
	}
	req.FeatureUpdates = append(req.FeatureUpdates, u)
	if code := m.ask(req).(*kmsg.UpdateFeaturesResponse).ErrorCode; code != 0 {
		m.say("%s", codeName(code))
	}
}

// drawReplicas draws brokers, or none, as the digits of a number.
func drawReplicas(r *rand.Rand) (digits int) {
	for _, i := range r.Perm(modelBrokers)[r.IntN(modelBrokers+1):] {
		digits = 10*digits + i + 1
	}
	return digits
}

// move asks the controller to reassign the partition. It does not do so if that may lose records by
// itself: the controller does not know yet who has crashed.
func (m *model) move(to int) {
	if slices.ContainsFunc(m.brokers[1:], func(b *broker) bool { return b.disk.failed }) {
		return // a replica that comes back while its disk is gone would be made on the other
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Version = req.MaxVersion()
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	for ; to > 0; to /= 10 {
		p.Replicas = append([]int32{int32(to % 10)}, p.Replicas...)
	}
	target := p.Replicas
	if target == nil {
		target = without(m.partition().Replicas, m.partition().Adding...)
	}
	if slices.ContainsFunc(target, m.hasCrashed) && !m.survives(target, nobody) {
		m.say("those who stay may have lost records")
		return
	}
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = modelTopic, append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	whole := m.survives(m.partition().Replicas, nobody)
	if code := m.ask(req).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		m.say("%s", codeName(code))
	}
	if whole && !m.survives(m.partition().Replicas, nobody) && m.problem == "" {
		m.problem = "the move takes the partition away from every broker that has all records"
	}
}

// say adds a line to what the step tells, unless it has told that already.
func (m *model) say(format string, args ...any) {
	if m.told == nil {
		return
	}
	if line := fmt.Sprintf(format+"\n", args...); !strings.Contains(m.told.String(), line) {
		m.told.WriteString(line)
	}
}

// tell returns what happened since it was last called: what was said, then the state of the
// controller and of the brokers that changed.
func (m *model) tell() string {
	if m.told == nil {
		m.told = &strings.Builder{}
	}
	lines := []string{m.String()}
	for _, b := range m.brokers[1:] {
		lines = append(lines, b.String())
	}
	for i, line := range lines {
		if m.shown == nil || m.shown[i] != line {
			m.say("%s", line)
		}
	}
	if m.shown = lines; m.problem != "" {
		m.say("WRONG: %s", m.problem)
	}
	defer m.told.Reset()
	return m.told.String()
}

func (m *model) String() string {
	p := m.partition()
	text := fmt.Sprintf("controller: leader %d in epoch %d, partition epoch %d, isr %v", p.Leader, p.LeaderEpoch, p.PartitionEpoch, p.ISR)
	if len(p.ELR) > 0 {
		text += fmt.Sprintf(", elr %v", p.ELR)
	}
	if len(p.LastKnownELR) > 0 && m.recovery {
		text += fmt.Sprintf(", last known elr %v", p.LastKnownELR)
	} else if len(p.LastKnownELR) > 0 {
		text += fmt.Sprintf(", last leader %v", p.LastKnownELR)
	}
	if l := p.Lineage; l != nil {
		text += fmt.Sprintf(", lineage %v before %d", l.Epochs, l.LeaderEpoch)
	}
	if !slices.Equal(p.Replicas, []int32{1, 2, 3}) {
		text += fmt.Sprintf(", replicas %v", p.Replicas)
	}
	if p.Reassigning() {
		text += fmt.Sprintf(", adding %v, removing %v", p.Adding, p.Removing)
	}
	for b := range m.img.Brokers() {
		if b.Fenced {
			text += fmt.Sprintf(", %d fenced", b.ID)
		}
	}
	return text
}
