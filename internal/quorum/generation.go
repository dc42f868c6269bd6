package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/vfs"
)

// A quorum that was recovered from one controller (see survivor.go) is of the next generation. The
// generation is the high bits of every metadata offset and of every raft index. So each snapshot
// and each hello carries it, without a field of its own. No log reaches the next generation
// by appending: at 1,000 records a second that takes 34 years.
const generationShift = 40

// Generation returns how often the quorum had been recovered when it wrote the metadata at offset.
// Metadata of a later generation may lack changes that an earlier one committed.
func Generation(offset int64) int64 { return max(offset, 0) >> generationShift }

func (g *membership) generation() int64 { return int64(g.changed >> generationShift) }

// checkGeneration compares the group that another controller belongs to with the newest one known
// here. outdated says that a recovery has replaced the other's group. If one has replaced the group
// of this voter, it returns the error that ends the voter.
func (v *Voter) checkGeneration(from member, group *membership) (outdated bool, err error) {
	if !group.bootstrapped() {
		return false, nil
	}
	unused := v.members.changed == 0 && v.store.raft.last == 0 // see the end of welcome
	if v.members.bootstrapped() && !unused && group.generation() > v.members.generation() {
		return false, v.store.guard.bar(supersededFile, fmt.Sprintf("controller %d belongs to a quorum that has replaced the one of this controller (ottla quorum recover)", from.nodeID))
	}
	if group.generation() >= max(v.members.generation(), v.peers.newer.generation()) {
		return false, nil
	}
	if v.outdated != from {
		v.outdated = from
		v.o.Logger.Warn("refused a controller of the quorum that was replaced by a recovery: stop it, and let it join with a new directory id (docs/howto/disaster.md)",
			"nodeId", from.nodeID, "directory", from.directory)
	}
	return true, nil
}

// checkRollback returns the error that ends this voter if a message proves that it has lost entries
// that it acknowledged. A leader's heartbeat commits no more than the receiver has acknowledged.
func (v *Voter) checkRollback(m *pb.Message) error {
	if m.GetType() != pb.MsgHeartbeat || m.GetCommit() <= v.store.raft.last || m.GetTerm() < v.node.BasicStatus().GetTerm() {
		return nil
	}
	return v.store.guard.bar(rolledBackFile, fmt.Sprintf("%s is an old copy, as after a restore from a backup or a disk snapshot: raft's log ends at entry %d, and this controller has acknowledged entry %d",
		v.log.dir, v.store.raft.last, m.GetCommit()))
}

// Either file in raftDir bars the voter from starting. It holds the reason, as text. Without it the
// voter would vote at its next start, before it hears from the controller that has the proof.
const (
	supersededFile = "superseded"
	rolledBackFile = "rolled-back"
)

// bar records why this voter must not vote again, and returns the error that says so.
func (g *voteGuard) bar(file, reason string) error {
	err := vfs.WriteFileAtomic(g.o.FS, filepath.Join(g.dir, raftDir, file), []byte(reason+"\n"))
	return errors.Join(g.barredError(file, reason), err)
}

// checkBarred returns the error of bar if that file exists.
func (g *voteGuard) checkBarred(file string) error {
	reason, err := vfs.ReadFile(g.o.FS, filepath.Join(g.dir, raftDir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return g.barredError(file, strings.TrimSpace(string(reason)))
}

func (g *voteGuard) barredError(file, reason string) error {
	if file == rolledBackFile {
		return fmt.Errorf("%s. So this controller must not vote: it could undo what was committed. %s", reason, g.goOnWithout())
	}
	return fmt.Errorf("%s. So this controller must not vote: there would be two quorums. To join the new one: %s, and run: ottla quorum add %d",
		reason, g.startAsNew(), g.o.NodeID)
}

// startAsNew says how this node becomes a new member of the quorum, and keeps its partitions.
func (g *voteGuard) startAsNew() string {
	return fmt.Sprintf("run ottla quorum forget-vote %s, start the node with --format-new %s", g.o.Dir, g.o.Dir)
}

// greetMissing has a leader say hello to the voters that do not respond, once each election
// timeout. Such a voter may have begun the next generation, and then says so.
func (v *Voter) greetMissing() {
	for _, m := range v.members.voters {
		if ticks := v.followers.unresponsive[m]; ticks > 0 && ticks%ticksPerElection == 0 {
			v.peers.send(m, helloKind, v.introduction().encode())
		}
	}
}
