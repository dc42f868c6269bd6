package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// run is the driver's goroutine. It ends when the voter is closed or its disk failed.
func (v *Voter) run() {
	err := v.drive()
	v.mu.Lock()
	v.mu.ended = true
	v.mu.Unlock()
	if err != nil {
		v.o.Logger.Error("the metadata quorum lost this voter", "error", err)
	}
	v.log.fail(cmp.Or(err, ErrClosed))
	close(v.done)
	if err != nil && v.o.OnFailure != nil {
		v.o.OnFailure(err)
	}
}

// drive takes turns until the voter is closed. An error means that it cannot continue.
func (v *Voter) drive() (err error) {
	defer recoverRaft(&err)
	tick := v.o.ElectionTimeout / ticksPerElection
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	ticks := true
	lease := time.AfterFunc(v.leaseTime(), v.lapse)
	defer lease.Stop()
	if err := v.begin(); err != nil {
		return err
	}
	for {
		if err := v.work(); err != nil {
			return err
		}
		if err := v.stepDownIfLapsed(); err != nil {
			return err
		}
		v.publishIntroduction()
		v.updateStatus()
		// The lease ends this voter's leadership if a turn hangs, since the others then elect a new
		// leader. A lone voter needs none: however slow its disk is, no other voter can lead.
		if len(v.members.voters) > 1 {
			lease.Reset(v.leaseTime())
		} else {
			lease.Stop()
		}
		// A lone leader has no heartbeat to send and no timeout, so its ticker stops. But it must
		// lead first. Raft refuses to campaign at a start that has committed changes of the members
		// to apply, and only a tick makes it try again. Without ticks, a voter that crashed after
		// its last peer had left would never lead.
		if needed := !v.members.isAlone(v.self) || v.leading == 0; needed != ticks {
			if ticks = needed; ticks {
				ticker.Reset(tick)
			} else {
				ticker.Stop()
			}
		}
		select {
		case <-v.wake:
		case <-ticker.C:
			if err := v.tick(); err != nil {
				return err
			}
		case <-v.stop:
			return errors.Join(v.store.saveMark(), v.store.appendUnapplied())
		}
	}
}

// begin begins the roll call if this voter has a group. Otherwise it finds out who the voters are.
func (v *Voter) begin() error {
	v.rollCall = newRollCall(v.o.RollCallTimeout)
	for _, r := range slices.Concat(v.store.formatted, v.o.Voters) {
		if !r.DirectoryID.IsZero() {
			v.known[r.NodeID] = r.DirectoryID
		}
	}
	if v.members.bootstrapped() {
		if !v.members.isAlone(v.self) {
			v.sayHello()
		}
		return v.tryStartRaft()
	}
	// If formatting has named another directory for this node, that one stays: this disk is a
	// replacement, and must not bootstrap a group that the other voters do not have.
	if _, ok := v.known[v.self.nodeID]; !ok {
		v.known[v.self.nodeID] = v.self.directory
	}
	if v.o.Belongs && !v.store.copied {
		v.o.Logger.Warn("this node has partitions and no metadata log: waiting for the controllers that have it. If all have lost it, bring back a copy for more than half of them",
			"dir", v.log.dir)
	}
	err := v.bootstrap()
	if v.node == nil {
		v.sayHello()
	}
	return err
}

// startRaft starts raft from the state file and raft's log.
func (v *Voter) startRaft() error {
	node, err := raft.NewRawNode(&raft.Config{
		ID:                        v.self.raftID(),
		ElectionTick:              ticksPerElection,
		HeartbeatTick:             1,
		Storage:                   v.store.raft,
		Applied:                   v.store.applied.index,
		MaxSizePerMsg:             1 << 20,
		MaxInflightMsgs:           64,
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    raftLogger{v.o.Logger},
	})
	if err != nil {
		return err
	}
	v.node = node
	if v.members.voters[0] == v.self {
		// Raft would wait for an election timeout before its first campaign, and every start of a
		// cluster would take that long. So one voter campaigns at once, and again while the others
		// start. Only the first does, since several would split the votes. If there is a leader,
		// the others refuse the pre-vote, and that leader is not disturbed.
		v.election.campaignEarly(0)
		return v.node.Campaign()
	}
	return nil
}

// work takes everything from the inbox, and does what raft then asks for.
func (v *Voter) work() error {
	in := v.take()
	for i := range in.messages {
		if err := v.receive(&in.messages[i]); err != nil {
			return err
		}
	}
	if err := v.propose(in.proposals); err != nil {
		return err
	}
	for _, f := range in.calls {
		if err := f(); err != nil {
			return err
		}
	}
	return v.drainReady()
}

// drainReady does what raft asks for until it asks for nothing more.
func (v *Voter) drainReady() error {
	for v.node != nil && v.node.HasReady() {
		if err := v.stall.write(v.log.dir, func() error { return v.ready(v.node.Ready()) }); err != nil {
			return err
		}
		v.node.Advance(raft.Ready{})
		if err := v.announce(); err != nil {
			return err
		}
	}
	return nil
}

// propose gives raft the proposals of the epoch in which this voter leads.
func (v *Voter) propose(proposals []proposal) error {
	for i, p := range proposals {
		// The controller decided this on the state of an epoch that is over. Another leader may
		// have changed that state since, even if this voter leads again. A LeaderChange tells the
		// controller that the proposal may be lost.
		if uint64(p.epoch) != v.leading {
			continue
		}
		// Raft takes no proposal while it transfers the leadership, or when it has just lost it. If
		// the transfer fails, the epoch continues, and the controller would never learn of a gap in
		// its batches. So this proposal and all later ones return to the front of the inbox. The
		// driver tries again after the next tick or message.
		err := v.node.Propose(p.batch)
		if errors.Is(err, raft.ErrProposalDropped) {
			v.mu.Lock()
			v.mu.inbox.proposals = append(proposals[i:], v.mu.inbox.proposals...)
			v.mu.Unlock()
			return nil
		}
		if err != nil {
			return fmt.Errorf("propose in epoch %d: %w", p.epoch, err)
		}
		v.metrics.proposed = append(v.metrics.proposed, p.at)
	}
	return nil
}

// ready does what raft asks for, in the order that raft requires.
func (v *Voter) ready(rd raft.Ready) error {
	began := time.Now()
	newTerm, err := v.store.persist(&rd, v.transfers.publish)
	if err != nil {
		return err
	}
	if newTerm {
		v.election.noteTermSaved(time.Since(began), v.o.ElectionTimeout)
	}
	if rd.SoftState != nil {
		v.leader, v.leading = rd.SoftState.Lead, 0
		v.metrics.proposed = nil
		if rd.SoftState.RaftState == raft.StateLeader {
			v.leading = v.store.state.term
		}
	}
	// Step replies to hellos with the published raft position, on another goroutine. It must cover
	// the new entries before they are sent. Otherwise a voter could acknowledge them, lose them
	// with its disk, and hear in its roll call of a log that lacks them.
	v.publishIntroduction()
	for _, m := range rd.Messages {
		v.sendRaft(m)
	}
	return v.apply(rd.CommittedEntries)
}

// apply appends committed entries to the metadata log, and shows them to its readers.
func (v *Voter) apply(entries []*pb.Entry) error {
	proposed := 0 // how many of them came from Propose
	batches, err := v.store.apply(entries, func(e *pb.Entry) error {
		if e.GetType() != pb.EntryNormal {
			return v.changeMembers(e)
		}
		if len(e.GetData()) > 0 && e.GetTerm() == v.leading && v.hasBegunEpoch() {
			proposed++
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := v.show(batches); err != nil {
		return err
	}
	v.metrics.committed(proposed)
	if v.store.applied.index-v.store.state.mark.index >= markEvery {
		return v.store.saveMark()
	}
	return nil
}

// hasBegunEpoch reports whether this voter leads, and has applied the LeaderChange of its epoch.
func (v *Voter) hasBegunEpoch() bool {
	return v.leading != 0 && uint64(v.log.view().leader.epoch) == v.leading
}

// show lets readers see the batches that were just appended, and the leader that they name.
func (v *Voter) show(batches []byte) error {
	old := v.log.view()
	leader, voters := old.leader, old.voters
	if err := absorb(batches, &leader, &voters); err != nil {
		return err
	}
	// The log may begin after the LeaderChange of its last epoch, because a snapshot covers that
	// record. Readers would then know no leader until the next election, and this node's broker
	// could not register. If that epoch is raft's current term, raft's leader stands in for the
	// record.
	if epoch := v.store.applied.epoch; leader.epoch < epoch && uint64(epoch) == v.store.state.term {
		if m, ok := v.members.find(v.leader); ok {
			leader = leadership{id: m.nodeID, epoch: epoch, offset: -1}
		}
	}
	// No record says that a leader has stepped down, and a voter that is unreachable gets none that
	// names its successor. Without this, its controller would stay active.
	if leader.id == v.self.nodeID && uint64(leader.epoch) != v.leading {
		leader.id = NoLeader
	}
	if len(batches) == 0 && leader == old.leader {
		return nil
	}
	v.log.update(func(view *view) {
		view.end, view.voters = v.log.log.End(), voters
		// The lease may have lapsed since old was read. Writing an unchanged leader back would
		// revive a leadership that readers have seen end.
		if leader != old.leader {
			view.leader = leader
		}
	})
	return nil
}

// announce proposes the control batch that names the new leader, as the first one of its epoch.
func (v *Voter) announce() error {
	if v.leading == 0 || v.announced == v.leading {
		return nil
	}
	v.announced = v.leading
	voters := v.peers.replicas(v.members.voters)
	if sameVoters(v.log.view().voters, voters) {
		voters = nil
	}
	return v.node.Propose(appendLeaderChange(nil, time.Now().UnixMilli(), v.self.nodeID, v.members.voters, voters))
}

// tick tells raft that a tick has passed. A voter that is in no group, or does not hear from the
// leader, says hello now and then.
func (v *Voter) tick() error {
	if v.node == nil {
		v.sayHello()
		return v.tryStartRaft()
	}
	v.election.tick(v.node, v.leader != raft.None)
	// The leader may be sending to an old address, or may have dropped this member. Raft's messages
	// repair neither, but a hello does.
	if v.leading != 0 {
		v.unheard = 0
	} else if v.unheard++; v.unheard%ticksPerElection == 0 {
		v.sayHello()
	}
	if err := v.transfers.tick(v.node, v.store.applied.index); err != nil {
		return err
	}
	v.followers.tick(v.node, v.leading != 0)
	if v.leading != 0 {
		v.mu.Lock()
		v.mu.missing = v.followers.missingVoters()
		v.mu.Unlock()
	}
	v.greetMissing()
	v.probeContacts()
	v.stall.check(v.leader != raft.None, v.leading != 0, v.store.applied.index, v.store.raft.last, v.stallCause)
	// While there is a leader, its commit index applies each change of the members. Only a voter
	// that does not hear from one needs the word of another controller.
	if v.unheard >= ticksPerElection {
		return v.adoptChange()
	}
	return v.reconcileLearners()
}

// isNamed reports whether the metadata log names the address of this voter. It does not name one
// that has no vote. Of those, one that wants to vote has to say so.
func (v *Voter) isNamed() bool {
	if !slices.Contains(v.members.voters, v.self) {
		return !v.joins() || slices.Contains(v.members.joining, v.self)
	}
	return slices.ContainsFunc(v.log.view().voters, func(r Replica) bool {
		return r.NodeID == v.self.nodeID && slices.Equal(r.Endpoints, v.o.Endpoints)
	})
}
