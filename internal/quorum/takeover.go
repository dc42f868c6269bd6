package quorum

import (
	"errors"
	"fmt"
	"slices"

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
func (vs *voterStore) adoptLog(log *storage.Log, quorum *quorumState) error {
	if vs.state == nil {
		vs.state = new(raftState)
	}
	if log.End().Offset > 1 { // it is that of a group that is no more
		if err := log.TruncateFullyAndStartAt(1); err != nil {
			return fmt.Errorf("empty raft's log: %w", err)
		}
	}
	if newest, ok := newestOf(vs.log); ok && vs.log.log.End().Offset < newest.EndOffset {
		if err := vs.log.beginBehind(newest); err != nil { // a crash came before the log began there
			return err
		}
	}
	if vs.log.log.End().Offset > 0 {
		if quorum == nil {
			return fmt.Errorf("%s has a metadata log but no quorum-state file: restore the file, or write one with the leaderEpoch "+
				"that other controllers or brokers last saw", vs.log.dir)
		}
		if err := vs.takeOver(quorum); err != nil {
			return err
		}
	} else if quorum != nil {
		// A controller that knows an epoch may have voted in it. With other voters, it must not
		// start as if it were new.
		if quorum.LeaderEpoch > 0 && len(vs.o.Voters) > 1 {
			return vs.guard.forgot("%s has a quorum-state file of epoch %d but no raft state", vs.log.dir, quorum.LeaderEpoch)
		}
		vs.state.term = max(vs.state.term, uint64(max(0, quorum.LeaderEpoch))) // epochs only grow
	}
	return vs.openRaft(log)
}

// takeOver continues from the metadata log, if this voter is the only one that wrote it. Otherwise
// the log stays as it is until there is a quorum.
func (vs *voterStore) takeOver(quorum *quorumState) error {
	writers, err := vs.log.controllers()
	if err != nil {
		return err
	}
	// The log of one of several controllers may lack committed records, so it must not begin a
	// quorum alone. If the log names no controller, the configuration has to say that there is one.
	hasOtherWriter := slices.ContainsFunc(writers, func(r Replica) bool { return r.NodeID != vs.self.nodeID })
	if !hasOtherWriter && (len(writers) > 0 || len(vs.o.Voters) == 1) {
		return vs.seed(uint64(max(0, quorum.LeaderEpoch)), 0)
	}
	if !vs.isCopy(writers) {
		if err := vs.offerLog(quorum.LeaderEpoch, writers); err != nil {
			return err
		}
	}
	vs.copied = true
	vs.log.update(func(view *view) { view.snapshots, view.voters = nil, writers })
	return nil
}

// isCopy reports whether the metadata log came here from the controllers that wrote it: this one is
// not among them, or was with another disk.
func (vs *voterStore) isCopy(writers []Replica) bool {
	return !slices.ContainsFunc(writers, func(r Replica) bool {
		return r.NodeID == vs.self.nodeID && (r.DirectoryID.IsZero() || r.DirectoryID == vs.self.directory)
	})
}

// controllers returns those that wrote the log, as it last names them. Old logs have only their
// node ids.
func (m *metaLog) controllers() ([]Replica, error) {
	var ids []Replica
	voters, err := m.snapshotVoters()
	if err != nil {
		return nil, err
	}
	err = m.scan(m.log.StartOffset(), m.log.End(), func(h record.Header, batch []byte) error {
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

// seed makes raft begin after the end of the metadata log, with this voter alone. known is the
// newest epoch that another program has used, and index a raft entry that any controller may have.
func (vs *voterStore) seed(known, index uint64) error {
	log := vs.log.log
	if err := log.Flush(log.End().Offset); err != nil {
		return fmt.Errorf("flush %s: %w", vs.log.dir, err)
	}
	view := vs.log.view()
	epoch := vs.log.lastEpoch(&view)
	s := vs.state
	s.term = max(s.term, known, uint64(epoch))
	s.vote = 0
	// The new group begins after every index that an earlier one may have used. The membership with
	// the higher index counts as the newer, and the high bits of the index are the generation.
	index = max(index, s.mark.index, s.commit, s.changed, uint64(Generation(log.End().Offset))<<generationShift) + 1
	if vs.raft != nil {
		index = max(index, vs.raft.last+1)
	}
	s.base = raftMark{index: index, term: s.term, offset: log.End().Offset, epoch: epoch}
	s.mark, s.snapshot, s.commit = s.base, raftMark{}, index
	s.membership = membership{voters: []member{vs.self}, changed: index}
	if vs.raft != nil {
		vs.raft.forget() // what it has ends before the new base; see saveState
	}
	vs.o.Logger.Info("taking over a metadata log that another program wrote", "offset", s.base.offset, "epoch", s.term)
	return vs.saveState()
}

// dropCopy empties the metadata log of a controller, which has the first entries from raft now, or
// the snapshot next. They bring the same records again.
func (vs *voterStore) dropCopy(next SnapshotID) error {
	if !vs.copied {
		return nil
	}
	vs.copied = false
	snapshots, err := listSnapshots(vs.o.FS, vs.log.dir)
	for _, id := range snapshots {
		if id != next {
			err = errors.Join(err, vs.o.FS.Remove(checkpointPath(vs.log.dir, id)))
		}
	}
	if err == nil && vs.log.log.End().Offset > 0 {
		err = vs.log.log.TruncateFullyAndStartAt(0)
	}
	if err != nil {
		return fmt.Errorf("empty %s: %w", vs.log.dir, err)
	}
	vs.log.update(func(view *view) { view.snapshots, view.end = nil, vs.log.log.End() })
	return nil
}
