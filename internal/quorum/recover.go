package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// How a [voterStore] opens after a stop or a crash. Raft's log and the state file hold what this
// voter acknowledged to others. The metadata log follows from them. So it is truncated to the last
// mark, up to which it was synced, and built again from there.
//
// The metadata log may be another program's, or a broker's copy: see takeover.go.

const (
	raftDir         = "ottla-raft" // in the directory of the metadata log; Apache Kafka ignores it
	stateFile       = "state"
	quorumStateFile = "quorum-state"
)

// open opens the files of a voter that is going to vote, unless the guard refuses that.
func (vs *voterStore) open() error {
	if err := vs.checkOptions(); err != nil {
		return err
	}
	if err := cmp.Or(vs.guard.checkBarred(supersededFile), vs.guard.checkBarred(rolledBackFile)); err != nil {
		return err
	}
	state, err := readState(vs.o.FS, vs.guard.dir)
	if errors.Is(err, errNoVotes) {
		return vs.guard.forgot("%w", err)
	}
	if err != nil {
		return err
	}
	if err := vs.guard.checkVotes(state); err != nil {
		return err
	}
	return vs.openLogs(vs.guard.dir, state)
}

// openLogs opens the metadata log in dir and raft's log. state is nil if there is no state file.
func (vs *voterStore) openLogs(dir string, state *raftState) error {
	quorum, err := readQuorumState(vs.o.FS, dir)
	if err != nil {
		return err
	}
	var synced int64 // everything below this offset has been on disk
	if state != nil {
		synced = state.mark.offset
	}
	// Without a group, raft's log cannot fill the metadata log again. So its files are checked as
	// they are, before recovery can take corruption for a torn write and truncate it.
	if state == nil || !state.bootstrapped() {
		if err := checkSound(vs.o.FS, dir); err != nil {
			return err
		}
	}
	if vs.log, err = openMetaLog(vs.o.FS, dir, vs.o.Log, synced, vs.o.Logger); err != nil {
		return err
	}
	vs.log.spareSnapshots = 1
	if err := vs.recoverRaft(dir, state, quorum); err != nil {
		return errors.Join(err, vs.log.close())
	}
	return nil
}

func (vs *voterStore) checkOptions() error {
	if vs.self.raftID() == 0 || vs.self.directory.IsReserved() {
		return fmt.Errorf("directory.id %s in meta.properties of %s cannot be a voter's: format the directory again", vs.self.directory, vs.o.Dir)
	}
	if len(vs.o.Endpoints) == 0 {
		return fmt.Errorf("controller %d has no controller listener: configure a listener that is one of controller.listener.names", vs.self.nodeID)
	}
	return nil
}

// recoverRaft opens raft's log, and truncates the metadata log to what follows from it.
func (vs *voterStore) recoverRaft(dir string, state *raftState, quorum *quorumState) error {
	var durable int64
	if state != nil {
		durable = int64(state.commit) + 1
		if err := vs.guard.checkEntriesThere(filepath.Join(dir, raftDir), state); err != nil {
			return err
		}
		if err := vs.guard.checkEntriesKept(filepath.Join(dir, raftDir), state, quorum); err != nil {
			return err
		}
	}
	log, err := openLog(vs.o.FS, filepath.Join(dir, raftDir), raftDir, uuid.Zero, vs.o.Log.raftConfig(), &vs.o.Log, durable, vs.o.Logger)
	if err != nil {
		return err
	}
	vs.state = state
	if state == nil || !state.bootstrapped() {
		err = vs.adoptLog(log, quorum)
	} else {
		err = vs.continueLog(log, quorum)
	}
	if err == nil {
		if vs.state.term < vs.guard.leastTerm {
			vs.state.term, vs.state.vote = vs.guard.leastTerm, 0
		}
		vs.applied = vs.state.mark
		err = vs.showRecovered()
	}
	if err != nil {
		return errors.Join(err, log.Close())
	}
	return nil
}

// openRaft reads raft's entries from log, and syncs them.
func (vs *voterStore) openRaft(log *storage.Log) (err error) {
	durable := int64(vs.state.commit) + 1
	for _, d := range log.Integrity().Ranges {
		// Corruption up to the base does not matter, since raft never reads those entries. After
		// the commit index it may be a torn write. openRaftLog decides that, and also reports a log
		// that ends before the commit index.
		isNeeded := d.From < durable && d.To > int64(vs.state.base.index)+1
		if isNeeded && log.End().Offset >= durable {
			return &damageError{filepath.Join(vs.log.dir, raftDir), d.From, d.Reason}
		}
	}
	if vs.raft, err = openRaftLog(log, vs.state); errors.Is(err, errLostEntries) {
		return vs.guard.forgot("%w", err)
	}
	if err != nil {
		return err
	}
	// Raft acknowledges the entries and the vote that it starts with, and asks for no write. A
	// killed process may have left them in the page cache only. Without these syncs, a power
	// failure could make this voter forget them, and help to elect a leader that lacks the entries.
	if err := log.Flush(log.End().Offset); err != nil {
		return fmt.Errorf("flush raft's log: %w", err)
	}
	return vs.o.FS.SyncDir(filepath.Join(vs.log.dir, raftDir))
}

// continueLog continues from a state file and raft's log.
func (vs *voterStore) continueLog(log *storage.Log, quorum *quorumState) error {
	s := vs.state
	if !s.contains(vs.self) {
		return fmt.Errorf("the raft state in %s belongs to other controllers than node %d with directory %s: it was copied or meta.properties "+
			"was changed; bring back what was there", vs.log.dir, vs.self.nodeID, vs.self.directory)
	}
	if quorum == nil {
		quorum = new(quorumState)
	}
	repaired, err := vs.repairFromLog(log, quorum.LeaderEpoch)
	if err != nil {
		return err
	}
	if err := vs.openRaft(log); err != nil {
		return err
	}
	vs.raft.lacking.Store(repaired) // a new snapshot is the second copy again
	// A learner without a mark has synced nothing that came from raft. Its metadata log may still
	// be the copy with which it joined. That does not follow from raft's log, so the checks below
	// would take it for a log that another program has continued.
	isNewLearner := !slices.Contains(s.voters, vs.self) && s.mark.index == 0
	if isNewLearner && !s.precedes(quorum.LeaderEpoch) {
		vs.copied = true
		if vs.raft.last > 0 { // a crash came before raft's first entries replaced it
			return vs.dropCopy(bootstrapID)
		}
		vs.log.update(func(view *view) { view.snapshots = nil })
		return nil
	}
	foreign, err := vs.foreignTail(quorum.LeaderEpoch)
	if err != nil {
		return err
	}
	// Controllers of Apache Kafka elect a leader before they write, which begins an epoch. If there
	// is no later epoch, the records are this voter's own, and raft's log has lost their entries.
	// Other voters may rely on those, so only a lone voter may continue from its metadata log.
	hasLaterEpoch := s.precedes(max(quorum.LeaderEpoch, vs.log.log.Epochs().Latest()))
	if foreign && !hasLaterEpoch && len(s.voters) > 1 {
		return vs.guard.forgot("%w: %s has records that raft's log lacks", errLostEntries, vs.log.dir)
	}
	if err := vs.log.findCorruption(s.mark.offset); err != nil {
		if foreign { // raft's log lacks what the other program has written
			return err
		}
		if err := vs.repair(err, quorum.LeaderEpoch); err != nil {
			return err
		}
	}
	if foreign {
		return vs.dissolveGroup(quorum)
	}
	// Another program has begun an epoch here, and has written no record. Brokers may have seen
	// that epoch, and would ignore a leader of an earlier one.
	if s.precedes(quorum.LeaderEpoch) {
		s.term, s.vote = uint64(quorum.LeaderEpoch), 0
	}
	if err := vs.log.dropSnapshotsBehind(s.mark.offset); err != nil {
		return err
	}
	if vs.log.log.End().Offset <= s.mark.offset {
		return nil
	}
	return vs.log.log.TruncateTo(s.mark.offset)
}

// dissolveGroup continues from a metadata log to which another program has appended. The raft group
// that was there does not know those records, so it ends, and its entries are deleted.
func (vs *voterStore) dissolveGroup(quorum *quorumState) error {
	s := vs.state
	if err := vs.takeOver(quorum); err != nil {
		return err
	}
	if vs.copied {
		// The term and the index of the last change stay, because the guard would take a state with
		// lower ones for an older copy.
		*s = raftState{term: s.term, membership: membership{changed: s.changed}}
		if err := vs.saveState(); err != nil {
			return err
		}
	}
	return vs.raft.restart()
}

// dropSnapshotsBehind removes the snapshots that end behind offset. A crash came before they were
// put to use.
func (m *metaLog) dropSnapshotsBehind(offset int64) error {
	v := m.view()
	keep := len(v.snapshots)
	for ; keep > 0 && v.snapshots[keep-1].EndOffset > offset; keep-- {
		if err := m.fs.Remove(checkpointPath(m.dir, v.snapshots[keep-1])); err != nil {
			return err
		}
	}
	m.update(func(v *view) { v.snapshots = v.snapshots[:keep] })
	return nil
}

// foreignTail reports whether another program has written to the metadata log: it holds something
// that does not follow from raft's log. epoch is that of quorum-state. If the log lacks what was on
// disk, foreignTail has it built again.
func (vs *voterStore) foreignTail(epoch int32) (bool, error) {
	s, log := vs.state, vs.log.log
	end := log.End()
	// This voter deletes only records that a snapshot at or before the mark covers.
	if log.StartOffset() > s.mark.offset {
		return true, nil
	}
	if end.Offset < s.mark.offset {
		// install saves the mark before the log begins after the snapshot. A crash between the two
		// has lost nothing, so the installation is finished without the warning of rebuild.
		if newest, ok := newestOf(vs.log); ok && s.mark == s.snapshot && newest.EndOffset == s.mark.offset {
			return false, vs.log.beginBehind(newest)
		}
		return false, vs.rebuild(epoch)
	}
	index, offset := s.mark.index, s.mark.offset
	foreign := errors.New("not ours")
	err := vs.log.scan(s.mark.offset, end, func(h record.Header, batch []byte) error {
		var ours []byte
		for ours == nil {
			if index == vs.raft.last {
				return foreign
			}
			entry, err := vs.entry(index + 1)
			if err != nil {
				return err
			}
			if ours, err = materialise(entry, offset); err != nil {
				return err
			}
			index++
		}
		if !slices.Equal(ours, batch) {
			return foreign
		}
		offset = h.NextOffset()
		return nil
	})
	if errors.Is(err, foreign) {
		return true, nil
	}
	// The batches after the mark were not synced, so a power failure may have torn them. They are
	// built again from raft's log. If another program has had the directory since, they may be that
	// program's committed records, and the corruption stays an error.
	if errors.As(err, new(*damageError)) && !s.precedes(epoch) {
		return false, nil
	}
	return false, err
}

// rebuild makes the metadata log begin where raft's log can fill it again: after the newest
// snapshot, or at offset 0. The log lacks something that was on disk. epoch is that of
// quorum-state.
//
// The state file is written first. What is built now is not synced at once, so after a crash it
// must be built again.
func (vs *voterStore) rebuild(epoch int32) error {
	s, end := vs.state, vs.log.log.End().Offset
	newest, snapshot := vs.raftSnapshot()
	switch {
	case s.precedes(epoch):
		return fmt.Errorf("%s ends at offset %d, although %d was on disk, and another program has written it since: bring back the directory as that left it",
			vs.log.dir, end, s.mark.offset)
	case snapshot:
		if err := checkSnapshot(vs.o.FS, checkpointPath(vs.log.dir, newest)); err != nil { // before it replaces the log
			return err
		}
		s.mark = s.snapshot
	case s.base.index == 0:
		s.mark, s.snapshot = s.base, raftMark{}
	default:
		return fmt.Errorf("%s ends at offset %d, although %d was on disk, and the newest snapshot is gone, too: copy both from another controller or a broker "+
			"that is stopped", vs.log.dir, end, s.mark.offset)
	}
	vs.o.Logger.Warn("the metadata log lacks what was on disk: it is built again from raft's log", "dir", vs.log.dir, "end", end, "from", s.mark.offset)
	if err := vs.saveState(); err != nil {
		return err
	}
	if snapshot {
		return vs.log.beginBehind(newest)
	}
	if err := vs.log.log.TruncateFullyAndStartAt(0); err != nil {
		return fmt.Errorf("empty %s: %w", vs.log.dir, err)
	}
	return nil
}

func newestOf(m *metaLog) (SnapshotID, bool) {
	v := m.view()
	return v.newestSnapshot()
}

func (vs *voterStore) entry(index uint64) (*pb.Entry, error) {
	entries, err := vs.raft.Entries(index, index+1, MaxBatchBytes)
	if err != nil {
		return nil, fmt.Errorf("read raft entry %d: %w", index, err)
	}
	return entries[0], nil
}

// showRecovered shows the whole metadata log to its readers, unless it is copied: all of it is
// committed. It also reads the voters that formatting named.
func (vs *voterStore) showRecovered() error {
	if !vs.copied {
		before, err := vs.log.snapshotVoters() // the log may name none
		if err != nil {
			return err
		}
		leader, voters, err := vs.log.readControl(before)
		if err != nil {
			return err
		}
		// This node led before it was started again, and raft starts as a follower. Its controller
		// would become active if it read its own id, in an epoch that may be over.
		if leader.id == vs.self.nodeID {
			leader.id = NoLeader
		}
		vs.log.update(func(view *view) { view.end, view.leader, view.voters = vs.log.log.End(), leader, voters })
	}
	head, err := readCheckpointHead(vs.o.FS, vs.log.dir, bootstrapID)
	vs.formatted = head.voters
	return ignoreNotExist(err)
}

// snapshotVoters returns the voters as the newest snapshot names them; none without a snapshot.
func (m *metaLog) snapshotVoters() ([]Replica, error) {
	newest, ok := newestOf(m)
	if !ok {
		return nil, nil
	}
	head, err := readCheckpointHead(m.fs, m.dir, newest)
	return head.voters, err
}
