package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit/timeline"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// The metadata says what has changed, and only the turn that decides it knows why. So a turn names
// the cause before it emits records, and its events are derived from both. The loop does that
// when the records are committed and answered, so that no failover waits for it.

// A cause is why the controller changes brokers and partitions.
type cause struct {
	code string // never changes
	// text has %d for the id of the broker, if the cause has one.
	text     string
	severity timeline.Severity
}

var (
	processEnded   = cause{"process_ended", "the process of broker %d has ended without a shutdown", timeline.Warning}
	sessionExpired = cause{"session_expired", "broker %d has missed its heartbeats", timeline.Warning}
	crashed        = cause{"crashed", "broker %d has restarted after a crash", timeline.Warning}
	dirFailed      = cause{"log_dir_failed", "a log directory of broker %d has failed", timeline.Warning}
	stranded       = cause{"stranded", "followers cannot replicate from broker %d", timeline.Warning}
	corruptReplica = cause{"corrupt_replica", "a replica on broker %d is corrupt", timeline.Warning}
	restarted      = cause{"restarted", "broker %d has restarted", timeline.Info}
	shutsDown      = cause{"shutdown", "broker %d shuts down", timeline.Info}
	wantsFence     = cause{"requested", "broker %d has asked for it", timeline.Info}
	inService      = cause{"in_service", "broker %d is in service", timeline.Info}
	unregistered   = cause{"unregistered", "broker %d was removed", timeline.Info}

	preferredLeaders = cause{"preferred_leader", "their preferred leaders are back", timeline.Info}
	otherCause       = cause{"other", "the metadata has changed", timeline.Info}

	// demotionCauses are by [protocol.DemotionCauses].
	demotionCauses = map[string]cause{
		protocol.CauseSilent:      {protocol.CauseSilent, "broker %d does not respond", timeline.Warning},
		protocol.CauseSlow:        {protocol.CauseSlow, "broker %d is much slower than its peers", timeline.Warning},
		protocol.CauseDiskStalled: {protocol.CauseDiskStalled, "a disk of broker %d is stalled", timeline.Warning},
		protocol.CauseDiskFull:    {protocol.CauseDiskFull, "a disk of broker %d is full", timeline.Warning},
	}

	// requestCauses hold until a handler names another.
	requestCauses = map[kmsg.Key]cause{
		kmsg.ElectLeaders:              {"election", "an administrator or the balancer has asked for it", timeline.Info},
		kmsg.AlterPartitionAssignments: {"move", "their replicas have moved", timeline.Info},
		kmsg.AlterPartition:            {"leader_request", "their leaders have asked for it", timeline.Info},
		protocol.ReportLogEndsKey:      {"leader_recovery", "leader recovery has found the best logs", timeline.Info},
	}
)

// A mark says that the records of a turn from an index on have a cause, until the next mark.
type mark struct {
	cause
	broker int32 // or nobody
	first  int
	before *metadata.Image
	began  time.Time // if that is known to be earlier than the turn
}

// because names the cause of the records that follow. broker may be nobody.
func (t *turn) because(c cause, broker int32) {
	m := mark{cause: c, broker: broker, first: len(t.emitted), before: t.image()}
	if s := t.sessions.of[broker]; s != nil && c == sessionExpired {
		m.began = s.deadline.Add(-t.sessions.timeout)
	}
	if last := len(t.marks) - 1; last >= 0 && t.marks[last].first == m.first { // it has caused nothing
		t.marks = t.marks[:last]
	}
	t.marks = append(t.marks, m)
}

// event returns one that says what has happened because of the mark.
func (m *mark) event(kind timeline.Kind, what string) timeline.Event {
	e := timeline.Event{Kind: kind, Severity: m.severity, Cause: m.code, Summary: what + ": " + m.text, Began: m.began}
	if m.broker != nobody {
		e.Nodes, e.Summary = []int32{m.broker}, what+": "+fmt.Sprintf(m.text, m.broker)
	}
	return e
}

func (l *loop) recordEvents(committed *entry) {
	for _, t := range committed.turns {
		for _, e := range t.events() {
			l.timeline.Record(e)
		}
	}
}

// events returns those of the turn's records.
func (t *turn) events() (events []timeline.Event) {
	for i := range t.marks {
		m, emitted, after := &t.marks[i], t.emitted, t.image()
		if i+1 < len(t.marks) {
			emitted, after = emitted[:t.marks[i+1].first], t.marks[i+1].before
		}
		if emitted = emitted[m.first:]; len(emitted) > 0 {
			events = slices.Concat(events, m.brokerEvents(after), t.partitionEvents(m, emitted, after), m.upgradeEvents(after))
		}
	}
	for i := range events {
		events[i].Time = t.now
	}
	return events
}

// brokerEvents says whether the mark's broker was fenced or unfenced.
func (m *mark) brokerEvents(after *metadata.Image) []timeline.Event {
	serves := func(img *metadata.Image) bool { b := img.Broker(m.broker); return b != nil && !b.Fenced }
	switch was, is := serves(m.before), serves(after); {
	case was && !is:
		return []timeline.Event{m.event(timeline.NodeFenced, fmt.Sprintf("Broker %d is fenced", m.broker))}
	case is && !was:
		return []timeline.Event{{Kind: timeline.NodeUnfenced, Nodes: []int32{m.broker}, Summary: fmt.Sprintf("Broker %d is in service", m.broker)}}
	}
	return nil
}

// upgradeEvents says which features have a higher level. Those of a new cluster have no mark.
func (m *mark) upgradeEvents(after *metadata.Image) []timeline.Event {
	var raised []string
	levels := maps.Collect(after.Features())
	levels[protocol.FeatureOttla] = int16(after.OttlaVersion())
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		if was := m.before.FeatureLevel(name); levels[name] > was {
			raised = append(raised, fmt.Sprintf("%s from %d to %d", name, was, levels[name]))
		}
	}
	if len(raised) == 0 {
		return nil
	}
	return []timeline.Event{{Kind: timeline.UpgradeEnded, Summary: "The cluster is upgraded: " + strings.Join(raised, ", ")}}
}

// partitionEvents returns one event for each way in which the records have changed partitions.
func (t *turn) partitionEvents(m *mark, emitted []records.Message, after *metadata.Image) (events []timeline.Event) {
	seen, index := map[topicpartition.ByID]bool{}, map[string]int{}
	for _, message := range emitted {
		r, ok := message.(*records.PartitionChangeRecord)
		if !ok {
			continue
		}
		tp := topicpartition.ByID{TopicID: r.TopicID, Partition: r.PartitionID}
		was, is := m.before.Partition(tp.TopicID, tp.Partition), after.Partition(tp.TopicID, tp.Partition)
		if seen[tp] || was == nil || is == nil {
			continue
		}
		seen[tp] = true
		isUnclean := was.Leader != is.Leader && isUncleanElection(was, is) && !t.recoveries.electedIntact(tp, was.LeaderEpoch)
		for _, e := range slices.Concat(m.leaderEvents(was, is, isUnclean), m.isrEvents(was, is), moveEvents(was, is)) {
			i, known := index[e.Summary]
			if !known {
				i, index[e.Summary], events = len(events), len(events), append(events, e)
			}
			events[i].Count(after.Topic(tp.TopicID).Name, e.Nodes)
		}
	}
	return events
}

func (m *mark) leaderEvents(was, is *metadata.Partition, isUnclean bool) []timeline.Event {
	var e timeline.Event
	switch {
	case was.Leader == is.Leader:
		return nil
	case is.Leader == metadata.NoLeader:
		if e = m.event(timeline.LeadersChanged, "Partitions have no leader"); e.Severity != timeline.Info {
			e.Severity = timeline.Critical
		}
	case isUnclean:
		e = m.event(timeline.LeadersChanged, "Partitions have leaders that may lack acknowledged records")
		e.Severity, e.Cause = timeline.Critical, "unclean_election"
	case was.Reassigning() && !is.Reassigning():
		return nil // a part of the move
	default:
		e = m.event(timeline.LeadersChanged, "Partitions have new leaders")
	}
	if m.broker == nobody {
		e.Nodes = without([]int32{was.Leader, is.Leader}, metadata.NoLeader)
	}
	return []timeline.Event{e}
}

// isrEvents leaves out the replicas that a move adds or removes.
func (m *mark) isrEvents(was, is *metadata.Partition) (events []timeline.Event) {
	for _, id := range within(without(was.ISR, is.ISR...), is.Replicas) {
		e := m.event(timeline.ISRShrank, fmt.Sprintf("Broker %d has left ISRs", id))
		if e.Nodes = append(e.Nodes, id); m.cause == requestCauses[kmsg.AlterPartition] {
			e.Severity, e.Cause, e.Summary = timeline.Warning, "behind", fmt.Sprintf("Broker %d has left ISRs: it has not kept up with their leaders", id)
		}
		events = append(events, e)
	}
	for _, id := range without(without(is.ISR, was.ISR...), was.Adding...) {
		events = append(events, timeline.Event{Kind: timeline.ISRGrew, Nodes: []int32{id}, Summary: fmt.Sprintf("Broker %d has joined ISRs", id)})
	}
	return events
}

// moveEvents says whether a reassignment has ended. One that only removes replicas may end in the
// record that begins it.
func moveEvents(was, is *metadata.Partition) []timeline.Event {
	removed := without(was.Replicas, is.Replicas...)
	if is.Reassigning() || !was.Reassigning() && len(removed) == 0 {
		return nil
	}
	e := timeline.Event{Kind: timeline.MoveEnded, Cause: "completed", Summary: "Replicas have moved", Nodes: slices.Concat(was.Adding, was.Removing, removed)}
	if !containsAll(is.Replicas, was.Adding) || !containsAll(removed, was.Removing) {
		e.Cause, e.Summary = "cancelled", "A move of replicas was cancelled"
	}
	return []timeline.Event{e}
}

// demotionEvent returns the event of a demotion that begins.
func demotionEvent(d protocol.Demotion) timeline.Event {
	m := mark{cause: demotionCauses[d.Cause], broker: d.BrokerID}
	e := m.event(timeline.NodeDemoted, fmt.Sprintf("Broker %d is demoted", d.BrokerID))
	e.Details = "Others take over its leaderships. Check its process, disks and network."
	if d.Path != "" {
		e.Summary += " (" + d.Path + ")"
	}
	return e
}

// activationEvent says that a controller has become the active one. former may be nobody.
func activationEvent(id, former, epoch int32) timeline.Event {
	e := timeline.Event{Kind: timeline.ControllerChanged, Nodes: []int32{id}, Summary: fmt.Sprintf("Node %d is the active controller", id),
		Details: fmt.Sprintf("Its epoch is %d.", epoch)}
	if former != nobody && former != id {
		e.Nodes, e.Summary = append(e.Nodes, former), fmt.Sprintf("%s, in place of node %d", e.Summary, former)
	}
	return e
}
