package group

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A world is a machine in virtual time with the log of its records.
type world struct {
	t          tester
	machine    *Machine
	log        []runner.Record // as decoded from their bytes
	shadow     *Machine        // has replayed the log and does nothing else
	lose       bool            // the records of the next request cannot be appended
	now        time.Time
	ids        uint32
	topicIDs   byte
	tickets    runner.Ticket
	image      *metadata.Image
	config     *config.Config
	started    map[runner.Ticket]kmsg.Request
	topics     map[string]int32 // partitions by topic
	ofTopic    map[string]uuid.UUID
	ranges     map[string]LogRange    // by partition, such as t-0; the others are empty
	offline    bool                   // no leader responds
	evicted    []string               // groups, as they were reported
	rebalances []*rebalance.Rebalance // likewise
}

// A tester is a *testing.T or a *rapid.T.
type tester interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// parse returns the configuration of a broker with some settings.
func parse(t tester, set ...string) *config.Config {
	t.Helper()
	c, err := config.Parse(config.Sources{Set: append([]string{"node.id=1", "process.roles=broker,controller", "controller.quorum.voters=1@localhost:9093",
		"listeners=PLAINTEXT://:9092,CONTROLLER://:9093", "controller.listener.names=CONTROLLER", "log.dirs=/d"}, set...)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newWorld(t tester, set ...string) *world {
	w := &world{t: t, now: time.UnixMilli(1_000_000), image: metadata.Empty, config: parse(t, set...), started: map[runner.Ticket]kmsg.Request{}, topics: map[string]int32{}, ofTopic: map[string]uuid.UUID{}}
	w.machine, w.shadow = w.newMachine(), w.newMachine()
	w.take(w.machine.Loaded(w.now))
	return w
}

func (w *world) newMachine() *Machine {
	m := New(w.image, w.config, nil)
	m.newID = func() uuid.UUID {
		w.ids++
		return uuid.UUID{13: byte(w.ids >> 16), 14: byte(w.ids >> 8), 15: byte(w.ids)}
	}
	return m
}

// topic creates a topic, deletes it (0 partitions), or gives it more partitions.
func (w *world) topic(name string, partitions int32) []runner.Answer {
	var deleted []runner.DeletedTopic
	d := metadata.NewDelta(w.image)
	replay := func(m records.Message) {
		if err := d.Replay(m); err != nil {
			w.t.Fatal(err)
		}
	}
	if partitions == 0 {
		replay(&records.RemoveTopicRecord{TopicID: w.ofTopic[name]})
		deleted = append(deleted, runner.DeletedTopic{ID: w.ofTopic[name], Name: name})
		delete(w.topics, name)
	} else {
		if w.topics[name] == 0 {
			w.topicIDs++
			w.ofTopic[name] = uuid.UUID{0: 't', 15: w.topicIDs}
			replay(&records.TopicRecord{Name: name, TopicID: w.ofTopic[name]})
		}
		for p := w.topics[name]; p < partitions; p++ {
			replay(&records.PartitionRecord{TopicID: w.ofTopic[name], PartitionID: p, Replicas: []int32{1}, ISR: []int32{1}, Directories: []uuid.UUID{{15: 200}}, Leader: 1})
		}
		w.topics[name] = partitions
	}
	w.image = d.Apply(w.image.Offset+1, 1)
	return w.take(w.machine.SetImage(w.now, w.image, deleted))
}

// do performs a request and returns the answers it brings about.
func (w *world) do(req kmsg.Request, client string) (runner.Ticket, []runner.Answer) {
	w.tickets++
	w.started[w.tickets] = req
	op := Op{Request: req, ClientID: client, ClientHost: "/10.0.0.1"}
	op.Match(nil, w.image, w.config)
	out := w.machine.Step(w.now, w.tickets, op)
	if !w.lose {
		return w.tickets, w.take(out)
	}
	w.lose = false
	answers := w.restart()
	for _, a := range out.Answers {
		answers = append(answers, runner.Answer{Ticket: a.Ticket, Response: protocol.ErrorAnswer(w.started[a.Ticket], kerr.NotCoordinator.Code)})
		delete(w.started, a.Ticket)
	}
	return w.tickets, answers
}

// rangesOf returns the ranges of the partitions that have a leader.
func (w *world) rangesOf(partitions MeasureLogs) LogRanges {
	logs := LogRanges{}
	for at := range partitions {
		if !w.offline {
			logs[at] = w.ranges[at.String()]
		}
	}
	return logs
}

// take keeps the records of an output in the log, encoded and decoded again, and has regular
// expressions matched and logs measured.
func (w *world) take(out runner.Output) []runner.Answer {
	defer func() {
		for _, t := range out.Tasks {
			var result any
			switch t := t.(type) {
			case *MatchTopics:
				result = t.Run(nil)
			case MeasureLogs:
				result = w.rangesOf(t)
			case *rebalance.Rebalance:
				w.rebalances = append(w.rebalances, t)
			case ReportEvicted:
				w.evicted = append(w.evicted, t.Groups...)
			}
			if result != nil {
				out := w.machine.Step(w.now, 0, Op{Request: result})
				out.Answers = nil
				w.take(out)
			}
		}
	}()
	for _, r := range out.Records {
		if r.Txn != nil && r.Txn.End != nil {
			r.Time = w.now
			w.log = append(w.log, r)
			w.shadow.Replay(r)
			continue
		}
		var value []byte
		if r.Value != nil {
			value = records.AppendValue(nil, r.Value, r.Version)
		}
		k, v, err := records.DecodeGroup(records.AppendKey(nil, r.Key), value)
		if err != nil {
			w.t.Fatalf("%T: %v", r.Key, err)
		}
		w.log = append(w.log, runner.Record{Key: k, Value: v, Version: r.Version, Time: w.now, Headers: r.Headers, Txn: r.Txn})
		w.shadow.Replay(runner.Record{Key: k, Value: v, Time: w.now, Headers: r.Headers, Txn: r.Txn})
	}
	for _, a := range out.Answers {
		if w.started[a.Ticket] == nil {
			w.t.Fatalf("ticket %d is answered twice: %+v", a.Ticket, a.Response)
		}
		if got, want := a.Response.(kmsg.Response).GetVersion(), w.started[a.Ticket].GetVersion(); got != want {
			w.t.Fatalf("%T of version %d answered in version %d", a.Response, want, got)
		}
		a.Response.(kmsg.Response).AppendTo(nil)
		delete(w.started, a.Ticket)
	}
	if out.Rest != nil {
		return append(out.Answers, w.take(out.Rest())...)
	}
	return out.Answers
}

// advance lets time pass, from timer to timer. The clock goes back if d is negative.
func (w *world) advance(d time.Duration) (answers []runner.Answer) {
	end := w.now.Add(d)
	for {
		due, ok := w.machine.Due()
		if !ok || due.After(end) {
			w.now = end
			return answers
		}
		w.now = due
		answers = append(answers, w.take(w.machine.Tick(due))...)
	}
}

// checkReplay fails the test if the log, replayed, does not give the state of the machine.
func (w *world) checkReplay() {
	w.t.Helper()
	if diff := cmp.Diff(durable(w.machine, w.machine), durable(w.shadow, w.machine)); diff != "" {
		w.t.Fatalf("the log replayed (+) is not what lives (-):\n%s", diff)
	}
	checkCharges(w.t, w.machine)
	checkCharges(w.t, w.shadow)
}

// restart moves the partition to another broker, which loads the log.
func (w *world) restart() []runner.Answer {
	for _, g := range w.machine.sorted() {
		if c, ok := g.(*classicGroup); ok {
			c.abandon(kerr.NotCoordinator.Code)
		}
	}
	answers := w.machine.take().Answers
	for _, a := range answers {
		delete(w.started, a.Ticket)
	}
	w.machine = w.newMachine()
	for _, r := range w.log {
		w.machine.Replay(r)
	}
	w.machine.SetImage(w.now, w.image, nil)
	return append(answers, w.take(w.machine.Loaded(w.now))...)
}

// durable prints the durable state of a machine, without classic groups that rebalance in live.
func durable(m, live *Machine) []string {
	var out []string
	for id, g := range m.all() {
		if c, ok := live.active[id].(*classicGroup); !ok || c.state == stateStable || c.state == stateEmpty {
			lines := describe(g.group, false)
			slices.Sort(lines[1:]) // of the order in which members came the log knows nothing
			out = append(out, lines...)
		}
		for k, o := range (offsetTable{id: g.offsets}).of(id) {
			o.seq = 0
			out = append(out, fmt.Sprintf("%s %s-%d %+v", id, k.topic, k.partition, o))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.offsets.open)) {
		out = append(out, fmt.Sprint("pending ", slices.SortedFunc(maps.Keys(m.offsets.open[id]), compareKeys)))
	}
	return out
}

func (m *Machine) groupCount() int { return len(m.active) + len(m.packed) }

func str(s *string) string {
	if s == nil {
		return "-"
	}
	return *s
}

// describe prints a group: with its soft state, or with more of its durable state.
func describe(g group, soft bool) []string {
	if g, ok := g.(*shareGroup); ok {
		return g.describeForTest()
	}
	if consumer, ok := g.(*consumerGroup); ok {
		out := consumer.describeForTest()
		if !soft {
			out = append(out, consumer.describeFully()...)
		}
		return out
	}
	if s, ok := g.(*streamsGroup); ok {
		return s.describeForTest(!soft)
	}
	c := g.(*classicGroup)
	out := []string{fmt.Sprintf("%s %s generation %d type %s protocol %s leader %s", c.id, c.state, c.generation, str(c.protocolType), str(c.protocol), str(c.leader))}
	if !soft {
		out = append(out, fmt.Sprintf("  subscribed to %v", slices.Sorted(maps.Keys(c.subscribed))))
	}
	for _, mem := range c.order {
		s := fmt.Sprintf("  %s", mem.id)
		if mem.instanceID != nil {
			s += " instance " + *mem.instanceID
		}
		s += fmt.Sprintf(" assigned %q", mem.assignment)
		if !soft && c.protocol != nil {
			s += fmt.Sprintf(" metadata %q session %d rebalance %d", mem.metadata(*c.protocol), mem.sessionTimeoutMs, mem.rebalanceTimeoutMs)
		}
		if soft && mem.join != nil {
			s += " joining"
		}
		if soft && mem.sync != nil {
			s += " syncing"
		}
		out = append(out, s)
	}
	if soft {
		for _, id := range slices.Sorted(maps.Keys(c.pendingJoin)) {
			out = append(out, "  "+id+" pending")
		}
	}
	return out
}

// Ids made by newMachine print as #n.
var madeID = regexp.MustCompile(`-00000000-0000-0000-0000-000000([0-9a-f]{6})`)

func short(s string) string {
	return madeID.ReplaceAllStringFunc(s, func(id string) string {
		var n int
		fmt.Sscanf(id[len(id)-6:], "%x", &n)
		return fmt.Sprintf("#%d", n)
	})
}

var shortID = regexp.MustCompile(`#(\d+)$`)

func long(s string) string {
	return shortID.ReplaceAllStringFunc(s, func(id string) string {
		var n int
		fmt.Sscanf(id, "#%d", &n)
		return fmt.Sprintf("-00000000-0000-0000-0000-%012x", n)
	})
}

// subscription is a consumer's metadata, version 0.
func subscription(topics ...string) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics = topics
	return m.AppendTo(nil)
}

func joined(lines []string) string { return short(strings.Join(lines, "\n")) + "\n" }
