package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// How a voter continues after a stop or a crash. Raft's log and the state file hold what this voter
// confirmed to others: both are synced before a message leaves. The metadata log follows from them.
// So it is cut to the last mark, up to which it is surely on disk, and built again from there.
//
// The metadata log may be another program's, or a broker's copy: see takeover.go.

const (
	raftDir         = "ottla-raft" // in the directory of the metadata log; Apache Kafka ignores it
	stateFile       = "state"
	quorumStateFile = "quorum-state"
)

func (v *Voter) recoverAll() error {
	dir := filepath.Join(v.o.Dir, Topic+"-0")
	if err := v.checkOptions(); err != nil {
		return err
	}
	if err := cmp.Or(v.checkBarred(dir, supersededFile), v.checkBarred(dir, rolledBackFile)); err != nil {
		return err
	}
	state, err := readState(v.o.FS, dir)
	if errors.Is(err, errNoVotes) {
		return v.forgot("%w", err)
	}
	if err != nil {
		return err
	}
	if err := v.checkVotes(dir, state); err != nil {
		return err
	}
	return v.openLogs(dir, state)
}

// openLogs opens the metadata log in dir and raft's log. state is nil if there is no state file.
func (v *Voter) openLogs(dir string, state *raftState) error {
	quorum, err := readQuorumState(v.o.FS, dir)
	if err != nil {
		return err
	}
	var synced int64 // everything below this offset has been on disk
	if state != nil {
		synced = state.mark.offset
	}
	if state == nil || !state.founded() {
		if err := checkSound(v.o.FS, dir); err != nil {
			return err
		}
	}
	if v.log, err = openMetaLog(v.o.FS, dir, v.o.Log, synced, v.o.Logger); err != nil {
		return err
	}
	v.log.spareSnapshots = 1
	if err := v.recoverRaft(dir, state, quorum); err != nil {
		return errors.Join(err, v.log.close())
	}
	return nil
}

func (v *Voter) checkOptions() error {
	if v.self.raftID() == 0 || v.self.directory.IsReserved() {
		return fmt.Errorf("directory.id %s in meta.properties of %s cannot be a voter's: format the directory again", v.self.directory, v.o.Dir)
	}
	if len(v.o.Endpoints) == 0 {
		return fmt.Errorf("controller %d has no controller listener: configure a listener that is one of controller.listener.names", v.self.nodeID)
	}
	return nil
}

// recoverRaft opens raft's log, and cuts the metadata log to what follows from it.
func (v *Voter) recoverRaft(dir string, state *raftState, quorum *quorumState) error {
	var durable int64
	if state != nil {
		durable = int64(state.commit) + 1
		if err := v.checkEntriesThere(filepath.Join(dir, raftDir), state); err != nil {
			return err
		}
		if err := v.checkEntriesKept(filepath.Join(dir, raftDir), state, quorum); err != nil {
			return err
		}
	}
	log, err := openLog(v.o.FS, filepath.Join(dir, raftDir), raftDir, uuid.Zero, v.o.Log.raftConfig(), &v.o.Log, durable, v.o.Logger)
	if err != nil {
		return err
	}
	v.state = state
	if state == nil || !state.founded() {
		err = v.adoptLog(log, quorum)
	} else {
		err = v.continueLog(log, quorum)
	}
	if err != nil {
		return errors.Join(err, log.Close())
	}
	if v.state.term < v.leastTerm {
		v.state.term, v.state.vote = v.leastTerm, 0
	}
	v.applied = v.state.mark
	if err := v.showRecovered(); err != nil {
		return errors.Join(err, log.Close())
	}
	return nil
}

func (v *Voter) openRaft(log *storage.Log) (err error) {
	durable := int64(v.state.commit) + 1
	for _, d := range log.Integrity().Ranges {
		if d.From < durable && d.To > int64(v.state.base.index)+1 && log.End().Offset >= durable {
			return &damageError{filepath.Join(v.log.dir, raftDir), d.From, d.Reason}
		}
	}
	if v.raft, err = openRaftLog(log, v.state); errors.Is(err, errLostEntries) {
		return v.forgot("%w", err)
	}
	if err != nil {
		return err
	}
	// Raft acknowledges the entries and the vote that it starts with, and asks for no write. A
	// killed process may have left them in the page cache only.
	if err := log.Flush(log.End().Offset); err != nil {
		return fmt.Errorf("flush raft's log: %w", err)
	}
	return v.o.FS.SyncDir(filepath.Join(v.log.dir, raftDir))
}

// continueLog goes on from a state file and raft's log.
func (v *Voter) continueLog(log *storage.Log, quorum *quorumState) error {
	s := v.state
	if !s.contains(v.self) {
		return fmt.Errorf("the raft state in %s belongs to other controllers than node %d with directory %s: it was copied or meta.properties "+
			"was changed; bring back what was there", v.log.dir, v.self.nodeID, v.self.directory)
	}
	if quorum == nil {
		quorum = new(quorumState)
	}
	repaired, err := v.repairFromLog(log, quorum.LeaderEpoch)
	if err != nil {
		return err
	}
	if err := v.openRaft(log); err != nil {
		return err
	}
	v.raft.lacking.Store(repaired) // a new snapshot is the second copy again
	if !slices.Contains(s.voters, v.self) && s.mark.index == 0 && quorum.LeaderEpoch <= int32(s.term) {
		v.copied = true
		if v.raft.last > 0 { // a crash came before raft's first entries replaced it
			return v.dropCopy(bootstrapID)
		}
		v.log.update(func(view *view) { view.snapshots = nil })
		return nil
	}
	foreign, err := v.foreignTail(quorum.LeaderEpoch)
	if err != nil {
		return err
	}
	// Other controllers would have begun an epoch. So this one has applied entries that are gone.
	if foreign && len(s.voters) > 1 && uint64(max(0, quorum.LeaderEpoch, v.log.log.Epochs().Latest())) <= s.term {
		return v.forgot("%w: %s has records that raft's log lacks", errLostEntries, v.log.dir)
	}
	if err := v.log.findCorruption(s.mark.offset); err != nil {
		if foreign { // raft's log lacks what the other program has written
			return err
		}
		if err := v.repair(err, quorum.LeaderEpoch); err != nil {
			return err
		}
	}
	if foreign {
		writers, err := v.log.controllers()
		if err != nil {
			return err
		}
		return v.leaveTo(quorum, writers)
	}
	if quorum.LeaderEpoch > int32(s.term) {
		s.term, s.vote = uint64(quorum.LeaderEpoch), 0
	}
	if err := v.log.dropSnapshotsBehind(s.mark.offset); err != nil {
		return err
	}
	if v.log.log.End().Offset <= s.mark.offset {
		return nil
	}
	return v.log.log.TruncateTo(s.mark.offset)
}

// leaveTo goes on from the metadata log that another program, for writers, has written on. The raft
// group that was there is no more.
func (v *Voter) leaveTo(quorum *quorumState, writers []Replica) error {
	s := v.state
	if err := v.takeOver(quorum, writers); err != nil {
		return err
	}
	if v.copied {
		*s = raftState{term: s.term, membership: membership{changed: s.changed}}
		if err := v.saveState(); err != nil {
			return err
		}
	}
	return v.raft.restart()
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
func (v *Voter) foreignTail(epoch int32) (bool, error) {
	s, log := v.state, v.log.log
	end := log.End()
	if log.StartOffset() > s.mark.offset {
		return true, nil
	}
	if end.Offset < s.mark.offset {
		if newest, ok := newestOf(v.log); ok && s.mark == s.snapshot && newest.EndOffset == s.mark.offset {
			return false, v.log.beginBehind(newest) // a crash came while the snapshot was being installed
		}
		return false, v.rebuild(epoch)
	}
	index, offset := s.mark.index, s.mark.offset
	foreign := errors.New("not ours")
	err := v.log.scan(s.mark.offset, end, func(h record.Header, batch []byte) error {
		var ours []byte
		for ours == nil {
			if index == v.raft.last {
				return foreign
			}
			entry, err := v.entry(index + 1)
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
	if damage := new(damageError); errors.As(err, &damage) && uint64(max(0, epoch)) <= s.term {
		return false, nil // a power failure tore what was not synced yet
	}
	return false, err
}

// rebuild has the metadata log begin where raft's log can fill it again: behind the newest
// snapshot, or at offset 0. The log lacks something that was on disk. epoch is that of
// quorum-state.
//
// The state file is written first. What is built now is not synced at once, so after a crash it
// must be built again.
func (v *Voter) rebuild(epoch int32) error {
	s, end := v.state, v.log.log.End().Offset
	newest, snapshot := v.raftSnapshot()
	switch {
	case uint64(max(0, epoch)) > s.term:
		return fmt.Errorf("%s ends at offset %d, although %d was on disk, and another program has written it since: bring back the directory as that left it",
			v.log.dir, end, s.mark.offset)
	case snapshot:
		if err := checkSnapshot(v.o.FS, checkpointPath(v.log.dir, newest)); err != nil { // before it replaces the log
			return err
		}
		s.mark = s.snapshot
	case s.base.index == 0:
		s.mark, s.snapshot = s.base, raftMark{}
	default:
		return fmt.Errorf("%s ends at offset %d, although %d was on disk, and the newest snapshot is gone, too: copy both from another controller or a broker "+
			"that is stopped", v.log.dir, end, s.mark.offset)
	}
	v.o.Logger.Warn("the metadata log lacks what was on disk: it is built again from raft's log", "dir", v.log.dir, "end", end, "from", s.mark.offset)
	if err := v.saveState(); err != nil {
		return err
	}
	if snapshot {
		return v.log.beginBehind(newest)
	}
	if err := v.log.log.TruncateFullyAndStartAt(0); err != nil {
		return fmt.Errorf("empty %s: %w", v.log.dir, err)
	}
	return nil
}

func newestOf(m *metaLog) (SnapshotID, bool) {
	v := m.view()
	return v.newestSnapshot()
}

func (v *Voter) entry(index uint64) (*pb.Entry, error) {
	entries, err := v.raft.Entries(index, index+1, MaxBatchBytes)
	if err != nil {
		return nil, fmt.Errorf("read raft entry %d: %w", index, err)
	}
	return entries[0], nil
}

// showRecovered shows the whole metadata log to its readers: all of it is committed.
func (v *Voter) showRecovered() error {
	if v.copied {
		return v.learnConfigured()
	}
	var before []Replica // as the newest snapshot names them; the log may name none
	if newest, ok := newestOf(v.log); ok {
		head, err := readCheckpointHead(v.o.FS, v.log.dir, newest)
		if err != nil {
			return err
		}
		before = head.voters
	}
	leader, voters, err := v.log.readControl(before)
	if err != nil {
		return err
	}
	if leader.id == v.self.nodeID {
		leader.id = NoLeader // this node led before it was started again
	}
	v.log.update(func(view *view) {
		view.end, view.leader, view.voters = v.log.log.End(), leader, voters
	})
	return v.learnConfigured()
}

// learnConfigured takes the voters' directory ids from the configuration, and from the checkpoint
// that formatting the directory left.
func (v *Voter) learnConfigured() error {
	head, err := readCheckpointHead(v.o.FS, v.log.dir, bootstrapID)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, r := range append(head.voters, v.o.Voters...) {
		if !r.DirectoryID.IsZero() {
			v.learn(member{r.NodeID, r.DirectoryID})
		}
	}
	return nil
}
