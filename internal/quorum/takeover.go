package quorum

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// A controller may find a metadata log that it did not write itself.
//
// Apache Kafka's controller wrote it, before this node took its directory over. Then raft begins
// anew behind its end. A lone voter does that at once: it has confirmed nothing to others. Of
// several, one inherits for all: see inherit.go.
//
// Or this node was only a broker until now, and the log is its copy. That may lack the end, or have
// an end that was never committed. It stays until the quorum has taken this controller in and sends
// its entries or a snapshot, since it could be the last copy; these replace it.

// adoptLog makes a first state for a voter that is in no group.
func (v *Voter) adoptLog(log *storage.Log, quorum *quorumState) error {
	if v.state == nil {
		v.state = new(raftState)
	}
	if log.End().Offset > 1 { // it is that of a group that is no more
		if err := log.TruncateFullyAndStartAt(1); err != nil {
			return fmt.Errorf("empty raft's log: %w", err)
		}
	}
	if newest, ok := newestOf(v.log); ok && v.log.log.End().Offset < newest.EndOffset {
		if err := v.log.beginBehind(newest); err != nil { // a crash came before the log began there
			return err
		}
	}
	if v.log.log.End().Offset > 0 {
		if quorum == nil {
			return fmt.Errorf("%s has a metadata log but no quorum-state file: restore the file, or write one with the leaderEpoch "+
				"that other controllers or brokers last saw", v.log.dir)
		}
		writers, err := v.log.controllers()
		if err != nil {
			return err
		}
		if err := v.takeOver(quorum, writers); err != nil {
			return err
		}
	} else if quorum != nil {
		if quorum.LeaderEpoch > 0 && len(v.o.Voters) > 1 {
			return v.forgot("%s has a quorum-state file of epoch %d but no raft state", v.log.dir, quorum.LeaderEpoch)
		}
		v.state.term = max(v.state.term, uint64(max(0, quorum.LeaderEpoch))) // epochs only grow
	}
	return v.openRaft(log)
}

// takeOver has this voter go on from the metadata log, if it is the only one that wrote it. Else
// the log stays as it is until there is a quorum.
func (v *Voter) takeOver(quorum *quorumState, writers []Replica) error {
	isOther := func(r Replica) bool { return r.NodeID != v.self.nodeID }
	if !slices.ContainsFunc(writers, isOther) && (len(writers) > 0 || len(v.o.Voters) == 1) {
		return v.seed(uint64(max(0, quorum.LeaderEpoch)), 0)
	}
	if !v.isCopy(writers) {
		if err := v.offerLog(quorum.LeaderEpoch, writers); err != nil {
			return err
		}
	}
	v.copied = true
	v.log.update(func(view *view) { view.snapshots, view.voters = nil, writers })
	return nil
}

// isCopy reports whether the metadata log came here from the controllers that wrote it: this one is
// not among them, or was with another disk.
func (v *Voter) isCopy(writers []Replica) bool {
	return !slices.ContainsFunc(writers, func(r Replica) bool {
		return r.NodeID == v.self.nodeID && (r.DirectoryID.IsZero() || r.DirectoryID == v.self.directory)
	})
}

// controllers returns those that wrote the log, as it last names them. Old logs have only their
// node ids.
func (m *metaLog) controllers() ([]Replica, error) {
	var ids, voters []Replica
	if newest, ok := newestOf(m); ok {
		head, err := readCheckpointHead(m.fs, m.dir, newest)
		if err != nil {
			return nil, err
		}
		voters = head.voters
	}
	err := m.scan(m.log.StartOffset(), m.log.End(), func(h record.Header, batch []byte) error {
		if !h.Attributes.Control() {
			return nil
		}
		return eachControl(batch, func(t record.ControlType, r record.Record) (err error) {
			switch t {
			case record.ControlLeaderChange:
				change := new(records.LeaderChangeMessage)
				err = decodeControl(r.Value, change)
				ids = nil
				for _, voter := range change.Voters {
					ids = append(ids, Replica{NodeID: voter.VoterID})
				}
			case record.ControlKRaftVoters:
				voters, err = parseVoters(r.Value)
			}
			return err
		})
	})
	if len(voters) > 0 {
		return voters, err
	}
	return ids, err
}

// seed has raft begin behind the end of the metadata log, with this voter alone. known is the
// newest epoch that another program has used, and index a raft entry that any controller may have.
func (v *Voter) seed(known, index uint64) error {
	log := v.log.log
	if err := log.Flush(log.End().Offset); err != nil {
		return fmt.Errorf("flush %s: %w", v.log.dir, err)
	}
	view := v.log.view()
	epoch := v.log.lastEpoch(&view)
	s := v.state
	s.term = max(s.term, known, uint64(epoch))
	s.vote = 0
	index = max(index, s.mark.index, s.commit, s.changed, uint64(Generation(log.End().Offset))<<generationShift) + 1
	if v.raft != nil {
		index = max(index, v.raft.last+1)
	}
	s.base = raftMark{index: index, term: s.term, offset: log.End().Offset, epoch: epoch}
	s.mark, s.snapshot, s.commit = s.base, raftMark{}, index
	s.membership = membership{voters: []member{v.self}, changed: index}
	if v.raft != nil {
		v.raft.forget() // what it has ends before the new base; see saveStateIn
	}
	v.o.Logger.Info("taking over a metadata log that another program wrote", "offset", s.base.offset, "epoch", s.term)
	return v.saveStateIn(v.log.dir)
}

// leaveAll appends to the metadata log what only raft's log has: this voter does not know that it
// was committed. A controller of Apache Kafka, which may take the directory over, does not read
// raft's log, and elects a leader by what the metadata logs have. The next start of this voter cuts
// it off again.
func (v *Voter) leaveAll() error {
	if v.copied {
		return nil
	}
	var batches []byte
	at := v.applied.offset
	err := v.raft.walk(v.applied.index, v.raft.last, func(e *pb.Entry) error {
		batch, err := materialise(e, at)
		if err != nil || batch == nil {
			return err
		}
		h, err := record.ParseHeader(batch)
		batches, at = append(batches, batch...), h.NextOffset()
		return err
	})
	if err != nil || len(batches) == 0 {
		return err
	}
	if _, err := v.log.log.AppendAsFollower(batches); err != nil {
		return fmt.Errorf("append to %s: %w", v.log.dir, err)
	}
	return v.log.log.Flush(at)
}

// dropCopy empties the metadata log of a controller, which has the first entries from raft now, or
// the snapshot next. They bring the same records again.
func (v *Voter) dropCopy(next SnapshotID) error {
	if !v.copied {
		return nil
	}
	v.copied = false
	snapshots, err := listSnapshots(v.o.FS, v.log.dir)
	for _, id := range snapshots {
		if id != next {
			err = errors.Join(err, v.o.FS.Remove(checkpointPath(v.log.dir, id)))
		}
	}
	if err == nil && v.log.log.End().Offset > 0 {
		err = v.log.log.TruncateFullyAndStartAt(0)
	}
	if err != nil {
		return fmt.Errorf("empty %s: %w", v.log.dir, err)
	}
	v.log.update(func(view *view) { view.snapshots, view.end = nil, v.log.log.End() })
	return nil
}
