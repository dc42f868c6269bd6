package quorum

import (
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
	if err == nil {
		v.log.fail(ErrClosed)
		close(v.done)
		return
	}
	v.o.Logger.Error("the metadata quorum lost this voter", "error", err)
	v.log.fail(err)
	close(v.done)
	if v.o.OnFailure != nil {
		v.o.OnFailure(err)
	}
}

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
		if err := v.giveUpLapsed(); err != nil {
			return err
		}
		v.publishIntroduction()
		v.updateStatus()
		if len(v.state.voters) > 1 {
			lease.Reset(v.leaseTime())
		} else { // nobody else can lead
			lease.Stop()
		}
		// A lone leader has nothing to time. A lone voter may need ticks to get elected: raft
		// refuses to campaign at a start that has changes of the members to apply.
		if needed := !v.state.isAlone(v.self) || v.leading == 0; needed != ticks {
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
			return errors.Join(v.saveMark(), v.leaveAll())
		}
	}
}

// begin begins the roll call if the group is founded, and else finds out who the voters are.
func (v *Voter) begin() error {
	v.rollCall = newRollCall(v.o.RollCallTimeout)
	if v.state.founded() {
		if !v.state.isAlone(v.self) {
			v.sayHello()
		}
		return v.tryStartRaft()
	}
	if _, ok := v.known[v.self.nodeID]; !ok {
		v.learn(v.self)
	}
	if v.o.Belongs && !v.copied {
		v.o.Logger.Warn("this node has partitions and no metadata log: waiting for the controllers that have it. If all have lost it, bring back a copy for more than half of them",
			"dir", v.log.dir)
	}
	err := v.found()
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
		Storage:                   v.raft,
		Applied:                   v.applied.index,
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
	if v.state.voters[0] == v.self {
		// One voter tries to get elected at once, and again while the others start. If there is a
		// leader, they refuse it.
		v.hurry = newHurry(0)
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
	return v.settle()
}

// settle does what raft asks for until it asks for nothing more.
func (v *Voter) settle() error {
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

// propose gives raft the proposals of the epoch in which this voter leads. Raft takes none while it
// hands the leadership over, nor when it has just lost it. Then they wait, in their order, until
// raft takes them or another epoch begins.
func (v *Voter) propose(proposals []proposal) error {
	for i, p := range proposals {
		if uint64(p.epoch) != v.leading {
			continue // of an epoch that is over: a LeaderChange says so
		}
		err := v.node.Propose(p.batch)
		if errors.Is(err, raft.ErrProposalDropped) {
			v.putBack(proposals[i:])
			return nil
		}
		if err != nil {
			return fmt.Errorf("propose in epoch %d: %w", p.epoch, err)
		}
		v.metrics.proposed = append(v.metrics.proposed, p.at)
	}
	return nil
}

// putBack returns proposals to the inbox, before those that came meanwhile. The driver looks at
// them after the next tick or message.
func (v *Voter) putBack(proposals []proposal) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.inbox.proposals = append(proposals, v.mu.inbox.proposals...)
}

// ready does what raft asks for, in the order that raft requires.
func (v *Voter) ready(rd raft.Ready) error {
	if err := v.persist(&rd); err != nil {
		return err
	}
	if rd.SoftState != nil {
		v.leader, v.leading = rd.SoftState.Lead, 0
		v.metrics.proposed = nil
		if rd.SoftState.RaftState == raft.StateLeader {
			v.leading = v.state.term
		}
	}
	v.publishIntroduction()
	for _, m := range rd.Messages {
		v.sendRaft(m)
	}
	return v.apply(rd.CommittedEntries)
}

// persist writes what raft must not forget. Raft's messages may leave only after that. The state
// file comes last: its commit index counts the entries that are written here, and not the ones that
// they replace.
func (v *Voter) persist(rd *raft.Ready) error {
	began, changed, newTerm := time.Now(), false, false
	if hard := rd.HardState; !raft.IsEmptyHardState(hard) {
		newTerm = hard.GetTerm() != v.state.term
		// The commit index alone is not worth a write: raft finds it again.
		changed = newTerm || hard.GetVote() != v.state.vote
		v.state.term, v.state.vote, v.state.commit = hard.GetTerm(), hard.GetVote(), hard.GetCommit()
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := v.install(rd.Snapshot); err != nil {
			return err
		}
	}
	if len(rd.Entries) > 0 {
		if err := v.raft.append(rd.Entries); err != nil {
			return err
		}
	}
	if changed {
		if err := v.saveState(); err != nil {
			return err
		}
	}
	if newTerm {
		if err := errors.Join(v.saveQuorumState(), v.noteVoting()); err != nil {
			return err
		}
		v.patience = min(int(time.Since(began)*ticksPerElection/v.o.ElectionTimeout), maxPatience)
	}
	return nil
}

// apply appends committed entries to the metadata log, and shows them to its readers.
func (v *Voter) apply(entries []*pb.Entry) error {
	if len(entries) > 0 {
		if err := v.dropCopy(bootstrapID); err != nil {
			return err
		}
	}
	var batches []byte
	applied, ours := v.applied, 0
	for _, e := range entries {
		if e.GetType() != pb.EntryNormal {
			if err := v.changeMembers(e); err != nil {
				return err
			}
		}
		batch, err := materialise(e, applied.offset)
		if err != nil {
			return err
		}
		count, err := batchCount(e)
		if err != nil {
			return err
		}
		if applied.index, applied.term = e.GetIndex(), e.GetTerm(); count > 0 {
			applied.offset, applied.epoch = applied.offset+count, int32(e.GetTerm())
		}
		batches = append(batches, batch...)
		if count > 0 && e.GetType() == pb.EntryNormal && e.GetTerm() == v.leading && e.GetTerm() == uint64(v.log.view().leader.epoch) {
			ours++
		}
	}
	if len(batches) > 0 {
		if _, err := v.log.log.AppendAsFollower(batches); err != nil {
			return fmt.Errorf("append to %s: %w", v.log.dir, err)
		}
	}
	v.applied = applied
	if err := v.show(batches); err != nil {
		return err
	}
	v.metrics.committed(ours)
	if v.applied.index-v.state.mark.index >= markEvery {
		return v.saveMark()
	}
	return nil
}

// show lets readers see the batches that were just appended, and the leader that they name.
func (v *Voter) show(batches []byte) error {
	old := v.log.view()
	leader, voters := old.leader, old.voters
	if err := absorb(batches, &leader, &voters); err != nil {
		return err
	}
	// The log may begin behind the LeaderChange of its last epoch: a snapshot covers that record.
	if epoch := v.applied.epoch; leader.epoch < epoch && uint64(epoch) == v.state.term {
		if m, ok := v.state.find(v.leader); ok {
			leader = leadership{id: m.nodeID, epoch: epoch, offset: -1}
		}
	}
	if leader.id == v.self.nodeID && uint64(leader.epoch) != v.leading {
		leader.id = NoLeader // this node led that epoch and does so no longer
	}
	if len(batches) == 0 && leader == old.leader {
		return nil
	}
	v.log.update(func(view *view) {
		view.end, view.voters = v.log.log.End(), voters
		if leader != old.leader { // else it stays as it is: it may have lapsed meanwhile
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
	voters := v.replicas(v.state.voters)
	if sameVoters(v.log.view().voters, voters) {
		voters = nil
	}
	return v.node.Propose(appendLeaderChange(nil, time.Now().UnixMilli(), v.self.nodeID, v.state.voters, voters))
}

// tick tells raft that a tick has passed. A voter that is in no group, or does not hear from the
// leader, says hello now and then.
func (v *Voter) tick() error {
	if v.node == nil {
		v.sayHello()
		return v.tryStartRaft()
	}
	v.tickRaft()
	if v.leading != 0 {
		v.unheard = 0
	} else if v.unheard++; v.unheard%ticksPerElection == 0 {
		v.sayHello()
	}
	if err := v.tickTransfers(); err != nil {
		return err
	}
	v.noteSilence()
	v.greetMissing()
	v.probeContacts()
	v.checkStall()
	if v.unheard >= ticksPerElection {
		return v.adoptChange()
	}
	return v.tendLearners()
}

// isNamed reports whether the metadata log names the address of this voter. It does not name one
// that has no vote. Of those, one that wants to vote has to say so.
func (v *Voter) isNamed() bool {
	if !slices.Contains(v.state.voters, v.self) {
		return !v.joins() || slices.Contains(v.state.joining, v.self)
	}
	return slices.ContainsFunc(v.log.view().voters, func(r Replica) bool {
		return r.NodeID == v.self.nodeID && slices.Equal(r.Endpoints, v.o.Endpoints)
	})
}
