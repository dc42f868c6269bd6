package quorum

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/sleep"
)

// How the members of the raft group change, while it decides. Only the leader changes them, one at
// a time. A change is a raft entry of its own. If it is one of the voters, the entry also holds the
// batch that names the voters in the metadata log. So the log and raft never disagree about them.

// AddVoter makes a controller vote that follows the quorum, as soon as it has caught up. It returns
// when that is committed and applied here, or when ctx ends. Then the controller may still become a
// voter. If it votes already, that is no error.
//
// The error wraps ErrNotLeader if this node does not lead, DUPLICATE_VOTER if a voter has the node
// id and another directory, and REQUEST_TIMED_OUT if the controller does not follow, or not fast
// enough. (KIP-853)
func (v *Voter) AddVoter(ctx context.Context, r Replica) error {
	m, why := member{r.NodeID, r.DirectoryID}, ""
	return v.change(ctx, &why, func() (done bool, err error) {
		if slices.Contains(v.members.voters, m) {
			return true, nil
		}
		if old, ok := v.members.voterOn(m.nodeID); ok {
			return false, fmt.Errorf("%w: controller %d is a voter with directory %s: remove that voter first", kerr.DuplicateVoter, m.nodeID, old.directory)
		}
		if !slices.Contains(v.members.learners, m) {
			if v.observers.knows(observerKey(m)) {
				return false, fmt.Errorf("%w: node %d follows the metadata log as a broker or a controller of Apache Kafka does, and neither can vote with ottla's controllers", kerr.InvalidRequest, m.nodeID)
			}
			why = fmt.Sprintf("no controller %d with directory %s follows the metadata quorum: start it, with controller.quorum.bootstrap.servers naming the others", m.nodeID, m.directory)
			return false, nil
		}
		why = fmt.Sprintf("controller %d has not caught up: it has the entries up to %d of %d", m.nodeID, matchIndex(v.node, m), v.store.applied.index)
		if slices.Contains(v.members.joining, m) || !v.mayChangeMembers() {
			return false, nil
		}
		if len(r.Endpoints) > 0 {
			v.peers.places[m] = r.Endpoints
		}
		return false, v.proposeMember(pb.ConfChangeAddLearnerNode, m, true)
	})
}

// RemoveVoter takes the vote from a controller. It returns when that is committed and applied here,
// or when ctx ends. The controller goes on following the log while it runs.
//
// The error wraps ErrNotLeader if this node does not lead. A leader that is to remove itself hands
// the leadership over first, and returns that, too. It wraps VOTER_NOT_FOUND if there is no such
// voter, and INVALID_REQUEST if it is the last one, or if too many of the others do not respond.
// (KIP-853)
func (v *Voter) RemoveVoter(ctx context.Context, r Replica) error {
	m, why, proposed := member{r.NodeID, r.DirectoryID}, "", false
	return v.change(ctx, &why, func() (done bool, err error) {
		why = "the other voters have not confirmed it"
		missing := slices.DeleteFunc(v.followers.missingVoters(), func(id int32) bool { return id == m.nodeID })
		switch {
		case !slices.Contains(v.members.voters, m) && proposed:
			return true, nil
		case !slices.Contains(v.members.voters, m):
			return false, fmt.Errorf("%w: controller %d with directory %s is not a voter", kerr.VoterNotFound, m.nodeID, m.directory)
		case len(v.members.voters) == 1:
			return false, fmt.Errorf("%w: controller %d is the only voter: add another first", kerr.InvalidRequest, m.nodeID)
		case 2*len(missing) >= len(v.members.voters)-1 && !proposed:
			// Half of the remaining voters or more are missing. The removal could be committed with
			// the help of the voter that it removes, but nothing after it, not even its reversal.
			return false, fmt.Errorf("%w: without controller %d the voters would have no majority, because controller %d does not respond or has a new disk: start that one, or remove it first",
				kerr.InvalidRequest, m.nodeID, missing[0])
		case m == v.self:
			// A leader that removed itself would step down, and leave the others to an election
			// timeout. So it transfers the leadership, and the caller repeats the request there.
			v.transferLeadership(raft.None)
			return false, nil
		case !v.mayChangeMembers():
			return false, nil
		}
		proposed = true
		return false, v.proposeMember(pb.ConfChangeAddLearnerNode, m, false)
	})
}

// changePause is how long change waits between two steps.
const changePause = 20 * time.Millisecond

// change has the driver take a step, again and again, until that is done or returns an error. If
// ctx ends first, why says what it was waiting for.
func (v *Voter) change(ctx context.Context, why *string, step func() (done bool, err error)) error {
	for {
		var done bool
		var err error
		ran := v.call(ctx, func() error {
			if v.leading == 0 || v.node == nil {
				err = ErrNotLeader
				return nil
			}
			done, err = step()
			return nil
		})
		if errors.Is(ran, ErrClosed) {
			return ran
		}
		if ran != nil {
			return fmt.Errorf("%w: controller %d waits for its disk", kerr.RequestTimedOut, v.self.nodeID)
		}
		if done || err != nil {
			return err
		}
		if sleep.For(ctx, changePause) != nil {
			return fmt.Errorf("%w: %s", kerr.RequestTimedOut, *why)
		}
	}
}

// mayChangeMembers reports whether this voter leads, and raft takes a change now. It does so when
// the entry that begins the epoch is applied, and no other change is on its way.
func (v *Voter) mayChangeMembers() bool {
	if !v.hasBegunEpoch() {
		return false
	}
	pending := errors.New("pending")
	return v.store.raft.walk(v.store.applied.index, v.store.raft.last, func(e *pb.Entry) error {
		if e.GetType() != pb.EntryNormal {
			return pending
		}
		return nil
	}) == nil
}

// proposeMember proposes that m becomes a voter or a learner, which may join the voters, or no
// member. Raft may refuse; then the caller finds the members unchanged.
func (v *Voter) proposeMember(kind pb.ConfChangeType, m member, joins bool) error {
	change := &pb.ConfChangeV2{
		Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: proto.Uint64(m.raftID())}},
		Context: appendBool(appendMember(nil, m), joins),
	}
	if next := v.members.after(0, kind, m, joins); len(next.voters) != len(v.members.voters) {
		change.Context = appendVotersBatch(change.Context, time.Now().UnixMilli(), v.peers.replicas(next.voters))
	}
	if err := v.node.ProposeConfChange(change); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		return fmt.Errorf("propose a change of the quorum's members: %w", err)
	}
	return nil
}

// changeMembers applies a raft entry that changes the members.
func (v *Voter) changeMembers(e *pb.Entry) error {
	// The membership can be ahead of the applied entries: it came with a welcome or a snapshot, was
	// adopted, or was saved before a restart. An older change must not take it back.
	if e.GetIndex() <= v.members.changed {
		return nil
	}
	change, m, joins, _, err := memberChange(e)
	if err != nil {
		return err
	}
	kind := change.GetChanges()[0].GetType()
	if kind == pb.ConfChangeRemoveNode && m == v.self {
		// This learner was absent, and the leader adds it again. Until then it stays in its own
		// state, which a start would otherwise refuse as that of another controller.
		return nil
	}
	v.store.state.membership = v.members.after(e.GetIndex(), kind, m, joins)
	v.node.ApplyConfChange(change)
	v.followers.forget(m)
	v.o.Logger.Info("the members of the metadata quorum changed", "nodeId", m.nodeID, "directory", m.directory,
		"votes", kind == pb.ConfChangeAddNode, "follows", kind != pb.ConfChangeRemoveNode, "voters", len(v.members.voters))
	// The state is saved at once, so that a restart does not count the votes of the old members. If
	// that fails, the record of the vote is not written either: the next start would find it ahead
	// of the state, and take the disk for an older copy.
	if err := v.store.saveState(); err != nil {
		return err
	}
	return v.store.guard.writeVote(v.store.state)
}

// adoptChange applies an entry that changes the members before raft has committed it here, if
// another controller already has the resulting membership, which proves the commit.
//
// Raft changes the members when an entry is applied, and only a leader passes the commit index on.
// If the leader fails in between, the controller with the longest log may still go by the old
// voters, of which no majority is left. The one that knows the new voters cannot win against it.
func (v *Voter) adoptChange() error {
	index := v.peers.newer.changed
	if index <= max(v.members.changed, v.store.applied.index) || index > v.store.raft.last {
		return nil
	}
	e, err := v.store.entry(index)
	if err != nil || e.GetType() == pb.EntryNormal { // a later leader has replaced it elsewhere
		return err
	}
	change, m, joins, _, err := memberChange(e)
	if err != nil {
		return err
	}
	// An entry at the same index may still be another change, of a leader that never committed it.
	// It is applied only if it gives exactly the membership that the other controller has.
	next := v.members.after(index, change.GetChanges()[0].GetType(), m, joins)
	if !bytes.Equal(next.append(nil), v.peers.newer.append(nil)) {
		return nil
	}
	if err := v.transfers.drop(); err != nil { // its snapshot may have older members
		return err
	}
	return v.changeMembers(e)
}

// memberChange decodes a raft entry that changes the members: whom, whether it joins the voters,
// and the batch that the entry adds to the metadata log, if any.
func memberChange(e *pb.Entry) (change *pb.ConfChangeV2, m member, joins bool, batch []byte, err error) {
	change = new(pb.ConfChangeV2)
	if err := proto.Unmarshal(e.GetData(), change); err != nil {
		return nil, m, false, nil, fmt.Errorf("raft entry %d: %w", e.GetIndex(), err)
	}
	if e.GetType() != pb.EntryConfChangeV2 || len(change.GetChanges()) != 1 || len(change.GetContext()) <= memberSize {
		return nil, m, false, nil, fmt.Errorf("raft entry %d changes the members in a way that this release of ottla does not know", e.GetIndex())
	}
	m, batch = takeMember(change.GetContext())
	return change, m, batch[0] != 0, batch[1:], nil
}

// admit makes the leader take in another voter that said hello: as a learner if it is not a member,
// or at its new address. joins says that the other wants to vote.
func (v *Voter) admit(m member, joins bool) error {
	// The directory was copied from another member, so raft would take the two for one. Adding the
	// copy as a learner would demote the original. The welcome stops the copy instead.
	if known, ok := v.members.find(m.raftID()); ok && known != m {
		return nil
	}
	beginsToJoin := joins && !slices.Contains(v.members.joining, m) && !slices.Contains(v.members.voters, m)
	if !v.members.contains(m) || beginsToJoin {
		return v.proposeMember(pb.ConfChangeAddLearnerNode, m, joins)
	}
	named := v.log.view().voters
	if voters := v.peers.replicas(v.members.voters); !sameVoters(named, voters) {
		err := v.node.Propose(appendVotersBatch(nil, time.Now().UnixMilli(), voters))
		if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
			return fmt.Errorf("propose the addresses of the voters: %w", err)
		}
	}
	return nil
}

// Missing returns the voters that have not answered for longer than an election takes. Only the
// leader knows them; others return nil. It never waits for the disk.
func (v *Voter) Missing() []int32 {
	if v.log.view().leader.id != v.self.nodeID {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.missing
}

// reconcileLearners removes the learners that are gone, and promotes those that join and have
// caught up. It proposes at most one change, and is called once a tick.
func (v *Voter) reconcileLearners() error {
	if v.leading == 0 {
		return nil
	}
	for _, m := range v.members.learners {
		if v.followers.isGone(m, v.o.ElectionTimeout) && v.mayChangeMembers() {
			return v.proposeMember(pb.ConfChangeRemoveNode, m, false)
		}
	}
	for _, m := range v.members.joining {
		if !v.followers.mayPromote(m, matchIndex(v.node, m), v.store.applied.index) || !v.mayChangeMembers() {
			continue
		}
		// Raft changes one member at a time. The unresponsive voter with the same node id is
		// demoted first, which leaves all voters that respond. The membership still says that the
		// learner joins, so any later leader can promote it by a second change.
		if old, taken := v.members.voterOn(m.nodeID); taken {
			v.o.Logger.Warn("replacing an unresponsive voter by a controller with the same node id and another disk",
				"nodeId", m.nodeID, "directory", old.directory, "newDirectory", m.directory)
			return v.proposeMember(pb.ConfChangeAddLearnerNode, old, false)
		}
		return v.proposeMember(pb.ConfChangeAddNode, m, false)
	}
	return nil
}
