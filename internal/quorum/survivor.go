package quorum

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"time"
)

// How a quorum is recovered when most of its voters are lost. One controller, which is not running,
// becomes the only voter of a quorum of the next generation (see generation.go). Its metadata is
// one snapshot, at the first offset of that generation.
//
// The survivor may have been behind. So the new quorum begins far beyond any offset, raft index and
// epoch that the old one can have used. Brokers that have followed the new quorum ignore the old
// one for its lower epoch, and its voters stop for good when they meet the new one.
//
// The snapshot is written first and the state file second, as when a follower installs a snapshot.
// A start after an interruption finds either the old quorum or the new one.

// EpochGap is by how much a recovery raises epochs, to pass all that the lost voters gave out.
const EpochGap = 1_000_000

// A Survivor is the files of a controller that is not running. One goroutine may use it.
type Survivor struct {
	store *voterStore
	last  vote
}

// OpenSurvivor opens the metadata log in o.Dir. That may be the controller's own, an old copy of
// it, or a copy from a broker. The caller holds the lock of o.Dir. Until [Survivor.Recover] the
// files change no more than by a start and a stop. Send, Registerer and OnFailure are not used.
func OpenSurvivor(o VoterOptions) (*Survivor, error) {
	vs, dir := newVoterStore(&o), filepath.Join(o.Dir, Topic+"-0")
	if err := errors.Join(vs.checkOptions(), vs.guard.checkBarred(supersededFile)); err != nil {
		return nil, err
	}
	there, err := holdsRecords(o.FS, dir)
	if err != nil {
		return nil, err
	}
	state, err := readState(o.FS, dir)
	if err != nil {
		return nil, fmt.Errorf("%w; to recover from the metadata log alone, move %s away", err, filepath.Join(dir, raftDir))
	}
	if !there && (state == nil || !state.bootstrapped()) {
		return nil, fmt.Errorf("%s holds no metadata: recover on a controller that has its disk, or copy %s-0 here from a stopped broker", dir, Topic)
	}
	s := &Survivor{store: vs}
	if s.last, err = vs.guard.voted(); err != nil && !errors.Is(err, errCorruptVote) {
		return nil, err
	}
	if err := vs.openLogs(dir, state); err != nil {
		return nil, err
	}
	if err := s.gather(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// gather makes all that this controller has readable in the metadata log. That includes the entries
// that it does not know to be committed, since the leader may have acknowledged them.
func (s *Survivor) gather() error {
	m := s.store.log
	if !s.store.copied {
		return s.store.appendUnapplied()
	}
	snapshots, err := listSnapshots(m.fs, m.dir)
	if err != nil {
		return err
	}
	m.update(func(v *view) { v.snapshots = snapshots })
	if newest, ok := newestOf(m); ok && newest.EndOffset > m.log.End().Offset {
		return m.beginBehind(newest)
	}
	return nil
}

// Voters returns the voters of the old quorum, as the metadata log last names them.
func (s *Survivor) Voters() ([]Replica, error) { return s.store.log.controllers() }

// Stored calls yield with the newest snapshot and all batches after it. It stops at yield's first
// error and returns that.
func (s *Survivor) Stored(yield func(Event) error) error {
	return s.store.log.stored(s.store.log.log.End(), yield)
}

// Next returns the snapshot with which the new quorum begins.
func (s *Survivor) Next() (SnapshotID, error) {
	vs, view := s.store, s.store.log.view()
	generation := max(Generation(vs.log.log.End().Offset), vs.state.generation(), int64(s.last.changed>>generationShift)) + 1
	epoch := max(vs.state.term, s.last.term, uint64(vs.log.lastEpoch(&view))) + EpochGap
	if epoch > math.MaxInt32-EpochGap {
		return SnapshotID{}, fmt.Errorf("the quorum is at epoch %d, too high to be raised by %d", epoch-EpochGap, EpochGap)
	}
	return SnapshotID{EndOffset: generation << generationShift, Epoch: int32(epoch)}, nil
}

// Recover makes this controller the only voter of a new quorum. write calls emit with each record
// of its metadata, which replaces the log. After an error it can be repeated, with a new Survivor.
func (s *Survivor) Recover(write func(emit func(value []byte)) error) error {
	vs, now := s.store, time.Now().UnixMilli()
	id, err := s.Next()
	if err != nil {
		return err
	}
	head := checkpointHead{timestamp: now, voters: []Replica{{NodeID: vs.o.NodeID, DirectoryID: vs.o.DirectoryID, Endpoints: vs.o.Endpoints}}}
	if err := writeCheckpoint(vs.o.FS, vs.log.dir, id, head, now, write); err != nil {
		return err
	}
	if err := checkSnapshot(vs.o.FS, checkpointPath(vs.log.dir, id)); err != nil { // it is about to be the only copy
		return errors.Join(err, vs.o.FS.Remove(checkpointPath(vs.log.dir, id)))
	}
	mark := raftMark{index: uint64(id.EndOffset), term: uint64(id.Epoch), offset: id.EndOffset, epoch: id.Epoch}
	*vs.state = raftState{
		term: mark.term, commit: mark.index, base: mark, snapshot: mark, mark: mark,
		membership: membership{voters: []member{vs.self}, changed: mark.index},
	}
	vs.raft.forget()
	writeVote := func() error { return vs.guard.writeVote(vs.state) }
	for _, step := range []func() error{vs.saveState, vs.saveQuorumState, writeVote, s.unbar, vs.raft.restart} {
		if err := step(); err != nil {
			return err
		}
	}
	return vs.log.beginBehind(id)
}

// unbar lets a controller start that was barred as an old copy. It owes the new quorum nothing.
func (s *Survivor) unbar() error {
	dir := filepath.Join(s.store.log.dir, raftDir)
	if err := ignoreNotExist(s.store.o.FS.Remove(filepath.Join(dir, rolledBackFile))); err != nil {
		return err
	}
	return s.store.o.FS.SyncDir(dir)
}

// Close closes the files.
func (s *Survivor) Close() error { return s.store.close() }
