package quorum

import (
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/record"
)

// A voterStore is what a voter has on disk: raft's state file, raft's log, and the metadata log
// that is built from the committed entries. It knows neither raft's node nor the network. One
// goroutine uses it: the driver, or the caller of a [Survivor].
//
// Its rule: raft's log and the state file hold all that this voter has acknowledged, and the
// metadata log follows from them. So the first two are synced before [voterStore.persist] returns,
// and the metadata log only at a mark. When a log gets a new beginning, the state file is written
// first and is the commit point: after a crash, the next start finishes the rest (recover.go).
//
//	state.base.index ≤ state.mark.index ≤ applied.index ≤ raft.last
type voterStore struct {
	o           *VoterOptions
	self        member
	guard       voteGuard
	inheritance inheritance

	// The driver reads these fields. It writes only state.membership, and then calls saveState.
	state   *raftState
	raft    *raftLog
	log     *metaLog
	applied raftMark // the last entry that is in the metadata log
	// copied says that the metadata log is that of other controllers: a broker's copy, or one to
	// inherit. No reader sees it.
	copied bool
	// formatted are the voters that the checkpoint names which formatting the directory left.
	formatted []Replica
}

// newVoterStore returns a store that has opened no file.
func newVoterStore(o *VoterOptions) *voterStore {
	return &voterStore{
		o: o, self: member{o.NodeID, o.DirectoryID}, guard: voteGuard{o: o, dir: filepath.Join(o.Dir, Topic+"-0")},
		inheritance: inheritance{o: o, offers: make(map[int32]offer)},
	}
}

func (vs *voterStore) close() error { return errors.Join(vs.raft.log.Close(), vs.log.close()) }

// persist writes what raft must not forget, and reports whether a new term has begun. Raft's
// messages may leave only after that. If rd has a snapshot, publish must give the fetched file of
// that checkpoint its final name, durably.
func (vs *voterStore) persist(rd *raft.Ready, publish func(SnapshotID) error) (newTerm bool, err error) {
	mustSave := false
	if hard := rd.HardState; !raft.IsEmptyHardState(hard) {
		newTerm = hard.GetTerm() != vs.state.term
		// A voter that forgot its term or its vote could vote twice in one term. The commit index
		// alone is not worth a write: the leader sends it again.
		mustSave = newTerm || hard.GetVote() != vs.state.vote
		vs.state.term, vs.state.vote, vs.state.commit = hard.GetTerm(), hard.GetVote(), hard.GetCommit()
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		err = vs.install(rd.Snapshot, publish)
	}
	if err == nil && len(rd.Entries) > 0 {
		err = vs.raft.append(rd.Entries)
	}
	// The state file follows the entries, because its commit index counts those that were just
	// written. In the other order, a crash would leave the entries that they replace as committed.
	if err == nil && mustSave {
		err = vs.saveState()
	}
	if err == nil && newTerm {
		err = errors.Join(vs.saveQuorumState(), vs.guard.writeVote(vs.state))
	}
	return newTerm, err
}

// install makes both logs begin after a checkpoint that was fetched.
func (vs *voterStore) install(s *pb.Snapshot, publish func(SnapshotID) error) error {
	id, group, err := decodeSnapshotData(s.GetData())
	if err != nil {
		return err
	}
	if err := publish(id); err != nil {
		return err
	}
	if err := vs.dropCopy(id); err != nil {
		return err
	}
	mark := raftMark{index: s.GetMetadata().GetIndex(), term: s.GetMetadata().GetTerm(), offset: id.EndOffset, epoch: id.Epoch}
	vs.state.base, vs.state.snapshot, vs.state.mark, vs.applied = mark, mark, mark, mark
	vs.state.membership = group
	// saveState lowers the commit index to the last entry. By the old entries that could be below
	// the new mark, and the next start would refuse the state file.
	vs.raft.forget()
	if err := vs.saveState(); err != nil {
		return err
	}
	if err := vs.raft.restart(); err != nil {
		return err
	}
	return vs.log.beginBehind(id)
}

// apply appends committed entries to the metadata log, and returns their batches. It does not sync
// them, and readers do not see them yet. It first calls visit with each entry, in order.
func (vs *voterStore) apply(entries []*pb.Entry, visit func(*pb.Entry) error) (batches []byte, err error) {
	if len(entries) > 0 {
		if err := vs.dropCopy(bootstrapID); err != nil {
			return nil, err
		}
	}
	applied := vs.applied
	for _, e := range entries {
		if err := visit(e); err != nil {
			return nil, err
		}
		batch, err := materialise(e, applied.offset)
		if err != nil {
			return nil, err
		}
		count, err := batchCount(e)
		if err != nil {
			return nil, err
		}
		// An entry without a batch, such as the one with which raft begins a term, takes no offset.
		// The epoch stays that of the last batch, by which a snapshot at this offset is named.
		if applied.index, applied.term = e.GetIndex(), e.GetTerm(); count > 0 {
			applied.offset, applied.epoch = applied.offset+count, int32(e.GetTerm())
		}
		batches = append(batches, batch...)
	}
	if len(batches) > 0 {
		if _, err := vs.log.log.AppendAsFollower(batches); err != nil {
			return nil, fmt.Errorf("append to %s: %w", vs.log.dir, err)
		}
	}
	vs.applied = applied
	return batches, nil
}

// unapplied returns the batches that only raft's log has, as they would stand in the metadata log,
// and the offset after them.
func (vs *voterStore) unapplied() (batches []byte, end int64, err error) {
	end = vs.applied.offset
	err = vs.raft.walk(vs.applied.index, vs.raft.last, func(e *pb.Entry) error {
		batch, err := materialise(e, end)
		if err != nil || batch == nil {
			return err
		}
		h, err := record.ParseHeader(batch)
		batches, end = append(batches, batch...), h.NextOffset()
		return err
	})
	return batches, end, err
}

// appendUnapplied appends to the metadata log what only raft's log has, although this voter does
// not know whether it was committed. A controller of Apache Kafka, which may take the directory
// over, does not read raft's log, and elects a leader by what the metadata logs have. The next
// start of this voter truncates these batches again.
func (vs *voterStore) appendUnapplied() error {
	if vs.copied {
		return nil
	}
	batches, end, err := vs.unapplied()
	if err != nil || len(batches) == 0 {
		return err
	}
	if _, err := vs.log.log.AppendAsFollower(batches); err != nil {
		return fmt.Errorf("append to %s: %w", vs.log.dir, err)
	}
	return vs.log.log.Flush(end)
}

// position returns how far this voter is, by its disk.
func (vs *voterStore) position() raftPosition {
	return raftPosition{vs.state.term, logEnd{vs.raft.lastTerm(), vs.raft.last}}
}

// offsetAt returns where the metadata log ends on a voter that has raft's entries up to index; -1
// if that entry is too old to tell.
func (vs *voterStore) offsetAt(index uint64) int64 {
	if index >= vs.applied.index {
		return vs.applied.offset
	}
	offset := vs.applied.offset
	entries, err := vs.raft.Entries(index+1, vs.applied.index+1, cacheBytes)
	if err != nil || uint64(len(entries)) != vs.applied.index-index {
		return -1
	}
	for _, e := range entries {
		count, err := batchCount(e)
		if err != nil {
			return -1
		}
		offset -= count
	}
	return offset
}
