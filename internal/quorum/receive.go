package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A StrangerError says why a message of another controller is not for this one.
type StrangerError struct {
	// Code is INCONSISTENT_CLUSTER_ID if the other belongs to another cluster, INVALID_VOTER_KEY if
	// it expects another directory here, and INCONSISTENT_VOTER_SET if it expects another node.
	Code   *kerr.Error
	Reason string
}

func (e *StrangerError) Error() string { return e.Reason }
func (e *StrangerError) Unwrap() error { return e.Code }

// accept returns a *StrangerError if the message is not for this voter.
func (v *Voter) accept(m *message) error {
	refuse := func(code *kerr.Error, format string, args ...any) error {
		return &StrangerError{code, fmt.Sprintf(format, args...)}
	}
	switch {
	case m.clusterID != v.o.ClusterID:
		return refuse(kerr.InconsistentClusterID, "controller %d belongs to cluster %s, this one to %s", m.from.nodeID, m.clusterID, v.o.ClusterID)
	case m.to.nodeID != v.self.nodeID && !(m.kind == helloKind && m.to.nodeID < 0):
		return refuse(kerr.InconsistentVoterSet, "controller %d sent a message for controller %d to controller %d", m.from.nodeID, m.to.nodeID, v.self.nodeID)
	case m.kind != helloKind && m.to.directory != v.self.directory:
		return refuse(kerr.InvalidVoterKey, "controller %d expects directory %s on node %d, whose directory is %s",
			m.from.nodeID, m.to.directory, v.self.nodeID, v.self.directory)
	}
	return nil
}

// maxHeartbeatBytes spares heartbeatEpoch the decoding of entries.
const maxHeartbeatBytes = 128

// heartbeatEpoch returns the epoch of the sender if the message is a leader's heartbeat, else 0.
func (m *message) heartbeatEpoch() int32 {
	rm := new(pb.Message)
	if m.kind != raftKind || len(m.body) > maxHeartbeatBytes || proto.Unmarshal(m.body, rm) != nil || rm.GetType() != pb.MsgHeartbeat {
		return 0
	}
	return int32(rm.GetTerm())
}

// receive handles one message of another voter.
func (v *Voter) receive(m *message) (err error) {
	if m.from == v.self { // one of the configured addresses is its own
		return nil
	}
	switch m.kind {
	case helloKind:
		err = v.hello(m)
	case welcomeKind:
		err = v.welcome(m)
	case chunkRequestKind:
		v.transfers.serveChunk(m)
	case chunkKind:
		err = v.receiveChunk(m)
	default:
		err = v.receiveRaft(m)
	}
	if err != nil {
		return err
	}
	return v.tryStartRaft()
}

// receiveChunk handles a piece of a checkpoint, and installs the checkpoint after the last one.
func (v *Voter) receiveChunk(m *message) error {
	snapshot, err := v.transfers.receiveChunk(m)
	if snapshot == nil {
		return err
	}
	_ = v.node.Step(snapshot) // after an error the message was too late, which is normal
	if err := v.drainReady(); err != nil {
		return err
	}
	// If raft has restored the snapshot, the transfer is over and this does nothing. Otherwise raft
	// no longer wants it, as when another voter leads, and the file would be left behind.
	return v.transfers.drop()
}

// receiveRaft gives raft a message of another voter, unless a rule of ottla's holds it back.
func (v *Voter) receiveRaft(m *message) error {
	if v.node == nil {
		return nil
	}
	// A controller that is not a member, as one with a replaced disk, must not affect raft. The
	// welcome tells it so. But a voter may have been added by an entry that this one does not have
	// yet, or does not know to be committed. Its vote may be needed to elect the leader that brings
	// that entry, so the newer membership counts too.
	if !v.members.contains(m.from) && !v.peers.newer.contains(m.from) {
		v.peers.send(m.from, welcomeKind, v.introduction().encode())
		return nil
	}
	// No voter forwards proposals. Raft would append one that the controller has never decided.
	rm := new(pb.Message)
	if err := proto.Unmarshal(m.body, rm); err != nil || rm.GetFrom() != m.from.raftID() || rm.GetType() == pb.MsgProp {
		v.logInvalid(m, err)
		return nil
	}
	if err := cmp.Or(v.checkRollback(rm), v.store.checkCommitted(m.from, rm)); err != nil {
		return err
	}
	if slices.Contains(v.members.voters, m.from) {
		v.stall.heard[m.from] = time.Now()
		if rm.GetType() == pb.MsgHeartbeatResp || rm.GetType() == pb.MsgAppResp {
			v.followers.responded[m.from] = time.Now()
		}
	}
	if v.rollCall.forbids(rm) {
		return nil
	}
	if rm.GetType() == pb.MsgSnap {
		return v.transfers.begin(m.from, rm, v.members.changed)
	}
	// Hearing from the leader is not enough while the log lacks this voter's address, or this voter
	// lacks the leader's and cannot respond. The count then continues, so that tick says hello,
	// which exchanges both addresses.
	if rm.GetFrom() == v.leader && v.isNamed() && len(v.peers.endpoints(m.from)) > 0 {
		v.unheard = 0
	}
	if rm.GetType() == pb.MsgVote {
		v.election.resolveSplitVote(v.node.BasicStatus(), rm)
	}
	_ = v.node.Step(rm) // after an error the message was too late, which is normal
	return nil
}

func (v *Voter) sendRaft(rm *pb.Message) {
	if v.rollCall.forbids(rm) {
		return
	}
	to, ok := v.members.find(rm.GetTo())
	if !ok {
		if to, ok = v.peers.newer.find(rm.GetTo()); !ok {
			return
		}
	}
	body, err := proto.Marshal(rm)
	if err != nil {
		panic(fmt.Sprintf("quorum: marshal %v: %v", rm.GetType(), err)) // raft's own messages always can be
	}
	if rm.GetType() == pb.MsgSnap {
		v.transfers.outgoing[rm.GetTo()] = 0
	}
	v.peers.send(to, raftKind, body)
}
