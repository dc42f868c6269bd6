package state

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A step is a line of a script: `verb [broker] [argument] [until=action]`.
type step struct {
	verb   *verb
	broker int // 0 is whichever leads
	arg    string
	until  string // the action before which the task pauses
}

// A verb is a kind of step.
type verb struct {
	name    string
	weight  int      // how often it is drawn
	subject subject  // whether it names a broker
	args    []string // to draw from
	pauses  []string // likewise, for until
	do      func(m *model, b *broker, s step)
}

type subject int

const (
	cluster subject = iota
	anyBroker
	mostlyLeader
)

var (
	someKeys     = strings.Fields("a b c A B ab bc ca aB bA Cd e")
	someSettings = strings.Fields(`retention=-1 retention=-1 retention=30m retention=2h bytes=-1 bytes=-1 bytes=2 bytes=6
		local=0 local=3 local=-1 tiered=true tiered=true tiered=true tiered=true tiered=false copy=true copy=true copy=false
		policy=delete policy=compact policy=compact,delete`)

	movePauses   = strings.Fields("lead move move readback")
	copyPauses   = strings.Fields("barrier announce upload copied copied readback")
	deletePauses = strings.Fields("barrier deleting remove deleted")
	allPauses    = slices.Concat(movePauses, copyPauses, deletePauses)
)

var verbs = []verb{
	// Clients. Each letter is the key of a record, and a capital is a tombstone. append leaves the
	// records uncommitted, produce commits them, and segment also rolls the logs of the ISR.
	{"append", 2, cluster, someKeys, nil, func(m *model, _ *broker, s step) { m.appendKeys(s.arg) }},
	{"produce", 8, cluster, someKeys, nil, func(m *model, _ *broker, s step) { m.appendKeys(s.arg); m.replicate() }},
	{"segment", 8, cluster, someKeys, nil, func(m *model, _ *broker, s step) { m.produceSegment(s.arg) }},

	// Administrators. A trim to a negative offset counts from the high watermark, which is -1.
	// configure tells no broker, and set tells all.
	{"trim", 3, mostlyLeader, strings.Fields("-1 -2 -4 -7 1 3"), movePauses, (*model).startTrim},
	{"undelete", 3, mostlyLeader, strings.Fields("0 0 30m"), movePauses, func(m *model, b *broker, s step) {
		m.start(b, "undelete", s.until, func(t *task) { t.undelete(duration(s.arg)) })
	}},
	{"configure", 5, cluster, someSettings, nil, func(m *model, _ *broker, s step) { m.configure(changed(m.settings, s.arg)) }},
	{"set", 5, cluster, someSettings, nil, func(m *model, _ *broker, s step) { m.configure(changed(m.settings, s.arg)); m.informAll() }},
	{"upgrade", 1, cluster, nil, nil, func(m *model, _ *broker, _ step) { m.upgrade() }},
	{"drop", 0, cluster, nil, nil, func(m *model, _ *broker, _ step) { m.dropped, m.droppedAt = true, m.now }},

	// Replicas. An election from outside the ISR is unclean. isolate removes a broker from the ISR.
	{"fetch", 8, anyBroker, nil, nil, on((*model).fetch)},
	{"roll", 6, anyBroker, nil, nil, func(_ *model, b *broker, _ step) { b.log.roll() }},
	{"retain", 8, anyBroker, nil, nil, on((*model).retain)},
	{"compact-disk", 4, anyBroker, nil, nil, on((*model).compactDisk)},
	{"inform", 2, anyBroker, nil, nil, on((*model).inform)},
	{"elect", 5, anyBroker, nil, nil, on((*model).elect)},
	{"isolate", 1, anyBroker, nil, nil, func(m *model, b *broker, _ step) { b.inSync = b == m.leader; m.commit() }},
	{"replace", 1, anyBroker, nil, nil, on((*model).replace)},
	{"restart", 1, anyBroker, nil, nil, on((*model).restart)},

	// The driver. offload is replay, pass and retain in one.
	{"pass", 20, mostlyLeader, nil, allPauses, starts((*task).work)},
	{"offload", 6, anyBroker, nil, nil, on((*model).offload)},
	{"compact", 6, mostlyLeader, nil, copyPauses, starts((*task).compact)},
	{"sweep", 0, anyBroker, nil, allPauses, starts((*task).sweep)},
	{"resume", 4, anyBroker, nil, allPauses, func(_ *model, b *broker, s step) {
		if len(b.tasks) > 0 {
			b.tasks[0].run(s.until)
		}
	}},
	{"timeout", 4, mostlyLeader, nil, nil, on((*model).timeOut)},

	// The remote metadata. land appends the oldest record whose writer has timed out or restarted.
	{"replay", 3, anyBroker, nil, nil, func(m *model, b *broker, _ step) { m.replay(b, len(m.remoteMetadata)) }},
	{"land", 3, cluster, nil, nil, func(m *model, _ *broker, _ step) { m.landOldest() }},
	{"repeat", 2, cluster, strings.Fields("1 2 3 5 8"), nil, func(m *model, _ *broker, s step) { m.repeat(int(number(s.arg))) }},

	// Time. The grace time is an hour.
	{"wait", 8, cluster, strings.Fields("1m 20m 40m 1h"), nil, func(m *model, _ *broker, s step) { m.now += duration(s.arg).Milliseconds() }},
	{"settle", 0, cluster, nil, nil, func(m *model, _ *broker, _ step) { m.settle() }},
}

func on(f func(*model, *broker)) func(*model, *broker, step) {
	return func(m *model, b *broker, _ step) { f(m, b) }
}

func starts(body func(*task)) func(*model, *broker, step) {
	return func(m *model, b *broker, s step) { m.start(b, s.verb.name, s.until, body) }
}

// take performs a step, and checks the model.
func (m *model) take(s step) {
	defer func() {
		if r := recover(); r != nil {
			m.failf("panic: %v", r)
		}
	}()
	b := m.leader
	if s.broker > 0 {
		b = m.brokers[s.broker-1]
	}
	s.verb.do(m, b, s)
	m.check()
}

func (m *model) produceSegment(keys string) {
	m.appendKeys(keys)
	m.replicate()
	for _, b := range m.brokers {
		if b.inSync {
			b.log.roll()
		}
	}
}

func (m *model) startTrim(b *broker, s step) {
	offset := number(s.arg)
	if offset < 0 {
		offset = max(0, b.log.hw+1+offset)
	}
	m.start(b, "trim", s.until, func(t *task) { t.trim(offset) })
}

func (m *model) offload(b *broker) {
	m.replay(b, len(m.remoteMetadata))
	m.start(b, "pass", "", (*task).work)
	m.retain(b)
}

func (m *model) landOldest() {
	if len(m.inFlight) > 0 {
		m.land(m.inFlight[0])
		m.inFlight = m.inFlight[1:]
	}
}

// settle ends all faults, and runs passes hours apart until they write nothing.
func (m *model) settle() {
	m.upgrade()
	m.informAll()
	for _, b := range m.brokers {
		for len(b.tasks) > 0 {
			b.tasks[0].run("")
		}
	}
	for len(m.inFlight) > 0 {
		m.landOldest()
	}
	for round, quiet := 0, 0; quiet < 2 && m.problem == ""; round++ {
		written := len(m.remoteMetadata)
		m.now += (3 * time.Hour).Milliseconds()
		m.check()
		m.quietRound()
		if quiet++; len(m.remoteMetadata) > written {
			quiet = 0
		}
		if round == 20 {
			m.failf("the passes never stop writing")
		}
	}
	m.checkSettled()
}

func (m *model) quietRound() {
	if m.dropped {
		m.start(m.leader, "sweep", "", (*task).sweep)
		return
	}
	for _, b := range m.brokers {
		m.fetch(b)
	}
	m.leader.log.roll()
	m.offload(m.leader)
	m.compactDisk(m.leader)
	m.start(m.leader, "compact", "", (*task).compact)
}

// changed returns settings with one `name=value` applied.
func changed(s Settings, setting string) Settings {
	switch name, value, _ := strings.Cut(setting, "="); name {
	case "retention":
		s.Total.Age = duration(value)
	case "bytes":
		s.Total.Bytes = number(value)
	case "local":
		s.Local.Bytes = number(value)
	case "tiered":
		s.Enabled = must(strconv.ParseBool(value))
	case "copy":
		s.CopyDisabled = !must(strconv.ParseBool(value))
	case "policy":
		s.Delete, s.Compact = strings.Contains(value, "delete"), strings.Contains(value, "compact")
	default:
		panic("unknown setting " + name)
	}
	return s
}

func number(s string) int64 { return must(strconv.ParseInt(s, 10, 64)) }

func duration(s string) time.Duration {
	if s == "-1" {
		return -1
	}
	return must(time.ParseDuration(s))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
