package controller

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
)

// A leader is stranded if it sends heartbeats, its ISR is below min.insync.replicas, and enough
// followers to commit without it cannot join: they get no response, or its disk stalls. Such a
// partition commits nothing, so no overdue heartbeat is needed as evidence.

// maxStrandedRecovery is the longest ottla.leader.recovery.timeout.ms for which a stranded leader
// is fenced. The fault may end at any moment, and the fence would then outlast it.
const maxStrandedRecovery = time.Minute

// replaceIfStranded elects from the ELR where a leader is stranded.
//
// Followers that have crashed are not in the ELR. Only leader recovery elects them, and only while
// the leader is absent. So after a session's time the leader is fenced until that recovery is over.
func (t *turn) replaceIfStranded(leader int32) {
	t.because(stranded, leader)
	needsRecovery := false
	for _, c := range t.strandedPartitions(leader) {
		if slices.ContainsFunc(c.elr, c.mayLead) {
			t.emit(c.record())
		} else {
			needsRecovery = needsRecovery || c.recovers && slices.ContainsFunc(c.lastKnown, c.mayLead)
		}
	}
	s, recovery := t.sessions.of[leader], t.config.Duration("ottla.leader.recovery.timeout.ms")
	if !needsRecovery || recovery > maxStrandedRecovery || t.setting("ottla.acks.durable", metadata.ClusterDefaults) != "true" {
		s.strandedSince = time.Time{}
		return
	}
	if s.strandedSince = cmp.Or(s.strandedSince, t.now); t.now.Sub(s.strandedSince) >= t.sessions.timeout {
		s.fencedUntil = t.now.Add(recovery + t.sessions.timeout)
		t.fence(leader)
	}
}

// strandedPartitions returns a change for each partition in which a leader is stranded. Only the
// followers that cannot join may lead in it.
func (t *turn) strandedPartitions(leader int32) (changes []*change) {
	cutOff, stalled := t.silenceReporters(leader), t.longStalledDirs(leader)
	if len(cutOff)+len(stalled) == 0 || !metadata.RunsOttla(t.image().Broker(leader).Features) {
		return nil
	}
	var healthy []int32
	for id, s := range t.witnesses {
		if len(s.Dirs) == 0 {
			healthy = append(healthy, id)
		}
	}
	for topic := range t.image().Topics() {
		for id, p := range topic.Partitions() {
			if p.Leader != leader || len(p.ELR)+len(p.LastKnownELR) == 0 {
				continue
			}
			c, shutOut := t.change(topic, id), cutOff
			if slices.Contains(stalled, c.directoryOf(leader)) {
				shutOut = healthy
			}
			others := within(without(c.running(), p.ISR...), shutOut)
			if len(p.ISR) < c.minISR() && len(others) >= c.minISR() {
				c.mode, c.mayLead = electOnline, func(id int32) bool { return slices.Contains(others, id) }
				changes = append(changes, c)
			}
		}
	}
	return changes
}

// longStalledDirs returns a broker's log directories that have made no progress for a session's
// time.
func (t *turn) longStalledDirs(broker int32) (dirs []uuid.UUID) {
	for _, d := range t.sessions.of[broker].symptoms.Dirs {
		if d.StalledMs >= t.sessions.timeout.Milliseconds() {
			dirs = append(dirs, d.ID)
		}
	}
	return dirs
}
