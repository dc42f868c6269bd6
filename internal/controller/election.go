package controller

import (
	"slices"

	"ottla/internal/base/lists"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// An election says which replicas may become leader. Source: Kafka's
// PartitionChangeBuilder.Election.
type election int8

const (
	// electOnline keeps a leader that is able to lead, and else elects an ISR or ELR member.
	electOnline election = iota
	// electPreferred elects the first replica if it is in the ISR.
	electPreferred
	// electUnclean elects an active replica that may lack records, if there is no better one.
	electUnclean
)

// nobody is not the id of any broker.
const nobody int32 = -1

// A change computes the record that changes a partition, including the election of a leader. Its
// fields begin as the partition is now; the caller sets what is to change. Source: Kafka's
// PartitionChangeBuilder; KIP-966 for the ELR.
type change struct {
	topicID  uuid.UUID
	id       int32
	was      *metadata.Partition
	level    protocol.MetadataVersion
	useELR   bool
	recovers bool // leader recovery is in force, see report_log_ends.go
	// awaitsRelease says that a leader commits alone only after it has asked to, see keepsMembers.
	awaitsRelease bool
	minISRRule    minISRRule
	mode          election
	mayLead       func(broker int32) bool
	readiness     func(broker int32) protocol.Readiness // chooses among equal candidates
	directory     func(broker int32) uuid.UUID          // the log directory of a new replica

	replicas, isr, adding, removing []int32
	elr, lastKnown                  []int32
	directories                     map[int32]uuid.UUID // of replicas that moved to another, by broker
	recovery                        metadata.RecoveryState
	uncleanShutdown                 int32 // a broker that may have lost its tail, or nobody
	emptied                         int32 // a broker whose replica was created again without its records, or nobody
	recovered                       int32 // the broker that leader recovery has chosen, or nobody
	// awaitsReports puts off an unclean election among several replicas, whose logs are to be
	// compared. best is the broker with the best of them, or nobody.
	awaitsReports bool
	best          int32
}

// change returns a change of a partition. Active brokers whose log directory is online may lead it.
func (t *turn) change(topic *metadata.Topic, id int32) *change {
	p := topic.Partition(id)
	c := &change{
		topicID: topic.ID, id: id, was: p, level: t.version, useELR: t.elr(), recovers: t.recoversLeaders(),
		minISRRule: t.minISR(topic.Name), directory: t.directory, readiness: t.readiness,
		replicas: p.Replicas, isr: p.ISR, adding: p.Adding, removing: p.Removing, elr: p.ELR, lastKnown: p.LastKnownELR,
		recovery: p.LeaderRecoveryState, uncleanShutdown: nobody, emptied: nobody, recovered: nobody, mode: electOnline,
		awaitsReports: t.recoversLeaders(), best: nobody, awaitsRelease: t.awaitsRelease(),
	}
	c.mayLead = func(broker int32) bool {
		return t.active(broker) && t.image().Broker(broker).HasLogDir(c.directoryOf(broker))
	}
	if t.unclean(topic.Name) {
		c.mode = electUnclean
	}
	return c
}

// minISR returns min.insync.replicas of the partition as it will be. Leaders count its replicas in
// the same way, see [metadata.Partition.Factor].
func (c *change) minISR() int { return c.minISRRule.of(len(c.replicas) - len(c.adding)) }

// directory returns the log directory of a new replica, if the broker has only one. Else the broker
// says later where it is (AssignReplicasToDirs).
func (t *turn) directory(broker int32) uuid.UUID {
	if b := t.image().Broker(broker); b != nil && len(b.LogDirs) == 1 {
		return b.LogDirs[0]
	}
	return uuid.Metadata // as a directory id this means UNASSIGNED
}

// record returns the record of the change, or nil if nothing changes.
func (c *change) record() *records.PartitionChangeRecord {
	r := records.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = c.topicID, c.id
	c.completeReassignment()
	c.keepELR()
	c.elect(r)
	if r.Leader == metadata.LeaderUnchanged && c.bumpsEpoch() {
		r.Leader = c.was.Leader
	}
	// Without an ELR the last member stays in the ISR: it says who may lead. If an unclean
	// cancellation takes its replica away, the first one stands in.
	if !c.useELR && len(c.isr) == 0 && !containsAll(c.replicas, c.was.ISR) {
		c.isr = []int32{c.replicas[0]}
	}
	if (len(c.isr) > 0 || c.useELR) && !slices.Equal(c.isr, c.was.ISR) {
		r.ISR = lists.NonNil(c.isr)
	}
	r.Replicas = changed(c.replicas, c.was.Replicas)
	r.AddingReplicas = changed(c.adding, c.was.Adding)
	r.RemovingReplicas = changed(c.removing, c.was.Removing)
	if c.level >= protocol.DirectoriesSince {
		if dirs := c.allDirectories(); !slices.Equal(dirs, c.was.Directories) {
			r.Directories = dirs
		}
	}
	if c.recovery != c.was.LeaderRecoveryState {
		r.LeaderRecoveryState = int8(c.recovery)
	}
	if c.useELR {
		if !c.recovers {
			c.rememberLeader(r)
		}
		r.EligibleLeaderReplicas = changed(c.elr, c.was.ELR)
		r.LastKnownELR = changed(c.lastKnown, c.was.LastKnownELR)
	}
	if isNoOp(r) {
		return nil
	}
	return r
}

func isNoOp(r *records.PartitionChangeRecord) bool {
	return r.ISR == nil && r.Leader == metadata.LeaderUnchanged && r.Replicas == nil && r.RemovingReplicas == nil && r.AddingReplicas == nil &&
		r.LeaderRecoveryState == int8(metadata.RecoveryUnchanged) && r.Directories == nil && r.EligibleLeaderReplicas == nil && r.LastKnownELR == nil
}

// changed returns now, or nil if it equals before, as a record wants it.
func changed(now, before []int32) []int32 {
	if slices.Equal(now, before) {
		return nil
	}
	return lists.NonNil(now)
}

// completeReassignment ends a reassignment if all new replicas have caught up. If there are to be
// fewer replicas, all that stay must have, or good copies would be deleted in favour of bad ones.
// The old replicas also stay while they are needed, see [change.needs].
func (c *change) completeReassignment() {
	if len(c.adding) == 0 && len(c.removing) == 0 {
		return
	}
	replicas := without(c.replicas, c.removing...)
	isr := within(c.isr, replicas)
	if len(isr) == 0 || !containsAll(isr, c.adding) || len(c.removing) > len(c.adding) && len(isr) < len(replicas) || c.needs(c.removing) {
		return
	}
	c.replicas, c.isr, c.adding, c.removing = replicas, isr, nil, nil
}

// needs reports whether removing these replicas would delete a copy of all acknowledged records,
// and leave fewer copies than min.insync.replicas. One failed disk could then lose what acks=all
// promised. Kafka only keeps the ISR from becoming empty.
func (c *change) needs(replicas []int32) bool {
	complete := within(c.replicas, slices.Concat(c.isr, c.was.ISR, c.elr, c.lastKnown))
	left := without(complete, replicas...)
	return len(left) < min(len(complete), c.minISR(), len(without(c.replicas, replicas...)))
}

// keepELR puts replicas that leave the ISR into the ELR, while the high watermark cannot move. They
// hold everything that was acknowledged. One that may have lost records since goes to the last
// known ELR instead, from which only leader recovery elects.
func (c *change) keepELR() {
	if !c.useELR {
		return
	}
	if !c.keepsMembers() {
		c.elr, c.lastKnown = nil, nil
		return
	}
	var elr []int32
	for _, id := range slices.Concat(c.was.ELR, c.was.ISR) {
		if !slices.Contains(elr, id) && !slices.Contains(c.isr, id) && slices.Contains(c.replicas, id) && id != c.uncleanShutdown {
			elr = append(elr, id)
		}
	}
	known := c.lastKnown
	if c.recovers {
		left := within(slices.Concat(c.was.ELR, c.was.ISR), []int32{c.uncleanShutdown})
		known = without(append(without(known, left...), left...), slices.Concat(c.isr, elr)...)
	}
	c.elr, c.lastKnown = elr, without(within(known, c.replicas), c.emptied)
}

// keepsMembers reports whether the replicas that leave the ISR stay members of a leader recovery,
// because the high watermark cannot move without them.
//
// That is so below min.insync.replicas. It is also so if the controller leaves one of three or more
// replicas in the ISR, until that one releases the others with AlterPartition. After a crash of
// all, the last in the ISR is the one that has not come back. The missing release then proves that
// it has acknowledged nothing alone. With two replicas each failover would need a release.
func (c *change) keepsMembers() bool {
	return len(c.isr) < min(c.minISR(), len(c.replicas)) || c.awaitsRelease && len(c.isr) == 1 && len(c.replicas) >= 3
}

// elect chooses the leader, and sets it in r if it is a new one.
func (c *change) elect(r *records.PartitionChangeRecord) {
	leader, unclean := c.choose()
	if leader == c.was.Leader {
		return
	}
	r.Leader = leader
	switch {
	case unclean:
		// The other replicas may hold what the new leader lacks. None of them is a clean candidate
		// before it has caught up. After a recovery they still have what was acknowledged.
		members := slices.Concat(c.lastKnown, c.elr)
		c.isr, c.elr, c.lastKnown = []int32{leader}, nil, nil
		if leader == c.recovered && c.keepsMembers() {
			c.lastKnown = without(members, leader)
		}
		c.recovery = metadata.Recovering
	case slices.Contains(c.elr, leader):
		c.isr = []int32{leader}
		c.completeReassignment() // no further change of the ISR may follow
		c.keepELR()
	}
}

// choose returns the leader, and whether it may lack acknowledged records.
func (c *change) choose() (leader int32, unclean bool) {
	preferred := c.replicas
	if len(c.removing) > 0 { // those come last
		preferred = append(without(c.replicas, c.removing...), within(c.replicas, c.removing)...)
	}
	if c.mode == electPreferred && len(preferred) > 0 && slices.Contains(c.isr, preferred[0]) && c.mayLead(preferred[0]) {
		return preferred[0], false
	}
	if c.was.Leader != metadata.NoLeader && slices.Contains(c.replicas, c.was.Leader) && c.clean(c.was.Leader) {
		return c.was.Leader, false
	}
	for _, good := range [][]int32{c.isr, c.elr} {
		if candidates := slices.DeleteFunc(within(preferred, good), func(id int32) bool { return !c.clean(id) }); len(candidates) > 0 {
			return readiest(candidates, c.readiness), false
		}
	}
	// No replica is known to hold everything.
	if c.recovered != nobody {
		return c.recovered, true
	}
	// A lone replica has no rival. Without leader recovery, the last to leave the ISR is as good as
	// any other.
	if last := len(c.lastKnown) - 1; c.useELR && (!c.recovers || len(c.replicas) == 1) &&
		len(c.isr) == 0 && len(c.elr) == 0 && last >= 0 && c.mayLead(c.lastKnown[last]) {
		return c.lastKnown[last], true
	}
	if c.mode != electUnclean {
		return metadata.NoLeader, false
	}
	switch running := c.running(); {
	case len(running) == 0, len(running) > 1 && c.awaitsReports:
		return metadata.NoLeader, false
	case c.best != nobody:
		return c.best, true
	default:
		return running[0], true
	}
}

// running returns the replicas that may lead, in their order.
func (c *change) running() []int32 {
	return slices.DeleteFunc(slices.Clone(c.replicas), func(id int32) bool { return !c.mayLead(id) })
}

// clean reports whether a broker may lead and is known to hold everything that was acknowledged.
func (c *change) clean(broker int32) bool {
	return (slices.Contains(c.isr, broker) || c.useELR && slices.Contains(c.elr, broker)) && c.mayLead(broker)
}

// bumpsEpoch reports whether the same leader must begin a new epoch. It must when a replica is
// removed, so that this one stops fetching. In old clusters it must also when the ISR shrinks.
func (c *change) bumpsEpoch() bool {
	if !containsAll(c.replicas, c.was.Replicas) {
		return true
	}
	return c.level < protocol.NoEpochBumpOnShrinkSince && !containsAll(c.isr, c.was.ISR)
}

// rememberLeader notes who led last when the ISR becomes empty, and forgets it when there is a
// leader again. If the ELR was switched on while there was no leader, the ISR still had the last
// one.
func (c *change) rememberLeader(r *records.PartitionChangeRecord) {
	switch {
	case r.ISR != nil && len(r.ISR) == 0:
		last := []int32{c.was.Leader}
		if c.was.Leader == metadata.NoLeader {
			last = c.was.ISR
		}
		if len(last) == 1 && slices.Contains(c.replicas, last[0]) {
			c.lastKnown = last
		}
	case r.Leader >= 0, c.was.Leader != metadata.NoLeader && r.Leader == metadata.LeaderUnchanged:
		c.lastKnown = nil
	}
}

// allDirectories returns the log directories of the replicas as they will be.
func (c *change) allDirectories() []uuid.UUID {
	dirs := make([]uuid.UUID, len(c.replicas))
	for i, broker := range c.replicas {
		dirs[i] = c.directoryOf(broker)
	}
	return dirs
}

// directoryOf returns the log directory of one replica as it will be.
func (c *change) directoryOf(broker int32) uuid.UUID {
	if dir, ok := c.directories[broker]; ok {
		return dir
	}
	if dir, ok := c.was.Directory(broker); ok {
		return dir
	}
	return c.directory(broker)
}

// A departure says which broker leaves the partitions, and how. A field that does not apply is
// nobody.
type departure struct {
	remove  int32 // leaves every ISR and must not lead
	unclean int32 // may have lost its tail: leaves every ISR and ELR
	// planned says that remove shuts down. That needs no release, see [change.keepsMembers]: the
	// quorum may end with this node, and the last replica has to go on.
	planned bool
}

// elections emits the changes of all partitions that concerned selects, ordered by topic name.
// Source: Kafka's ReplicationControlManager.generateLeaderAndIsrUpdates.
func (t *turn) elections(d departure, concerned func(*metadata.Partition) bool) {
	img := t.image() // the loop emits nothing
	var changes []*records.PartitionChangeRecord
	for topic := range img.Topics() {
		for id, p := range topic.Partitions() {
			if !concerned(p) {
				continue
			}
			c := t.change(topic, id)
			c.isr = without(p.ISR, d.remove, d.unclean)
			c.uncleanShutdown, c.awaitsRelease = d.unclean, c.awaitsRelease && !d.planned
			mayLead := c.mayLead
			c.mayLead = func(broker int32) bool { return broker != d.remove && mayLead(broker) }
			if r := c.record(); r != nil {
				changes = append(changes, r)
			}
		}
	}
	for _, r := range changes {
		t.emit(r)
	}
}

// inISR selects the partitions that have the broker in their ISR.
func inISR(broker int32) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool { return slices.Contains(p.ISR, broker) }
}

// leaderless selects the partitions without a leader.
func leaderless(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }

// fence emits that a broker leads nothing, and that clients are not told of it.
func (t *turn) fence(id int32) { t.fenceDeparting(departure{remove: id, unclean: nobody}) }

// fenceDeparting is fence for the broker that a departure removes.
func (t *turn) fenceDeparting(d departure) {
	id := d.remove
	t.elections(d, inISR(id))
	t.emit(&records.BrokerRegistrationChangeRecord{BrokerID: id, BrokerEpoch: t.image().Broker(id).Epoch, Fenced: fenced})
}

// fenceEnded fences a broker whose process has ended. It does nothing if the
// metadata or a connection says that another process has taken its place, or that it lives, or if
// it may not have found this controller yet. Whoever noticed the end says so again.
func (t *turn) fenceEnded(x incarnation) {
	b := t.image().Broker(x.broker)
	if b == nil || b.Epoch != x.epoch || b.Fenced || t.connected(x.broker) || t.sessions.isNew(x.broker, t.now) {
		return
	}
	t.because(processEnded, x.broker)
	t.fence(x.broker)
}

// Values of the fields of a BrokerRegistrationChangeRecord; 0 changes nothing.
const (
	fenced               int8 = 1
	unfenced             int8 = -1
	inControlledShutdown int8 = 1
)

// unfence emits that a broker has caught up, and has partitions without a leader elect one. There
// may also be enough brokers now for the replicas that topics lack.
func (t *turn) unfence(id int32) {
	t.emit(&records.BrokerRegistrationChangeRecord{BrokerID: id, BrokerEpoch: t.image().Broker(id).Epoch, Fenced: unfenced})
	t.elections(departure{remove: nobody, unclean: nobody}, leaderless)
	t.growTopics()
}

// shutDown emits that a broker wants to stop, and moves its leaderships away.
func (t *turn) shutDown(id int32) {
	t.emit(&records.BrokerRegistrationChangeRecord{BrokerID: id, BrokerEpoch: t.image().Broker(id).Epoch, InControlledShutdown: inControlledShutdown})
	t.elections(departure{remove: id, unclean: nobody, planned: true}, inISR(id))
}

// leads reports whether a broker leads any partition.
func (t *turn) leads(id int32) bool {
	for topic := range t.image().Topics() {
		for _, p := range topic.Partitions() {
			if p.Leader == id {
				return true
			}
		}
	}
	return false
}
