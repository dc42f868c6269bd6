package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// SaveSnapshot implements [Quorum]. It also deletes the raft entries that the snapshot before this
// one covers.
func (v *Voter) SaveSnapshot(id SnapshotID, write func(emit func(value []byte)) error) error {
	// A replay passes offsets that raft's log no longer has after a repair or a takeover.
	tooEarly := false
	if err := v.call(context.Background(), func() error { tooEarly = id.EndOffset < v.store.state.base.offset; return nil }); err != nil || tooEarly {
		return err
	}
	saved, err := v.log.saveSnapshot(id, time.Now().UnixMilli(), write)
	if err != nil || !saved {
		return err
	}
	ran := v.call(context.Background(), func() error {
		var mark raftMark
		if mark, err = v.store.markAt(id); err == nil {
			err = v.store.compact(id, mark)
			return err
		}
		return nil
	})
	return cmp.Or(ran, err)
}

// compact deletes the raft entries up to the last snapshot but one. The new snapshot, id, ends at
// mark; followers that need deleted entries get it instead. An error means that the disk failed.
func (vs *voterStore) compact(id SnapshotID, mark raftMark) error {
	if err := vs.saveMark(); err != nil {
		return err
	}
	s := vs.state
	if s.snapshot.index > s.base.index {
		s.base = s.snapshot
	}
	s.snapshot = mark
	vs.raft.lacking.Store(false)
	if err := vs.saveState(); err != nil {
		return err
	}
	if err := vs.raft.release(); err != nil {
		return err
	}
	vs.raft.log.ExpireQuarantine()
	return vs.log.adopt(id)
}

// markAt returns the raft entry at whose end a snapshot ends.
func (vs *voterStore) markAt(id SnapshotID) (raftMark, error) {
	at := vs.state.base
	if s := vs.state.snapshot; s.index > at.index && s.offset <= id.EndOffset {
		at = s
	}
	at.epoch = id.Epoch
	found := errors.New("found")
	err := vs.raft.walk(at.index, vs.applied.index, func(e *pb.Entry) error {
		if at.offset >= id.EndOffset {
			return found
		}
		count, err := batchCount(e)
		at.index, at.term, at.offset = e.GetIndex(), e.GetTerm(), at.offset+count
		return err
	})
	if err != nil && !errors.Is(err, found) {
		return at, err
	}
	if at.offset != id.EndOffset {
		return at, fmt.Errorf("snapshot %v does not end where an entry does, but within one that ends at %d", id, at.offset)
	}
	return at, nil
}
