package controller

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/peak"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
)

// The controller demotes a broker that is sick, long before its session ends. The evidence is the
// [protocol.Symptoms] in the heartbeats, and brokers that have any heartbeat several times a
// second.
//
// A demotion consists of clean elections, so a wrong one loses no record of acks=all. It can lose
// records of acks=1. So a broker is demoted only if it is the only sick one. A demotion is not in
// the metadata: the next controller finds the same symptoms.

const (
	// delayFactor is how many times longer than the delays of the other nodes one has to be.
	delayFactor = 4
	// heartbeatSlack is how late a heartbeat may be, at least.
	heartbeatSlack = 400 * time.Millisecond
	// slowWitnesses is how many leaders have to find a follower slow. One may have a bad link.
	slowWitnesses = 2
	// catchUpTime is how long a broker is not called slow after its disk has recovered, or after a
	// silence that the user has allowed.
	catchUpTime = 10 * time.Second
)

// demotionCounts counts demotions, in the order of [protocol.DemotionCauses].
type demotionCounts [len(protocol.DemotionCauses)]atomic.Int64

func (c *demotionCounts) of(cause string) *atomic.Int64 {
	return &c[slices.Index(protocol.DemotionCauses[:], cause)]
}

// Demotions returns how often this controller has demoted a broker for one of
// [protocol.DemotionCauses].
func (c *Controller) Demotions(cause string) int64 { return c.demotions.of(cause).Load() }

// reportDemotion records and counts that the demotion is no longer was.
func (l *loop) reportDemotion(was protocol.Demotion) {
	switch now := l.world.demotion; {
	case now == was:
	case now.Cause == "":
		l.logger.Info("the demotion of a broker has ended", "broker", was.BrokerID)
	default:
		l.c.demotions.of(now.Cause).Add(1)
		l.timeline.Record(demotionEvent(now))
	}
}

func (t *turn) isDemoted(broker int32) bool {
	return t.demotion.Cause != "" && t.demotion.BrokerID == broker
}

// noteHeartbeat prolongs a broker's session, and keeps its symptoms and readiness there.
func (t *turn) noteHeartbeat(req *kmsg.BrokerHeartbeatRequest) *session {
	if s := t.sessions.of[req.BrokerID]; s != nil && (len(s.symptoms.Dirs) > 0 || t.isOverdue(s) && t.keepsSession(req.BrokerID)) {
		s.excusedUntil = t.now.Add(catchUpTime)
	}
	s := t.sessions.touch(req.BrokerID, req.CurrentMetadataOffset, t.now)
	if !s.symptoms.BlocksMetadata() {
		s.blockedSince = t.now
	}
	s.symptoms, s.readiness, s.fileSettings = protocol.SymptomsOf(req), protocol.ReadinessOf(req), protocol.FileSettingsOf(req)
	return s
}

// reviewSymptoms begins, repeats or ends a demotion, after a heartbeat of sender.
func (t *turn) reviewSymptoms(sender int32) {
	if !t.demotes() {
		t.demotion = protocol.Demotion{}
		return
	}
	if t.hasLongBeenBlocked(sender) {
		d := diskDemotion(sender, t.sessions.of[sender].symptoms.Dirs[0])
		t.because(demotionCauses[d.Cause], sender)
		t.fence(sender)
		t.demotion = d
	}
	t.replaceIfStranded(sender)
	sick := t.sickBrokers()
	if id := t.demotion.BrokerID; t.isDemoted(id) {
		switch i := slices.IndexFunc(sick, func(d protocol.Demotion) bool { return d.BrokerID == id }); {
		case t.isFencedAsSick(id):
			return
		case i < 0:
			t.demotion = protocol.Demotion{}
		case sender != id && sick[i] == t.demotion:
			return // its own heartbeats are often enough to look for new leaderships
		}
	}
	if len(sick) == 1 && t.demote(sick[0]) {
		t.demotion = sick[0]
	}
}

// hasLongBeenBlocked reports whether an active broker has not followed the metadata for a whole
// session, while another one does. It is then fenced like one whose session has ended.
func (t *turn) hasLongBeenBlocked(broker int32) bool {
	if s := t.sessions.of[broker]; !t.active(broker) || !s.symptoms.BlocksMetadata() || t.now.Sub(s.blockedSince) < t.sessions.timeout {
		return false
	}
	for _, s := range t.witnesses {
		if !s.BlocksMetadata() {
			return true
		}
	}
	return false
}

// isFencedAsSick reports whether the demoted broker is fenced for its symptoms. Once its session
// has ended, it is simply down.
func (t *turn) isFencedAsSick(broker int32) bool {
	b, s := t.image().Broker(broker), t.sessions.of[broker]
	return b != nil && b.Fenced && t.now.Before(s.deadline) && (t.isOverdue(s) && t.demotion.Cause == protocol.CauseSilent || s.symptoms.BlocksMetadata())
}

func diskDemotion(broker int32, dir protocol.SickDir) protocol.Demotion {
	if dir.StalledMs > 0 {
		return protocol.Demotion{BrokerID: broker, Cause: protocol.CauseDiskStalled, Path: dir.Path}
	}
	return protocol.Demotion{BrokerID: broker, Cause: protocol.CauseDiskFull, Path: dir.Path}
}

func (t *turn) demotes() bool {
	return t.setting("ottla.leader.demotion.enable", metadata.ClusterDefaults) == "true"
}

// sickBrokers returns the active brokers that have symptoms. A heartbeat that is overdue is one.
func (t *turn) sickBrokers() (sick []protocol.Demotion) {
	slow := map[int32]int{}
	for _, s := range t.witnesses {
		for _, id := range s.Slow {
			slow[id]++
		}
	}
	for b := range t.image().UnfencedBrokers() {
		s, d := t.sessions.of[b.ID], protocol.Demotion{BrokerID: b.ID}
		switch {
		case s == nil || b.InControlledShutdown:
			continue
		case t.isOverdue(s):
			d.Cause = protocol.CauseSilent
		case len(s.symptoms.Dirs) > 0:
			d = diskDemotion(b.ID, s.symptoms.Dirs[0])
		case slow[b.ID] >= slowWitnesses && t.now.After(s.excusedUntil):
			d.Cause = protocol.CauseSlow
		default:
			continue
		}
		sick = append(sick, d)
	}
	return sick
}

// witnesses yields the active brokers whose symptoms are current.
func (t *turn) witnesses(yield func(int32, *protocol.Symptoms) bool) {
	for id, s := range t.sessions.of {
		if s.heard && t.active(id) && !t.isOverdue(s) && !yield(id, &s.symptoms) {
			return
		}
	}
}

// isOverdue reports whether a broker's heartbeat should have arrived.
func (t *turn) isOverdue(s *session) bool {
	interval := firstHeartbeat
	if s.heard {
		interval = cmp.Or(time.Duration(s.symptoms.IntervalMs)*time.Millisecond, t.sessions.timeout)
	}
	last := s.deadline.Add(-t.sessions.timeout) // without the time in which this controller was deaf
	return t.now.Sub(last) > interval+max(heartbeatSlack, delayFactor*t.commitWait.At(t.now))
}

// demote emits what follows from the sickness of the only sick broker. It returns false if the
// evidence is not enough, or there is nothing to move.
func (t *turn) demote(d protocol.Demotion) bool {
	id := d.BrokerID
	symptoms := &t.sessions.of[id].symptoms
	if !metadata.RunsOttla(t.image().Broker(id).Features) {
		return false // Apache Kafka's brokers keep Apache Kafka's timing
	}
	t.because(demotionCauses[d.Cause], id)
	switch {
	case d.Cause == protocol.CauseSilent:
		return !t.keepsSession(id) && t.isSilentToFollowers(id) && t.sideline(id)
	case d.Cause == protocol.CauseSlow:
		return t.moveLeaderships(id, inISR(id))
	case !t.hasOnlySickDisk(id, time.Duration(symptoms.Dirs[0].StalledMs)*time.Millisecond):
		return false
	case symptoms.BlocksMetadata(): // it would not learn of the new leaders
		t.sideline(id)
		return true
	}
	return t.moveLeaderships(id, func(p *metadata.Partition) bool {
		dir, _ := p.Directory(id)
		return slices.ContainsFunc(symptoms.Dirs, func(d protocol.SickDir) bool { return d.ID == dir })
	})
}

// keepsSession reports whether the user has chosen how long a broker may be silent. The other
// brokers count too, since a new controller has never heard from the silent one.
func (t *turn) keepsSession(broker int32) bool {
	keeps := t.config.IsSet("broker.session.timeout.ms") || t.sessions.of[broker].symptoms.KeepsSession
	for _, s := range t.witnesses {
		keeps = keeps || s.KeepsSession
	}
	return keeps
}

// silenceReporters returns the witnesses that get no response to their fetches from a leader.
func (t *turn) silenceReporters(leader int32) (reporters []int32) {
	for id, s := range t.witnesses {
		if slices.Contains(s.Silent, leader) {
			reporters = append(reporters, id)
		}
	}
	return reporters
}

// isSilentToFollowers reports whether most of a leader's in-sync followers get no response from it.
func (t *turn) isSilentToFollowers(leader int32) bool {
	reporters := t.silenceReporters(leader)
	if len(reporters) == 0 {
		return false
	}
	var followers []int32
	for topic := range t.image().Topics() {
		for _, p := range topic.Partitions() {
			if p.Leader == leader && !containsAll(followers, p.ISR) {
				followers = append(followers, without(p.ISR, followers...)...)
			}
		}
	}
	followers = without(followers, leader)
	return 2*len(within(followers, reporters)) > len(followers)
}

// hasOnlySickDisk reports whether all other active brokers have reported on their disks, and a
// stall is long compared with theirs and the controllers'. stalled is 0 for a full disk.
func (t *turn) hasOnlySickDisk(broker int32, stalled time.Duration) bool {
	var waits []time.Duration
	for id, s := range t.sessions.of {
		if id == broker || !t.active(id) {
			continue
		}
		if !s.heard {
			return false
		}
		waits = append(waits, time.Duration(s.symptoms.DiskWaitMs)*time.Millisecond)
	}
	return len(waits) > 0 && (stalled == 0 || stalled >= delayFactor*max(peak.Median(waits), t.commitWait.At(t.now)))
}

// sideline fences a broker if all ISRs can do without it. Otherwise it only moves its leaderships.
// It reports whether it has changed anything.
func (t *turn) sideline(broker int32) bool {
	for topic := range t.image().Topics() {
		for _, p := range topic.Partitions() {
			if len(p.Replicas) > 1 && slices.Contains(p.ISR, broker) && !state.CanSpare(len(p.ISR)-1, t.minISR(topic.Name).of(p.Factor())) {
				return t.moveLeaderships(broker, inISR(broker))
			}
		}
	}
	t.fence(broker)
	return true
}

// moveLeaderships has other in-sync replicas lead the partitions of a broker that concerned
// selects, and reports whether there were any. The broker leaves the ISRs that can do without it.
func (t *turn) moveLeaderships(broker int32, concerned func(*metadata.Partition) bool) (moved bool) {
	var changes []*change
	for topic := range t.image().Topics() {
		for id, p := range topic.Partitions() {
			if p.Leader != broker || !concerned(p) {
				continue
			}
			c := t.change(topic, id)
			others := slices.DeleteFunc(without(p.ISR, broker), func(id int32) bool { return !c.mayLead(id) })
			// A sick leader serves more clients than one that cannot be reached. The end of a
			// reassignment could leave none of the others.
			if !slices.ContainsFunc(without(others, p.Removing...), func(id int32) bool { return t.readiness(id) != protocol.Unreached }) {
				continue
			}
			if state.CanSpare(len(others), c.minISR()) {
				c.isr = others
			}
			c.mode, c.mayLead = electOnline, func(id int32) bool { return slices.Contains(others, id) }
			changes = append(changes, c)
		}
	}
	for _, c := range changes {
		t.emit(c.record())
	}
	return len(changes) > 0
}
